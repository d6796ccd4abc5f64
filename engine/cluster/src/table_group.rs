//! Groups whose state is SQL tables of their own, and that the first write founds.

use crate::{
    disk_group::DiskStart,
    founding::Founding,
    groups::{Starter, Want},
};
use holdfast_api::LateGroup;
use holdfast_host::{Disk, Host};
use holdfast_replica::Settings;
use holdfast_tables::{DatabaseError, Services, Tables, TablesHandle, TablesOptions};
use std::{io, path::PathBuf, sync::Arc};

/// The most bytes of log between two snapshots. The log is in memory, and a snapshot of tables costs nothing.
const SNAPSHOT_BYTES: u64 = 16 << 20;
/// The entries that stay in the log behind a snapshot. Each can have half a megabyte.
const KEPT_ENTRIES: u64 = 16;

pub fn shorten_log(settings: &mut Settings) {
    settings.snapshot_bytes = settings.snapshot_bytes.min(SNAPSHOT_BYTES);
    settings.keep_entries = settings.keep_entries.min(KEPT_ENTRIES);
    settings.hold_bytes = settings.hold_bytes.min(4 * SNAPSHOT_BYTES);
}

/// Describes such a group.
pub struct TableGroup {
    pub name: &'static str,
    /// Its name in messages, such as "the crawler".
    pub title: &'static str,
    /// Advice for a cluster of one that has a damaged file.
    pub remedy: &'static str,
    /// The data version that brought it.
    pub since: u32,
    pub cache_bytes: u64,
    pub services: Arc<dyn Fn() -> Services + Send + Sync>,
}

impl TableGroup {
    /// Returns a function that opens the tables in a folder.
    pub fn opener(
        &self,
        host: &Host,
        directory: PathBuf,
    ) -> impl Fn(&mut dyn Disk) -> Result<Tables, DatabaseError> + use<> {
        let (host, name, services) = (host.clone(), self.name, self.services.clone());
        let cache_kib = u32::try_from(self.cache_bytes >> 10).unwrap_or(u32::MAX);
        move |disk| {
            disk.create_dir(&directory)?;
            let options = TablesOptions {
                path: directory.join(format!("{name}.db")),
                cache_kib,
                mutant: None,
                witness: None,
            };
            Tables::open(
                disk,
                host.unix_time(),
                services(),
                options,
                host.rng(&format!("{name}-tables")),
            )
        }
    }

    /// Returns the way to the group, and a future that starts this node's replica once the group is founded. That gives `None` if
    /// the node stops first or cannot use the group.
    pub fn start(
        self,
        starter: &Starter,
    ) -> (
        LateGroup,
        impl Future<Output = Option<TablesHandle>> + use<>,
    ) {
        let TableGroup {
            name,
            title,
            remedy,
            since,
            ..
        } = self;
        starter.groups.want(name, Want::OnceFounded);
        let directory = starter.folder.join(name).join("tables");
        let open = self.opener(&starter.host, directory.clone());
        let open = move |disk: &mut dyn Disk, _| Ok(open(disk).map_err(io::Error::other)?);
        let (start, group) = DiskStart::new([name, title, remedy], directory, Arc::new(open));
        let founding = Founding {
            starter: starter.clone(),
            name,
            since,
        };
        let group = LateGroup {
            group,
            founder: Arc::new(founding.clone()),
        };
        let mut own = starter.clone();
        shorten_log(&mut own.settings);
        let started = async move {
            founding.is_founded_later().await.then_some(())?;
            let (replica, changed) = start.run(own, Tables::changed).await?;
            Some(TablesHandle::new(replica.disk(), changed))
        };
        (group, started)
    }
}
