//! Groups whose state is in files of their own, such as the ledger's.

use crate::groups::Starter;
use holdfast_api::DiskGroup;
use holdfast_host::Disk;
use holdfast_replica::{DiskHandle, DiskMachine, Extras, Fetched, ReplicaHandle};
use holdfast_segments::{SegmentsError, restore};
use std::{path::PathBuf, sync::Arc, time::Duration};
use tokio::sync::watch;

/// Entries that stay in the log behind a snapshot. Each can have a megabyte, and all of them are in memory.
const KEPT_ENTRIES: u64 = 64;
/// The name under which another member's copy of a file arrives.
const FETCHED: &str = "fetched.tmp";
/// The time between two questions for a file.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// Opens the files of a machine. Unless it is told to mend, damaged files that it can do without are no error.
type Open<M> = Arc<dyn Fn(&mut dyn Disk, bool) -> Result<M, SegmentsError> + Send + Sync>;

/// A group that is about to start.
pub struct DiskStart<M> {
    /// The name of the group.
    pub name: &'static str,
    /// The group's name in messages, such as "the ledger".
    pub title: &'static str,
    /// The folder of its files.
    pub directory: PathBuf,
    /// Opens them.
    pub open: Open<M>,
    /// Advice for a cluster of one that has a damaged file.
    pub remedy_alone: &'static str,
    begun: watch::Sender<Option<Result<DiskHandle, String>>>,
}

impl<M: DiskMachine> DiskStart<M> {
    /// A group whose state `open` reads. Requests wait for it at the handle that comes with it.
    pub fn new(
        [name, title, remedy_alone]: [&'static str; 3],
        directory: PathBuf,
        open: Open<M>,
    ) -> (DiskStart<M>, DiskGroup) {
        let (begun, group) = watch::channel(None);
        let start = DiskStart {
            name,
            title,
            directory,
            open,
            remedy_alone,
            begun,
        };
        (start, DiskGroup::new(group))
    }

    /// Opens the files and starts the group. Returns its replica, and what `look` says of the machine. `None`: it cannot be used, and
    /// the node says why.
    pub async fn run<T>(
        self,
        mut starter: Starter,
        look: impl FnOnce(&M) -> T,
    ) -> Option<(ReplicaHandle<()>, T)> {
        starter.settings.keep_entries = starter.settings.keep_entries.min(KEPT_ENTRIES);
        let (name, title) = (self.name, self.title);
        let machine = match self.open(&starter).await {
            Ok((machine, damage)) => {
                if let Some(damage) = damage {
                    starter.is_spare = true;
                    let remedy = self.remedy(&starter);
                    starter.groups.note(name, &format!("{damage}. {remedy}"));
                }
                machine
            }
            // No other member could replace the file.
            Err(error @ SegmentsError::Damaged { .. }) => {
                let remedy = self.remedy(&starter);
                let fault = format!("{title} cannot be used: {error}. {remedy}");
                starter.groups.give_up(name, &fault);
                self.begun.send_replace(Some(Err(fault)));
                return None;
            }
            Err(error) => {
                starter.groups.fail(name, &error.to_string());
                return None;
            }
        };
        let known = look(&machine);
        let extras = Extras {
            disk_machine: Some(Box::new(machine)),
            ..Extras::default()
        };
        let replica = match starter.start(name, (), extras).await {
            Ok(replica) => replica,
            Err(error) => {
                starter.groups.fail(name, &error.to_string());
                return None;
            }
        };
        self.begun.send_replace(Some(Ok(replica.disk())));
        // Other damage is mended by the next start.
        let advice = match starter.is_spare {
            true => format!(". {}", self.remedy(&starter)),
            false => String::new(),
        };
        let (mut failed, begun) = (replica.failed(), self.begun);
        starter.host.spawn("disk-group-failure", async move {
            if let Ok(why) = failed.wait_for(Option::is_some).await {
                let why = why.as_deref().unwrap_or_default();
                let fault = format!("{title} cannot be used: {why}{advice}");
                begun.send_replace(Some(Err(fault)));
            }
        });
        Some((replica, known))
    }

    /// Tells what to do about a damaged file that no other member has.
    fn remedy(&self, starter: &Starter) -> &'static str {
        match starter.first.cluster().borrow().members.len() {
            0 | 1 => self.remedy_alone,
            _ => "Start this node with an empty data folder: the other members fill it",
        }
    }

    /// Opens the files. Those that are damaged are fetched from other members first, for as long as not all of them could be asked.
    /// Returns the machine, and the damage if it is left.
    async fn open(&self, starter: &Starter) -> Result<(M, Option<String>), SegmentsError> {
        let (host, mut damage) = (&starter.host, None);
        loop {
            let (open, mends) = (self.open.clone(), damage.is_none());
            let opened = host.blocking(move |disk| open(disk, mends)).await;
            let (file, why) = match opened {
                Err(SegmentsError::Damaged { file, why }) if mends => (file, why),
                opened => {
                    starter.groups.mended(self.name);
                    return opened.map(|machine| (machine, damage));
                }
            };
            let copy = self.directory.join(FETCHED);
            match starter.first.fetch_file(self.name, &file, &copy).await {
                Fetched::There => {
                    let (directory, name) = (self.directory.clone(), file.clone());
                    let restored =
                        host.blocking(move |disk| restore(disk, &directory, &name, &copy));
                    match restored.await {
                        Ok(()) => tracing::warn!(
                            file,
                            why,
                            "a damaged file was replaced by another member's copy"
                        ),
                        Err(error) => {
                            tracing::warn!(%error, "a file from another member cannot be used");
                            host.sleep(ASK_AGAIN).await;
                        }
                    }
                }
                Fetched::Nowhere => {
                    let known =
                        format!("the file {file} is damaged ({why}), and no other member has it");
                    damage = Some(known);
                }
                Fetched::Unknown => {
                    if !starter.groups.faults().contains_key(self.name) {
                        let fault = format!(
                            "the file {file} of {} is damaged ({why}). This node asks the other members for it until all have answered. \
                             If it is damaged on all, put a good copy in its place on one",
                            self.title
                        );
                        starter.groups.note(self.name, &fault);
                    }
                    host.sleep(ASK_AGAIN).await;
                }
            }
        }
    }
}
