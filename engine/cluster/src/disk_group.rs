//! Starts the services' Raft groups, whose state is stored in files.

use crate::{
    group_bootstrap::GroupBootstrap,
    groups::{StartCondition, Starter},
    replica::VERSION_TIMEOUT,
};
use holdfast_api::{
    DiskGroup, LateGroup,
    launch::{ClusterHandle, GroupSpec, OpenMachine, StateKind},
};
use holdfast_host::BoxFuture;
use holdfast_replica::{
    Cluster, DiskHandle, DiskMachine, Extras, Fetched, Settings, lowest_version,
};
use holdfast_segments::{SegmentsError, restore};
use std::{path::PathBuf, sync::Arc, time::Duration};
use tokio::sync::watch;

/// Number of entries kept in the log after a snapshot. Each can be a megabyte, and all are held in memory.
const KEPT_ENTRIES: u64 = 64;
/// Like `KEPT_ENTRIES`, for a group of tables.
const TABLES_KEPT_ENTRIES: u64 = 16;
/// Maximum log size between two snapshots of tables. Such snapshots cost nothing.
const TABLES_SNAPSHOT_BYTES: u64 = 16 << 20;
/// The temporary name of a file fetched from another member.
const FETCHED: &str = "fetched.tmp";
/// Interval between attempts to fetch a file.
const FETCH_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Shortens the in-memory log of a group of tables.
pub fn shorten_log(settings: &mut Settings) {
    settings.snapshot_bytes = settings.snapshot_bytes.min(TABLES_SNAPSHOT_BYTES);
    settings.keep_entries = settings.keep_entries.min(TABLES_KEPT_ENTRIES);
    settings.hold_bytes = settings.hold_bytes.min(4 * TABLES_SNAPSHOT_BYTES);
}

impl ClusterHandle for Starter {
    fn members(&self) -> watch::Receiver<Arc<Cluster>> {
        self.first.cluster()
    }

    fn supports(&self, version: u32) -> BoxFuture<'static, bool> {
        let host = self.first.host().clone();
        let own = self.settings.raft.id;
        let members = self.first.cluster().borrow().members.clone();
        Box::pin(async move {
            members.len() == 1
                || lowest_version(&host, own, &members, VERSION_TIMEOUT).await >= version
        })
    }

    fn directory(&self, spec: &GroupSpec) -> PathBuf {
        self.directory.join(spec.name)
    }

    fn add_group(
        &self,
        spec: &'static GroupSpec,
        open: OpenMachine,
    ) -> (LateGroup, BoxFuture<'static, Option<DiskHandle>>) {
        let condition = spec
            .lazy_since
            .map_or(StartCondition::Always, |_| StartCondition::OnceCreated);
        self.groups.require(spec.name, condition);

        let bootstrap = GroupBootstrap {
            starter: self.clone(),
            name: spec.name,
            since: spec.lazy_since.unwrap_or_default(),
        };
        let (handle_sender, group) = watch::channel(None);
        let group = LateGroup {
            group: DiskGroup::new(group),
            founder: Arc::new(bootstrap.clone()),
        };
        let start = DiskStart {
            spec,
            directory: self.directory(spec).join(spec.files),
            open,
            handle_sender,
        };
        let started = async move {
            if condition == StartCondition::OnceCreated && !bootstrap.wait_until_created().await {
                return None;
            }
            start.run(bootstrap.starter).await
        };
        (group, Box::pin(started))
    }
}

/// A group that is about to start.
struct DiskStart {
    spec: &'static GroupSpec,
    /// The directory of its files.
    directory: PathBuf,
    open: OpenMachine,
    handle_sender: watch::Sender<Option<Result<DiskHandle, String>>>,
}

impl DiskStart {
    /// Opens the files and starts the replica. If the group cannot be used, reports the reason and returns `None`.
    async fn run(self, mut starter: Starter) -> Option<DiskHandle> {
        if self.spec.kind == StateKind::Tables {
            shorten_log(&mut starter.settings);
        }
        starter.settings.keep_entries = starter.settings.keep_entries.min(KEPT_ENTRIES);
        let GroupSpec { name, title, .. } = *self.spec;
        let machine = match self.open(&starter).await {
            Ok((machine, corruption)) => {
                if let Some(corruption) = corruption {
                    starter.tolerates_failure = true;
                    let remedy = self.remedy(&starter);
                    starter
                        .groups
                        .record_corruption(name, &format!("{corruption}. {remedy}"));
                }
                machine
            }
            // No other member could replace the file.
            Err(error @ SegmentsError::Damaged { .. }) => {
                let remedy = self.remedy(&starter);
                let message = format!("{title} cannot be used: {error}. {remedy}");
                starter.groups.abandon(name, &message);
                self.handle_sender.send_replace(Some(Err(message)));
                return None;
            }
            Err(error) => {
                starter.groups.fail(name, &error.to_string());
                return None;
            }
        };
        let extras = Extras {
            disk_machine: Some(machine),
            ..Extras::default()
        };
        let replica = match starter.start(name, (), extras).await {
            Ok(replica) => replica,
            Err(error) => {
                starter.groups.fail(name, &error.to_string());
                return None;
            }
        };
        self.handle_sender.send_replace(Some(Ok(replica.disk())));
        // Other corruption is repaired at the next start.
        let advice = match starter.tolerates_failure {
            true => format!(". {}", self.remedy(&starter)),
            false => String::new(),
        };
        let (mut failed, handle_sender) = (replica.failed(), self.handle_sender);
        starter.host.spawn("disk-group-failure", async move {
            if let Ok(why) = failed.wait_for(Option::is_some).await {
                let why = why.as_deref().unwrap_or_default();
                let message = format!("{title} cannot be used: {why}{advice}");
                handle_sender.send_replace(Some(Err(message)));
            }
        });
        Some(replica.disk())
    }

    /// Returns advice for a corrupt file that no other member can supply.
    fn remedy(&self, starter: &Starter) -> &'static str {
        match starter.first.cluster().borrow().members.len() {
            0 | 1 => self.spec.remedy,
            _ => {
                "Start this node with an empty data directory: the other members will replicate the data to it"
            }
        }
    }

    /// Opens the files. Corrupt files are first fetched from other members, retrying until every member has responded.
    /// Returns the state machine and any unrepaired corruption.
    async fn open(
        &self,
        starter: &Starter,
    ) -> Result<(Box<dyn DiskMachine>, Option<String>), SegmentsError> {
        let (host, mut corruption) = (&starter.host, None);
        loop {
            let (open, repairs) = (self.open.clone(), corruption.is_none());
            let opened = host.blocking(move |disk| open(disk, repairs)).await;
            let (file, why) = match opened {
                Err(SegmentsError::Damaged { file, why }) if repairs => (file, why),
                opened => {
                    starter.groups.mark_repaired(self.spec.name);
                    return opened.map(|machine| (machine, corruption));
                }
            };
            let copy = self.directory.join(FETCHED);
            match starter.first.fetch_file(self.spec.name, &file, &copy).await {
                Fetched::There => {
                    let (directory, name) = (self.directory.clone(), file.clone());
                    let restored =
                        host.blocking(move |disk| restore(disk, &directory, &name, &copy));
                    match restored.await {
                        Ok(()) => tracing::warn!(
                            file,
                            why,
                            "replaced a corrupt file with another member's copy"
                        ),
                        Err(error) => {
                            tracing::warn!(%error, "cannot use a file fetched from another member");
                            host.sleep(FETCH_RETRY_INTERVAL).await;
                        }
                    }
                }
                Fetched::Nowhere => {
                    let known =
                        format!("the file {file} is corrupt ({why}), and no other member has it");
                    corruption = Some(known);
                }
                Fetched::Unknown => {
                    if !starter.groups.corruptions().contains_key(self.spec.name) {
                        let message = format!(
                            "the file {file} of {} is corrupt ({why}). This node keeps requesting it from the other \
                             members until all have responded. If it is corrupt on all members, replace it with an \
                             intact copy on one of them",
                            self.spec.title
                        );
                        starter.groups.record_corruption(self.spec.name, &message);
                    }
                    host.sleep(FETCH_RETRY_INTERVAL).await;
                }
            }
        }
    }
}
