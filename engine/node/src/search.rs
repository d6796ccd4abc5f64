//! The Raft group of the indexes. The first write founds it, so a cluster that never searches has no such group.

use crate::{api::Api, config::NodeConfig};
use holdfast_api::Planted;
use holdfast_cluster::{
    disk_group::DiskStart,
    founding::Founding,
    groups::{Starter, Want},
    replica::VERSION_TIMEOUT,
};
use holdfast_host::{Disk, TaskHandle};
use holdfast_replica::lowest_version;
use holdfast_search::{
    Indexes, IndexesOptions, SearchHandle, SearchLimits, fulltext::StoreOptions, keep_up,
};
use std::sync::Arc;

const GROUP: &str = "search";
/// The data version that brought search.
const SINCE: u32 = 6;
/// The data version that brought extended commands.
const EXTENDED_SINCE: u32 = 17;
/// Advice for a cluster of one that has a damaged file.
const REMEDY: &str = "Put a good copy of this file in its place, and start the node again. Without one, move `groups/search/indexes` \
                      out of its data folder: the next start rebuilds the indexes if the log still has everything. If that start \
                      fails, move all of `groups/search` away, and index the documents again";

/// Adds search to the operations of a node. Returns the task that runs it, unless it is off.
pub(crate) fn start(
    api: Api,
    config: &NodeConfig,
    starter: &Starter,
    planted: &Planted,
) -> (Api, Option<TaskHandle>) {
    let section = &config.search;
    if !section.enabled {
        return (api, None);
    }
    starter.groups.want(GROUP, Want::OnceFounded);
    let directory = starter.folder.join(GROUP).join("indexes");
    let usual = StoreOptions::new(directory.clone(), config.cluster.identity());
    let (cache_bytes, buffer_bytes) = (section.cache_bytes as usize, section.buffer_bytes as usize);
    let store = StoreOptions {
        cache_bytes,
        buffer_bytes,
        small_bytes: usual.small_bytes.min(buffer_bytes),
        mutant: planted.get(),
        ..usual
    };
    let open = move |disk: &mut dyn Disk, mends| {
        Indexes::open(
            disk,
            IndexesOptions {
                store: store.clone(),
                mends,
            },
        )
    };
    let (start, group) = DiskStart::new([GROUP, "search", REMEDY], directory, Arc::new(open));
    let limits = SearchLimits {
        command_bytes: config.limits.command_bytes as usize,
        bulk_bytes: section.bulk_bytes as usize,
    };
    let founding = Founding {
        starter: starter.clone(),
        name: GROUP,
        since: SINCE,
    };
    let handle = SearchHandle::new(group, Arc::new(founding.clone()), limits, planted.get());
    let first = starter.first.clone();
    let own = starter.settings.raft.id;
    let handle = handle.with_upgrade_check(move || {
        let host = first.host().clone();
        let members = first.cluster().borrow().members.clone();
        Box::pin(async move {
            members.len() == 1
                || lowest_version(&host, own, &members, VERSION_TIMEOUT).await >= EXTENDED_SINCE
        })
    });
    let (host, starter) = (starter.host.clone(), starter.clone());
    let task = host.clone().spawn("search", async move {
        if founding.is_founded_later().await
            && let Some((replica, due)) = start.run(starter, Indexes::due).await
        {
            keep_up(host, replica.disk(), due).await;
        }
    });
    (api.with_part(handle), Some(task))
}
