//! The groups of a node beside the first: each replicates a service of its own, with a log and snapshots in `<data>/groups`.

use crate::{backup::Taken, wire::GroupReply};
use holdfast_api::{Problem, ProblemKind};
use holdfast_host::{BoxFuture, Host};
use holdfast_kv::Kv;
use holdfast_replica::{
    Cluster, Consistency, Extras, GroupConfig, MemberRole, ReplicaHandle, RequestError, Settings,
    StartError, StateMachine, Status, tasks::TaskStatus,
};
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::sync::watch;

/// The number of election timeouts without a request after which a group rests.
const RESTS_AFTER: u32 = 10;

/// The groups that run here; clones are the same.
#[derive(Clone)]
pub struct Groups {
    by_name: Arc<Mutex<BTreeMap<String, Arc<dyn Group>>>>,
    /// The reason of the first failure, if one of them has failed.
    failed: watch::Sender<Option<String>>,
    /// True if a new start mends it.
    starts_again: Arc<AtomicBool>,
    /// Damage in the data of groups that does not stop the node, by the group's name.
    faults: Arc<Mutex<BTreeMap<String, String>>>,
    /// The groups that the node is to have, running or not.
    wanted: Arc<Mutex<BTreeMap<String, Want>>>,
}

/// The time from which a node is to have a group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Want {
    Always,
    OnceFounded,
}

impl Default for Groups {
    fn default() -> Self {
        Groups {
            by_name: Arc::default(),
            failed: watch::Sender::new(None),
            starts_again: Arc::default(),
            faults: Arc::default(),
            wanted: Arc::default(),
        }
    }
}

/// A running replica, whatever its state is.
trait Group: Send + Sync {
    fn status(&self) -> BoxFuture<'_, Result<Status, RequestError>>;
    fn capture(
        &self,
        consistency: Consistency,
        spare: PathBuf,
    ) -> BoxFuture<'_, Result<Taken, Problem>>;
    fn tasks(&self) -> Vec<TaskStatus>;
    fn shutdown(&self) -> BoxFuture<'_, ()>;
}

impl<S: StateMachine> Group for ReplicaHandle<S> {
    fn status(&self) -> BoxFuture<'_, Result<Status, RequestError>> {
        Box::pin(ReplicaHandle::status(self))
    }

    fn capture(
        &self,
        consistency: Consistency,
        spare: PathBuf,
    ) -> BoxFuture<'_, Result<Taken, Problem>> {
        Box::pin(async move { Ok(Taken::of(self, consistency, spare).await?.0) })
    }

    fn tasks(&self) -> Vec<TaskStatus> {
        self.disk().tasks()
    }

    fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(ReplicaHandle::shutdown(self))
    }
}

impl Groups {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<dyn Group>>> {
        self.by_name.lock().expect("no panic under this lock")
    }

    /// Asks each group for its status. One that does not answer is left out.
    pub(crate) async fn status(&self) -> Vec<(String, Status)> {
        let groups = self.lock().clone();
        let mut known = Vec::new();
        for (name, group) in groups {
            if let Ok(status) = group.status().await {
                known.push((name, status));
            }
        }
        known
    }

    /// Returns the background tasks of all groups.
    pub(crate) fn tasks(&self) -> Vec<TaskStatus> {
        self.lock()
            .values()
            .flat_map(|group| group.tasks())
            .collect()
    }

    /// Takes the data of a group for a backup. `None`: the node is not to have this group.
    pub(crate) async fn capture(
        &self,
        name: &str,
        consistency: Consistency,
        spare: PathBuf,
    ) -> Option<Result<Taken, Problem>> {
        let wanted = self
            .wanted
            .lock()
            .expect("no panic under this lock")
            .contains_key(name);
        if !wanted {
            return None;
        }
        let group = self.lock().get(name).cloned();
        Some(match group.filter(|_| !self.faults().contains_key(name)) {
            Some(group) => group.capture(consistency, spare).await,
            None => Err(Problem::new(
                ProblemKind::Unavailable,
                format!(
                    "the group `{name}` of this node is starting or damaged: `engine status` says more. A service that is switched \
                     off is left out of a backup"
                ),
            )),
        })
    }

    /// Says that the node is to have a group, and is not ready without it.
    pub fn want(&self, name: &str, want: Want) {
        let mut wanted = self.wanted.lock().expect("no panic under this lock");
        wanted.insert(name.to_owned(), want);
    }

    /// Returns the groups of the cluster that this node neither runs nor is to run.
    pub(crate) fn switched_off(&self, cluster: &Cluster) -> Vec<String> {
        let wanted = self
            .wanted
            .lock()
            .expect("no panic under this lock")
            .clone();
        let is_off =
            |name: &&String| !wanted.contains_key(*name) && !self.lock().contains_key(*name);
        cluster.groups.keys().filter(is_off).cloned().collect()
    }

    /// Says why a group takes no part in its work yet, if there is such a group. A node that is alone goes on without a damaged one.
    /// A stopped service does not count: the same command may have stopped it on every node.
    pub(crate) async fn waiting(
        &self,
        host: &Host,
        cluster: watch::Receiver<Arc<Cluster>>,
    ) -> Option<String> {
        let cluster = cluster.borrow().clone();
        let mut wanted = self
            .wanted
            .lock()
            .expect("no panic under this lock")
            .clone();
        wanted.retain(|name, want| *want == Want::Always || cluster.groups.contains_key(name));
        wanted.retain(|name, _| !host.is_stopped(name));
        if wanted.is_empty() {
            return None;
        }
        let (known, faults) = (self.status().await, self.faults());
        wanted.into_keys().find_map(|name| {
            let status = known.iter().find(|(known, _)| *known == name);
            let why = match status {
                _ if faults.contains_key(&name) && cluster.members.len() < 2 => return None,
                _ if faults.contains_key(&name) => "is damaged: `engine status` says more",
                None => "is starting",
                Some((_, status)) if status.waiting.is_some() => {
                    "has no data yet, and waits for the other members to fill it"
                }
                Some((_, status)) if status.leader.is_none() => "has no leader",
                Some((_, status)) if !has_vote(status) => "does not count its vote yet",
                Some(_) => return None,
            };
            Some(format!("the group `{name}` of this node {why}"))
        })
    }

    /// Returns how many entries each member lacks of the groups that this node leads.
    pub(crate) async fn behind(&self) -> BTreeMap<u64, u64> {
        let mut behind = BTreeMap::new();
        for (_, status) in self.status().await {
            for member in &status.members {
                if let Some(entries) = status.behind(member) {
                    *behind.entry(member.id).or_default() += entries;
                }
            }
        }
        behind
    }

    /// Returns true if a group has other members than the first, or is still changing.
    pub(crate) async fn lag_behind(&self, first: &Status) -> bool {
        let voters = |status: &Status| -> Vec<u64> {
            let voters = status
                .members
                .iter()
                .filter(|m| m.role == MemberRole::Voter);
            voters.map(|member| member.id).collect()
        };
        let groups = self.status().await;
        let mut others = groups.iter().map(|(_, status)| status);
        others.any(|status| status.is_changing || voters(status) != voters(first))
    }

    /// Completes when one of the groups has failed for good, with the reason.
    pub async fn failed(&self) -> String {
        let mut failed = self.failed.subscribe();
        let why = failed.wait_for(Option::is_some).await;
        let why = why.expect("this is the sender");
        why.clone().expect("it was waited for")
    }

    /// Returns true if a group has failed only because the node has to start again.
    pub fn starts_again(&self) -> bool {
        self.starts_again.load(Ordering::Relaxed)
    }

    /// Says that a group cannot work, for good.
    pub(crate) fn fail(&self, name: &str, why: &str) {
        self.failed
            .send_replace(Some(format!("group `{name}`: {why}")));
    }

    /// Notes damage in the data of a group with which the node goes on.
    pub(crate) fn note(&self, name: &str, fault: &str) {
        tracing::error!(group = name, "{fault}");
        let mut faults = self.faults.lock().expect("no panic under this lock");
        faults.insert(name.to_owned(), fault.to_owned());
    }

    /// Forgets damage that was mended.
    pub(crate) fn mended(&self, name: &str) {
        self.faults
            .lock()
            .expect("no panic under this lock")
            .remove(name);
    }

    /// Goes on without a group, because its data cannot be used.
    pub(crate) fn give_up(&self, name: &str, why: &str) {
        self.lock().remove(name);
        self.note(name, why);
    }

    /// The damage that was noted, by the group's name.
    pub(crate) fn faults(&self) -> BTreeMap<String, String> {
        let faults = self.faults.lock().expect("no panic under this lock");
        faults.clone()
    }

    /// Waits until a group fails, and says so.
    fn watch<S: StateMachine>(
        &self,
        host: &Host,
        name: &str,
        group: &ReplicaHandle<S>,
        is_spare: bool,
    ) {
        let (mut failed, groups, name) = (group.failed(), self.clone(), name.to_owned());
        let group = group.clone();
        let own = host.clone();
        host.spawn("group-failure", async move {
            if let Ok(why) = failed.wait_for(Option::is_some).await {
                if own.is_stopped(&name) {
                    return groups.give_up(&name, why.as_deref().unwrap_or_default());
                }
                if is_spare {
                    let known = groups.faults().remove(&name).unwrap_or_default();
                    let why = why.as_deref().unwrap_or_default();
                    return groups.give_up(&name, &format!("it has stopped: {why}; {known}"));
                }
                groups
                    .starts_again
                    .store(group.starts_again(), Ordering::Relaxed);
                groups.fail(&name, why.as_deref().unwrap_or_default());
            }
        });
    }

    pub async fn shutdown(&self) {
        let groups = std::mem::take(&mut *self.lock());
        for group in groups.into_values() {
            group.shutdown().await;
        }
    }
}

/// False for a learner, and while the old voters are still needed beside the new ones.
fn has_vote(status: &Status) -> bool {
    let mut others = status
        .members
        .iter()
        .filter(|member| member.role != MemberRole::Voter)
        .peekable();
    let is_joint = status.is_changing && others.peek().is_none();
    let is_listed = status.members.iter().any(|member| member.id == status.id);
    is_listed
        && !is_joint
        && others.all(|member| member.id != status.id || member.role == MemberRole::Leaving)
}

/// Starts this node's replicas of groups. Clones do the same.
#[derive(Clone)]
pub struct Starter {
    pub host: Host,
    /// The replica of the first group.
    pub first: ReplicaHandle<Kv>,
    pub groups: Groups,
    /// The folder with one folder for each group.
    pub folder: PathBuf,
    pub segment_bytes: u64,
    pub snapshot_chunk_bytes: usize,
    /// Those of the first group.
    pub settings: Settings,
    /// True if the node goes on when the group fails: its data are damaged for good, and a new start would not help.
    pub is_spare: bool,
}

impl Starter {
    pub async fn start<S: StateMachine>(
        &self,
        name: &str,
        machine: S,
        extras: Extras<S>,
    ) -> Result<ReplicaHandle<S>, StartError> {
        let timeout = Duration::from_nanos(self.settings.raft.election_timeout);
        let config = GroupConfig {
            name: name.to_owned(),
            directory: self.folder.join(name),
            segment_bytes: self.segment_bytes,
            snapshot_chunk_bytes: self.snapshot_chunk_bytes,
            settings: self.settings.clone(),
            rest_after: timeout * RESTS_AFTER,
        };
        let started = self.first.start_group(config, machine, extras);
        let group = started.await?;
        self.groups.watch(&self.host, name, &group, self.is_spare);
        let known = Arc::new(group.clone());
        self.groups.lock().insert(name.to_owned(), known);
        Ok(group)
    }
}

/// Makes the entry of a group in the answer to `/v1/status`.
pub(crate) fn reply((name, status): (String, Status), role: &str) -> GroupReply {
    GroupReply {
        name,
        role: role.to_owned(),
        term: status.term,
        leader: status.leader,
        commit: status.commit,
        applied: status.applied,
        last_index: status.last_index,
        rests: status.is_resting,
        fault: None,
    }
}

/// Makes the entry of a group without which the node goes on.
pub(crate) fn given_up((name, fault): (String, String)) -> GroupReply {
    GroupReply {
        name,
        role: "failed".to_owned(),
        fault: Some(fault),
        ..GroupReply::default()
    }
}
