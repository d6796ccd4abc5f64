//! Starts the Raft group of the indexes.

use crate::{
    Indexes, IndexesOptions, SearchHandle, SearchLimits, SearchSection, api::SERVICE,
    run_maintenance,
};
use holdfast_api::launch::{GroupSpec, Launcher, Manifest, StartContext, StateKind, Step};
use holdfast_fulltext::StoreOptions;
use holdfast_host::Disk;
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

/// The routes, Raft group and tasks of search.
pub const MANIFEST: Manifest = Manifest {
    group: Some(&GROUP),
    request_tasks: &[crate::elastic::TASK],
    ..Manifest::new(&SERVICE)
};

const GROUP: GroupSpec = GroupSpec {
    name: "search",
    title: "search",
    kind: StateKind::Segments,
    files: "indexes",
    lazy_since: Some(6),
    remedy: "Replace this file with an intact copy and restart the node. If there is no copy, move `groups/search/indexes` out \
     of the data directory: the next start rebuilds the indexes if the log is still complete. If that start fails, \
     move `groups/search` and `replica/group-search` out and reindex the documents",
};

impl Launcher for SearchSection {
    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            if self.enabled {
                start(self, context);
            }
            Ok(())
        })
    }
}

fn start(section: &SearchSection, context: &mut StartContext) {
    let setup = &context.setup;
    let defaults = StoreOptions::new(context.state_directory(&GROUP), setup.node.cluster_id);
    let buffer_bytes = section.buffer_bytes as usize;
    // A merge builds its part in memory, and writes it before its inputs are removed.
    let mut part_bytes = defaults.part_bytes as u64;
    setup
        .capacity
        .fit(&mut part_bytes, defaults.part_bytes as u64, (32, 16));
    let store = StoreOptions {
        part_bytes: part_bytes as usize,
        cache_bytes: section.cache_bytes as usize,
        buffer_bytes,
        small_bytes: defaults.small_bytes.min(buffer_bytes),
        ..defaults
    };
    let has_corrupt_file = Arc::new(AtomicBool::new(false));
    let flag = has_corrupt_file.clone();
    let open = move |disk: &mut dyn Disk, repairs: bool| {
        flag.store(!repairs, Ordering::Relaxed);
        let store = store.clone();
        Indexes::open(disk, IndexesOptions { store, repairs })
    };
    let (group, mut local) = context.add_group(&GROUP, open, Indexes::due);

    let limits = SearchLimits {
        command_bytes: setup.node.command_bytes,
        bulk_bytes: section.bulk_bytes as usize,
    };
    let handle = SearchHandle::new(group.group, group.creator, limits)
        .of_node(context.backend(), has_corrupt_file);

    let host = setup.host.clone();
    context.services.push(Arc::new(handle.clone()));
    context.add_part(handle);
    context.spawn("search", async move {
        while let Some((replica, due)) = local.start().await {
            local
                .run_until_restart(run_maintenance(host.clone(), replica, due))
                .await;
        }
    });
}
