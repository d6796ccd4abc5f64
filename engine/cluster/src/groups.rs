//! A node's Raft groups other than the first. Each replicates one service, with its log and snapshots in
//! `<data>/groups`.

use crate::{
    backup::{Captured, GroupCapture},
    wire::{GroupReply, overview::Repair},
};
use holdfast_api::{Problem, ProblemKind, backend::unread, rfc3339};
use holdfast_host::{BoxFuture, Host};
use holdfast_kv_core::Kv;
use holdfast_replica::{
    Cluster, Consistency, DiskHandle, Extras, GroupConfig, MemberRole, ReplicaHandle, RequestError,
    Settings, StartError, StateMachine, Status, tasks::TaskStatus,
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

/// The number of election timeouts without a request after which a group quiesces.
const QUIESCE_AFTER_TIMEOUTS: u32 = 10;

/// The advice for corruption on a single node.
pub(crate) const RESTORE_ADVICE: &str = "Run `engine restore` with the latest backup";

/// The groups running on this node. Clones share state.
#[derive(Clone)]
pub struct Groups {
    by_name: Arc<Mutex<BTreeMap<String, Arc<dyn Group>>>>,
    /// The reason for the first group failure, if any.
    failed: watch::Sender<Option<String>>,
    /// Whether a restart resolves the failure.
    starts_again: Arc<AtomicBool>,
    /// Requests to restart a single replica, each with its reason, by group name.
    restarts: Arc<Mutex<BTreeMap<String, watch::Sender<String>>>>,
    /// Corruption that does not stop the node, by group name.
    corruptions: Arc<Mutex<BTreeMap<String, String>>>,
    /// The groups that the node should run, whether or not they have started.
    required: Arc<Mutex<BTreeMap<String, StartCondition>>>,
    last_repair: Arc<Mutex<Option<Repair>>>,
}

/// The condition under which a node should run a group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StartCondition {
    /// The node creates the group if the cluster lacks it.
    Always,
    /// The node waits until the first use of the service has created the group.
    OnceCreated,
}

impl Default for Groups {
    fn default() -> Self {
        Groups {
            by_name: Arc::default(),
            failed: watch::Sender::new(None),
            starts_again: Arc::default(),
            restarts: Arc::default(),
            corruptions: Arc::default(),
            required: Arc::default(),
            last_repair: Arc::default(),
        }
    }
}

/// A running replica with any type of state machine. See [`ReplicaHandle`] for the methods.
pub(crate) trait Group: Send + Sync {
    fn status(&self) -> BoxFuture<'_, Result<Status, RequestError>>;
    fn applied(&self) -> u64;
    fn disk(&self) -> DiskHandle;
    fn confirm_current(&self) -> BoxFuture<'_, Result<(), RequestError>>;
    fn capture(
        &self,
        consistency: Consistency,
        index: Option<u64>,
        temp_path: PathBuf,
    ) -> BoxFuture<'_, Result<Option<GroupCapture>, Problem>>;
    fn transfer_leader(&self, to: u64) -> Result<(), RequestError>;
    fn scrub(&self, bytes_per_second: u64) -> BoxFuture<'_, Result<u64, RequestError>>;
    fn compare(&self) -> BoxFuture<'_, Result<(), RequestError>>;
    fn corruption(&self) -> Option<String>;
    fn split_at(&self) -> Option<u64>;
    fn shutdown(&self) -> BoxFuture<'_, ()>;
}

impl<S: StateMachine> Group for ReplicaHandle<S> {
    fn status(&self) -> BoxFuture<'_, Result<Status, RequestError>> {
        Box::pin(ReplicaHandle::status(self))
    }

    fn applied(&self) -> u64 {
        *ReplicaHandle::applied(self).borrow()
    }

    fn disk(&self) -> DiskHandle {
        ReplicaHandle::disk(self)
    }

    fn confirm_current(&self) -> BoxFuture<'_, Result<(), RequestError>> {
        Box::pin(ReplicaHandle::confirm_current(self))
    }

    fn capture(
        &self,
        consistency: Consistency,
        index: Option<u64>,
        temp_path: PathBuf,
    ) -> BoxFuture<'_, Result<Option<GroupCapture>, Problem>> {
        Box::pin(async move {
            let pending = self.capture_at(consistency, index, temp_path).await;
            let finish = |pending| -> GroupCapture {
                Box::pin(async { Ok(Captured::of::<S>(pending).await?.0) })
            };
            Ok(pending.map_err(unread)?.map(finish))
        })
    }

    fn transfer_leader(&self, to: u64) -> Result<(), RequestError> {
        ReplicaHandle::transfer_leader(self, to)
    }

    fn scrub(&self, bytes_per_second: u64) -> BoxFuture<'_, Result<u64, RequestError>> {
        Box::pin(ReplicaHandle::scrub(self, bytes_per_second))
    }

    fn compare(&self) -> BoxFuture<'_, Result<(), RequestError>> {
        Box::pin(ReplicaHandle::compare(self))
    }

    fn corruption(&self) -> Option<String> {
        ReplicaHandle::corruption(self)
    }

    fn split_at(&self) -> Option<u64> {
        ReplicaHandle::split_at(self)
    }

    fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(ReplicaHandle::shutdown(self))
    }
}

impl Groups {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<dyn Group>>> {
        self.by_name.lock().expect("no panic under this lock")
    }

    /// Records that this node's copy of a group has just been moved to `quarantine`.
    pub fn record_repair(&self, host: &Host, group: &str) {
        *self.last_repair.lock().expect("no panic under this lock") = Some(Repair {
            time: rfc3339(host.unix_time()),
            group: group.to_owned(),
        });
    }

    pub(crate) fn last_repair(&self) -> Option<Repair> {
        let repair = self.last_repair.lock();
        repair.expect("no panic under this lock").clone()
    }

    /// Returns the status of each group, omitting groups that do not respond.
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

    /// Returns the number of groups of which this node has received data.
    pub async fn count_with_data(&self) -> usize {
        let has_data = |status: &Status| status.waiting.is_none() && status.commit > 0;
        let statuses = self.status().await;
        statuses
            .iter()
            .filter(|(_, status)| has_data(status))
            .count()
    }

    /// Returns the background tasks of all groups.
    pub(crate) fn tasks(&self) -> Vec<TaskStatus> {
        self.lock()
            .values()
            .flat_map(|group| group.disk().tasks())
            .collect()
    }

    /// Returns the running groups, by name.
    pub(crate) fn running(&self) -> BTreeMap<String, Arc<dyn Group>> {
        self.lock().clone()
    }

    /// Returns a group whose data a backup needs, or `None` if the group is disabled on this node.
    pub(crate) fn for_backup(&self, name: &str) -> Option<Result<Arc<dyn Group>, Problem>> {
        self.required
            .lock()
            .expect("no panic under this lock")
            .get(name)?;
        let group = self.lock().get(name).cloned();
        let group = group.filter(|_| !self.corruptions().contains_key(name));
        Some(group.ok_or_else(|| {
            let detail = format!(
                "the group `{name}` on this node is starting or corrupt: see `engine status` for details. Disabled \
                 services are omitted from a backup"
            );
            Problem::new(ProblemKind::Unavailable, detail)
        }))
    }

    /// Registers a group that the node should run, and without which it is not ready.
    pub fn require(&self, name: &str, condition: StartCondition) {
        let mut required = self.required.lock().expect("no panic under this lock");
        required.insert(name.to_owned(), condition);
    }

    /// Returns the cluster's groups that are disabled on this node.
    pub(crate) fn disabled(&self, cluster: &Cluster) -> Vec<String> {
        let required = self
            .required
            .lock()
            .expect("no panic under this lock")
            .clone();
        let is_off =
            |name: &&String| !required.contains_key(*name) && !self.lock().contains_key(*name);
        cluster.groups.keys().filter(is_off).cloned().collect()
    }

    /// Returns the reason a group is not participating yet, if there is such a group. A single-member cluster continues
    /// without a corrupt group. Stopped services are ignored, because the same command may have stopped them on every
    /// node.
    pub(crate) async fn waiting(
        &self,
        host: &Host,
        cluster: watch::Receiver<Arc<Cluster>>,
    ) -> Option<String> {
        let cluster = cluster.borrow().clone();
        let mut required = self
            .required
            .lock()
            .expect("no panic under this lock")
            .clone();
        required.retain(|name, condition| {
            *condition == StartCondition::Always || cluster.groups.contains_key(name)
        });
        required.retain(|name, _| !host.is_stopped(name));
        if required.is_empty() {
            return None;
        }
        let known = self.status().await;
        let corruptions = self.corruptions();
        required.into_keys().find_map(|name| {
            let status = known.iter().find(|(known, _)| *known == name);
            if corruptions.contains_key(&name) && cluster.members.len() < 2 {
                return None;
            }
            let reason = if corruptions.contains_key(&name) {
                "is corrupt: see `engine status` for details"
            } else {
                match status {
                    None => "is starting",
                    Some((_, status)) if status.waiting.is_some() => {
                        "has no data yet and is waiting to receive it from the other members"
                    }
                    Some((_, status)) if status.leader.is_none() => "has no leader",
                    Some((_, status)) if !has_vote(status) => {
                        "does not count this node as a voter yet"
                    }
                    Some(_) => return None,
                }
            };
            Some(format!("the group `{name}` on this node {reason}"))
        })
    }

    /// Returns the number of entries by which each member lags in the groups that this node leads.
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

    /// Returns whether any group's voters differ from the first group's, or its membership is still changing.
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

    /// Waits until a group fails permanently, and returns the reason.
    pub async fn failed(&self) -> String {
        let mut failed = self.failed.subscribe();
        let reason = failed.wait_for(Option::is_some).await;
        let reason = reason.expect("`self` holds the sender");
        reason.clone().expect("`wait_for` saw a reason")
    }

    /// Returns whether a group failed only because the node must restart.
    pub fn starts_again(&self) -> bool {
        self.starts_again.load(Ordering::Relaxed)
    }

    /// Records that a group has failed permanently.
    pub(crate) fn fail(&self, name: &str, reason: &str) {
        self.starts_again.store(false, Ordering::Relaxed);
        self.failed
            .send_replace(Some(format!("group `{name}`: {reason}")));
    }

    /// Makes the node restart.
    pub(crate) fn restart_node(&self, reason: String) {
        self.starts_again.store(true, Ordering::Relaxed);
        self.failed.send_replace(Some(reason));
    }

    /// Returns a receiver of the requests to restart a group's replica. It replaces the previous one.
    pub(crate) fn subscribe_to_restart(&self, name: &str) -> watch::Receiver<String> {
        let (sender, receiver) = watch::channel(String::new());
        let mut restarts = self.restarts.lock().expect("no panic under this lock");
        restarts.insert(name.to_owned(), sender);
        receiver
    }

    /// Restarts a group's replica. Without a subscriber, as for a group of an embedding program, the node restarts.
    pub(crate) fn restart(&self, name: &str, reason: &str) {
        let restarts = self.restarts.lock().expect("no panic under this lock");
        let sent = restarts
            .get(name)
            .map(|sender| sender.send(reason.to_owned()));
        if !matches!(sent, Some(Ok(()))) {
            self.restart_node(format!("group `{name}`: {reason}"));
        }
    }

    /// Removes a replica that has stopped.
    pub(crate) fn remove(&self, name: &str) {
        self.lock().remove(name);
    }

    /// Records corruption in a group's data that does not stop the node.
    pub(crate) fn record_corruption(&self, name: &str, message: &str) {
        tracing::error!(group = name, "{message}");
        let mut corruptions = self.corruptions.lock().expect("no panic under this lock");
        corruptions.insert(name.to_owned(), message.to_owned());
    }

    /// Clears the record of corruption that has been repaired.
    pub(crate) fn mark_repaired(&self, name: &str) {
        self.corruptions
            .lock()
            .expect("no panic under this lock")
            .remove(name);
    }

    /// Continues without a group whose data cannot be used.
    pub(crate) fn abandon(&self, name: &str, reason: &str) {
        self.remove(name);
        self.record_corruption(name, reason);
    }

    /// Returns the recorded corruption, by group name.
    pub(crate) fn corruptions(&self) -> BTreeMap<String, String> {
        let corruptions = self.corruptions.lock().expect("no panic under this lock");
        corruptions.clone()
    }

    /// Spawns a task that records the failure of a group.
    fn watch<S: StateMachine>(
        &self,
        host: &Host,
        name: &str,
        group: &ReplicaHandle<S>,
        tolerates_failure: bool,
    ) {
        let mut failed = group.failed();
        let groups = self.clone();
        let name = name.to_owned();
        let group = group.clone();
        let task_host = host.clone();
        host.spawn("group-failure", async move {
            if let Ok(reason) = failed.wait_for(Option::is_some).await {
                let reason = reason.as_deref().unwrap_or_default();
                let is_sole_member = group.disk().standing().borrow().is_alone;
                if task_host.is_stopped(&name) || group.is_contradicted() {
                    groups.abandon(&name, reason);
                } else if group.starts_again() {
                    groups.restart(&name, reason);
                } else if is_sole_member && group.corruption().is_some() {
                    groups.abandon(
                        &name,
                        &format!("it has stopped: {reason}. {RESTORE_ADVICE}"),
                    );
                } else if tolerates_failure {
                    let known = groups.corruptions().remove(&name).unwrap_or_default();
                    groups.abandon(&name, &format!("it has stopped: {reason}; {known}"));
                } else {
                    groups.fail(&name, reason);
                }
            }
        });
    }

    /// Stops all groups.
    pub async fn shutdown(&self) {
        let groups = std::mem::take(&mut *self.lock());
        for group in groups.into_values() {
            group.shutdown().await;
        }
    }
}

/// Returns false for a learner, and during joint consensus.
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

/// Starts this node's group replicas. Clones are equivalent.
#[derive(Clone)]
pub struct Starter {
    /// The node's host.
    pub host: Host,
    /// The replica of the first group.
    pub first: ReplicaHandle<Kv>,
    /// The running groups.
    pub groups: Groups,
    /// The node's data directory.
    pub data: PathBuf,
    /// Whether corrupt data is replaced with a copy from the other members.
    pub repairs: bool,
    /// The directory that has a subdirectory for each group.
    pub directory: PathBuf,
    /// The size of a log segment.
    pub segment_bytes: u64,
    /// The chunk size for sending snapshots.
    pub snapshot_chunk_bytes: usize,
    /// The first group's settings.
    pub settings: Settings,
    /// Whether the node continues if the group fails, because its data is permanently corrupt and a restart would not
    /// help.
    pub tolerates_failure: bool,
}

impl Starter {
    /// Starts this node's replica of a group whose state is in memory.
    pub async fn start<S: StateMachine>(
        &self,
        name: &str,
        machine: S,
        extras: Extras<S>,
    ) -> Result<ReplicaHandle<S>, StartError> {
        let timeout = Duration::from_nanos(self.settings.raft.election_timeout);
        let config = GroupConfig {
            name: name.to_owned(),
            directory: self.directory.join(name),
            segment_bytes: self.segment_bytes,
            snapshot_chunk_bytes: self.snapshot_chunk_bytes,
            settings: self.settings.clone(),
            rest_after: timeout * QUIESCE_AFTER_TIMEOUTS,
        };
        let started = self.first.start_group(config, machine, extras);
        let group = started.await?;
        self.groups
            .watch(&self.host, name, &group, self.tolerates_failure);
        let known = Arc::new(group.clone());
        self.groups.lock().insert(name.to_owned(), known);
        Ok(group)
    }
}

/// Builds a group's entry in the `/v1/status` response.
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

/// Builds the entry of a failed group that the node runs without.
pub(crate) fn failed_reply((name, message): (String, String)) -> GroupReply {
    GroupReply {
        name,
        role: "failed".to_owned(),
        fault: Some(message),
        ..GroupReply::default()
    }
}
