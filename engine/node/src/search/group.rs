//! The Raft group of the indexes. The first write founds it, so a cluster that never searches has no such group.

use crate::{
    api::Api,
    config::NodeConfig,
    disk_group::DiskStart,
    groups::{Starter, Want},
    node::VERSION_PATIENCE,
};
use holdfast_api::{Planted, Problem, ProblemKind, backend::unread};
use holdfast_host::{BoxFuture, Disk, TaskHandle};
use holdfast_replica::{GroupCommand, meet};
use holdfast_search::{
    Founder, Indexes, IndexesOptions, SearchHandle, SearchLimits, fulltext::StoreOptions, keep_up,
};
use std::sync::Arc;

const GROUP: &str = "search";
/// The data version that brought search.
const SINCE: u32 = 6;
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
    let handle = SearchHandle::new(
        group,
        Arc::new(Founding(starter.clone())),
        limits,
        planted.get(),
    );
    let (host, starter) = (starter.host.clone(), starter.clone());
    let task = host.clone().spawn("search", async move {
        if starter
            .first
            .cluster()
            .wait_for(|cluster| cluster.groups.contains_key(GROUP))
            .await
            .is_err()
        {
            return;
        }
        if let Some((replica, due)) = start.run(starter, Indexes::due).await {
            keep_up(host, replica.disk(), due).await;
        }
    });
    (api.with_part(handle), Some(task))
}

struct Founding(Starter);

impl Founding {
    fn is_known(&self) -> bool {
        self.0.first.cluster().borrow().groups.contains_key(GROUP)
    }

    /// Returns the members that answer. Others join the group when they are back.
    async fn founders(&self) -> Result<Vec<u64>, String> {
        let Starter {
            host,
            first,
            settings,
            ..
        } = &self.0;
        let (own, members, mut founders) = (
            settings.raft.id,
            first.cluster().borrow().members.clone(),
            Vec::new(),
        );
        for (member, address) in &members {
            if *member != own {
                match host
                    .timeout(VERSION_PATIENCE, meet(host, own, *member, address))
                    .await
                {
                    Ok(Ok(met)) if met.version < SINCE => {
                        return Err(format!("node {member} runs a version without it"));
                    }
                    Ok(Ok(_)) => {}
                    _ => continue,
                }
            }
            founders.push(*member);
        }
        let standing = *first.disk().standing().borrow();
        match founders.len() * 2 > members.len()
            && (standing.is_upgraded || founders.len() == members.len())
        {
            true => Ok(founders),
            false => Err(format!(
                "only {} of {} members answer in a version that has it",
                founders.len(),
                members.len()
            )),
        }
    }
}

impl Founder for Founding {
    fn is_founded(&self) -> BoxFuture<'_, Result<bool, Problem>> {
        Box::pin(async {
            Ok(self.is_known() || self.0.first.has_group(GROUP).await.map_err(unread)?)
        })
    }

    fn found(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(async {
            if self.is_founded().await? {
                return Ok(());
            }
            let refused = |why: String| {
                Problem::new(
                    ProblemKind::Unavailable,
                    format!("search cannot begin yet: {why}"),
                )
            };
            let command = GroupCommand::Found {
                name: GROUP.to_owned(),
                founders: self.founders().await.map_err(refused)?,
            };
            self.0
                .first
                .change_group(command)
                .await
                .map_err(unread)?
                .map_err(|refusal| refused(refusal.to_string()))
        })
    }
}
