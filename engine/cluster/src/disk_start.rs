//! Opens the files of a service's group, repairs them if necessary, and starts its replica.

use crate::{
    groups::{RESTORE_ADVICE, Starter},
    quarantine::{self, HARD_STATE},
    repair::{POLL_INTERVAL, has_quorum_elsewhere},
};
use holdfast_api::launch::{GroupSpec, OpenMachine};
use holdfast_host::Disk;
use holdfast_replica::{
    DiskHandle, DiskMachine, Extras, Fetched, Mark, ReplicaHandle, RequestError, StartError,
    StateMachine, StoreError,
};
use holdfast_segments::{Segment, SegmentsError, restore};
use std::{io, path::PathBuf};
use tokio::sync::watch;

/// The temporary name of a file fetched from another member.
const FETCHED: &str = "fetched.tmp";
/// The advice for corruption in a cluster whose nodes do not repair themselves.
const REBUILD_ADVICE: &str =
    "Start this node with an empty data directory: the other members will replicate the data to it";

/// The inputs to each start of a group's replica.
pub(crate) struct DiskStart {
    pub spec: &'static GroupSpec,
    pub open: OpenMachine,
    pub handle_sender: watch::Sender<Option<Result<DiskHandle, String>>>,
}

/// The reason that an attempt to start has failed.
enum StartFailure {
    /// The data must be replaced.
    Corrupt(String),
    /// Only the operator can decide what happens to the data.
    NeedsOperator(String),
    /// An error that stops the node.
    Fatal(String),
    NodeStopped,
}

impl From<io::Error> for StartFailure {
    fn from(error: io::Error) -> Self {
        StartFailure::Fatal(error.to_string())
    }
}

impl DiskStart {
    /// Starts the replica. If the group cannot be used, reports the reason and returns `None`.
    pub async fn run(&self, mut starter: Starter) -> Option<ReplicaHandle<()>> {
        let GroupSpec { name, title, .. } = *self.spec;
        let mut attempt = self.start(&mut starter).await;
        while let Err(StartFailure::Corrupt(reason)) = &attempt {
            attempt = match refill(&starter, name, reason).await {
                Ok(()) => self.start(&mut starter).await,
                Err(failure) => Err(failure),
            };
        }
        let replica = match attempt {
            Ok(replica) => replica,
            Err(StartFailure::Corrupt(reason) | StartFailure::NeedsOperator(reason)) => {
                let message = format!("{title} cannot be used: {reason}");
                starter.groups.abandon(name, &message);
                self.handle_sender.send_replace(Some(Err(message)));
                return None;
            }
            Err(StartFailure::Fatal(reason)) => {
                starter.groups.fail(name, &reason);
                return None;
            }
            Err(StartFailure::NodeStopped) => return None,
        };

        self.handle_sender.send_replace(Some(Ok(replica.disk())));
        // Other corruption is repaired at the next start.
        let advice = if starter.tolerates_failure {
            format!(". {}", self.remedy(&starter))
        } else {
            String::new()
        };
        let watched = replica.clone();
        let handle_sender = self.handle_sender.clone();
        starter.host.spawn("disk-group-failure", async move {
            if let Ok(reason) = watched.failed().wait_for(Option::is_some).await
                && !watched.starts_again()
            {
                let reason = reason.as_deref().unwrap_or_default();
                let message = format!("{title} cannot be used: {reason}{advice}");
                handle_sender.send_replace(Some(Err(message)));
            }
        });
        Some(replica)
    }

    fn directory(&self, starter: &Starter) -> PathBuf {
        starter.directory.join(self.spec.name)
    }

    async fn start(&self, starter: &mut Starter) -> Result<ReplicaHandle<()>, StartFailure> {
        let name = self.spec.name;
        let had_data = check_marks(starter, name).await?;
        let (machine, corruption) = self.open(starter).await?;
        starter.tolerates_failure = corruption.is_some();

        // A sole initial member bootstraps a group without asking, which is wrong if others have joined since.
        let own_id = starter.settings.raft.id;
        let record = starter.first.cluster().borrow().groups.get(name).cloned();
        let may_bootstrap =
            !had_data && record.is_some_and(|record| record.initial_members == [own_id]);
        let extras = Extras {
            disk_machine: Some(machine),
            has_begun: may_bootstrap && has_other_members(starter).await?,
            ..Extras::default()
        };
        starter.groups.mark_repaired(name);
        let replica = match starter.start(name, (), extras).await {
            Ok(replica) => replica,
            Err(_)
                if starter
                    .first
                    .status()
                    .await
                    .is_err_and(|error| error == RequestError::Stopped) =>
            {
                return Err(StartFailure::NodeStopped);
            }
            Err(error) => {
                return Err(match &error {
                    StartError::Store {
                        error: StoreError::Rejected(reason),
                        ..
                    } => StartFailure::NeedsOperator(reason.clone()),
                    StartError::Store { error: cause, .. } if cause.is_corruption() => {
                        StartFailure::Corrupt(error.to_string())
                    }
                    _ => StartFailure::Fatal(error.to_string()),
                });
            }
        };

        if let Some(corruption) = corruption {
            let message = format!("{corruption}. {}", self.remedy(starter));
            starter.groups.record_corruption(name, &message);
        }
        if !had_data {
            note_data(starter, name, &replica);
        }
        Ok(replica)
    }

    /// Returns advice for a corrupt file that no other member can supply.
    fn remedy(&self, starter: &Starter) -> String {
        if is_sole_member(starter) {
            format!(
                "{}. Otherwise run `engine restore` with the latest backup",
                self.spec.remedy
            )
        } else {
            REBUILD_ADVICE.to_owned()
        }
    }

    /// Opens the files. A corrupt segment is first requested from the other members, which is cheaper than a new copy of
    /// the group. Returns the state machine, and any corruption that it has to run with.
    async fn open(
        &self,
        starter: &Starter,
    ) -> Result<(Box<dyn DiskMachine>, Option<String>), StartFailure> {
        let host = &starter.host;
        let name = self.spec.name;
        let mut corruption = None;
        loop {
            let open = self.open.clone();
            let repairs = corruption.is_none();
            let (file, reason) = match host.blocking(move |disk| open(disk, repairs)).await {
                Ok(machine) => return Ok((machine, corruption)),
                Err(SegmentsError::Corrupt { file, reason })
                    if repairs && Segment::of_file(&file, 0).is_some() =>
                {
                    (file, reason)
                }
                Err(error) if !repairs && error.is_corruption() && is_sole_member(starter) => {
                    let remedy = self.remedy(starter);
                    return Err(StartFailure::NeedsOperator(format!("{error}. {remedy}")));
                }
                Err(error) if error.is_corruption() => {
                    return Err(StartFailure::Corrupt(error.to_string()));
                }
                Err(error) => return Err(StartFailure::Fatal(error.to_string())),
            };

            let problem = format!("the file {file} is corrupt ({reason})");
            match self.fetch(starter, &file).await {
                Fetched::There => tracing::warn!(
                    file,
                    reason,
                    "replaced a corrupt file with another member's copy"
                ),
                Fetched::Nowhere | Fetched::Unknown if can_refill(starter, name).await? => {
                    return Err(StartFailure::Corrupt(problem));
                }
                Fetched::Nowhere => {
                    corruption = Some(format!("{problem}, and no other member has it"))
                }
                Fetched::Unknown => {
                    if !starter.groups.corruptions().contains_key(name) {
                        let message = format!(
                            "{problem}. This node keeps requesting it from the other members until all have responded. \
                             If it is corrupt on all members, replace it with an intact copy on one of them"
                        );
                        starter.groups.record_corruption(name, &message);
                    }
                    host.sleep(2 * POLL_INTERVAL).await;
                }
            }
        }
    }

    /// Replaces a segment with another member's copy.
    async fn fetch(&self, starter: &Starter, file: &str) -> Fetched {
        let directory = self.directory(starter).join(self.spec.files);
        let copy = directory.join(FETCHED);
        let name = file.to_owned();
        let fetched = starter.first.fetch_file(self.spec.name, file, &copy).await;
        if fetched == Fetched::There
            && let Err(error) = starter
                .host
                .blocking(move |disk| restore(disk, &directory, &name, &copy))
                .await
        {
            tracing::warn!(%error, "cannot use a file fetched from another member");
            return Fetched::Unknown;
        }
        fetched
    }
}

impl Starter {
    /// Starts a group whose state is in memory, and first replaces its files if they are corrupt.
    pub async fn start_or_repair<S: StateMachine>(
        &self,
        name: &str,
        machine: S,
    ) -> Result<ReplicaHandle<S>, StartError> {
        let to_error = |failure| StartError::Store {
            directory: self.directory.join(name).display().to_string(),
            error: StoreError::Rejected(match failure {
                StartFailure::Corrupt(reason)
                | StartFailure::NeedsOperator(reason)
                | StartFailure::Fatal(reason) => reason,
                StartFailure::NodeStopped => "the node has stopped".to_owned(),
            }),
        };
        let mut has_begun = false;
        loop {
            let reason = match check_marks(self, name).await {
                Err(StartFailure::Corrupt(reason)) => reason,
                Err(failure) => return Err(to_error(failure)),
                Ok(had_data) => {
                    self.groups.mark_repaired(name);
                    let extras = Extras {
                        has_begun,
                        ..Extras::default()
                    };
                    match self.start(name, machine.clone(), extras).await {
                        Err(StartError::Store { error, .. })
                            if self.repairs && error.is_corruption() =>
                        {
                            error.to_string()
                        }
                        Ok(replica) if !had_data => {
                            note_data(self, name, &replica);
                            return Ok(replica);
                        }
                        started => return started,
                    }
                }
            };
            refill(self, name, &reason).await.map_err(to_error)?;
            has_begun = true;
        }
    }
}

/// Fails if the group's files are marked or missing. Returns whether this node has had the group's data.
async fn check_marks(starter: &Starter, name: &str) -> Result<bool, StartFailure> {
    let group = name.to_owned();
    let data = starter.data.clone();
    let directory = starter.directory.join(name);
    let inspect = move |disk: &mut dyn Disk| -> io::Result<_> {
        let had_data = quarantine::noted_groups(disk, &data)?.contains(&group);
        let is_lost = had_data && !quarantine::contains(disk, &directory, HARD_STATE)?;
        Ok((had_data, is_lost, Mark::find(disk, &directory)?))
    };
    let (had_data, is_lost, mark) = starter.host.blocking(inspect).await?;
    match mark {
        Some((Mark::Corrupt, reason)) if can_refill(starter, name).await? => {
            Err(StartFailure::Corrupt(reason))
        }
        // Another member has stopped for a repair at the same time.
        Some((Mark::Corrupt, _)) => {
            let directory = starter.directory.join(name);
            starter
                .host
                .blocking(move |disk| Mark::clear(disk, &directory))
                .await?;
            Ok(had_data)
        }
        Some((_, reason)) => Err(StartFailure::Corrupt(reason)),
        None if is_lost => Err(StartFailure::Corrupt(format!(
            "the files in `groups/{name}` are missing"
        ))),
        None => Ok(had_data),
    }
}

/// Waits until the other members have the group's data, and then quarantines this node's copy.
async fn refill(starter: &Starter, name: &str, reason: &str) -> Result<(), StartFailure> {
    let message = format!(
        "{reason}. The node repairs itself once the other members have a quorum without it"
    );
    if !is_sole_member(starter) {
        starter.groups.record_corruption(name, &message);
    }
    loop {
        if !has_other_members(starter).await? {
            let discard = quarantine::how_to_discard(name);
            return Err(StartFailure::NeedsOperator(format!(
                "{reason}. {RESTORE_ADVICE}; {discard}"
            )));
        }
        if !starter.repairs {
            return Err(StartFailure::NeedsOperator(format!(
                "{reason}. {REBUILD_ADVICE}"
            )));
        }
        if has_quorum_elsewhere(&starter.first, Some(name)).await {
            break;
        }
        starter.host.sleep(POLL_INTERVAL).await;
    }

    tracing::warn!(
        group = name,
        "moving the data to `quarantine`; the other members will send a new copy"
    );
    let data = starter.data.clone();
    let group = name.to_owned();
    let reason = reason.to_owned();
    let moved = starter
        .host
        .blocking(move |disk| quarantine::move_group(disk, &data, &group, &reason));
    moved.await?;
    starter.groups.record_repair(&starter.host, name);
    Ok(())
}

/// Returns whether this node knows of no other member.
fn is_sole_member(starter: &Starter) -> bool {
    starter.first.cluster().borrow().members.len() <= 1
}

/// Returns whether the cluster has other members. It waits for a quorum, because the known members may be outdated.
async fn has_other_members(starter: &Starter) -> Result<bool, StartFailure> {
    let mut status = starter.first.disk().standing();
    loop {
        let has_leader = status
            .wait_for(|status| status.leader.is_some())
            .await
            .is_ok();
        match starter.first.confirm_current().await {
            Ok(()) => break,
            Err(RequestError::Rejected(_)) if has_leader => starter.host.sleep(POLL_INTERVAL).await,
            Err(_) => return Err(StartFailure::NodeStopped),
        }
    }
    let cluster = starter.first.cluster().borrow().clone();
    Ok(cluster
        .members
        .keys()
        .any(|member| *member != starter.settings.raft.id))
}

async fn can_refill(starter: &Starter, name: &str) -> Result<bool, StartFailure> {
    if starter
        .first
        .status()
        .await
        .is_err_and(|error| error == RequestError::Stopped)
    {
        return Err(StartFailure::NodeStopped);
    }
    Ok(starter.repairs && has_quorum_elsewhere(&starter.first, Some(name)).await)
}

/// Records that this node has the group's data, as soon as it has applied an entry.
fn note_data<S: StateMachine>(starter: &Starter, name: &str, replica: &ReplicaHandle<S>) {
    let name = name.to_owned();
    let host = starter.host.clone();
    let data = starter.data.clone();
    let mut applied = replica.applied();
    starter.host.spawn("disk-group-note", async move {
        let group = name.clone();
        if applied.wait_for(|applied| *applied > 0).await.is_ok()
            && let Err(error) = host
                .blocking(move |disk| quarantine::note_group(disk, &data, &group))
                .await
        {
            tracing::warn!(group = name, %error, "cannot record that the group has data");
        }
    });
}
