//! Starts the crawler and its Raft group.

use crate::{
    Chromium, ChromiumSection, CrawlHandle, CrawlSection, Crawls, Worker, WorkerSettings,
    api::SERVICE, with_frontier,
};
use holdfast_api::{
    ConfigError,
    launch::{GroupSpec, Launcher, Manifest, NodeSettings, StartContext, StateKind, Step},
};
use holdfast_planted::planted;
use holdfast_tables::TablesHandle;
use std::sync::Arc;

/// What the crawler declares to the node.
pub const MANIFEST: Manifest = Manifest {
    group: Some(&GROUP),
    has_alarm: true,
    aliases: &["urlfrontier"],
    grpc_descriptors: include_bytes!("../proto/urlfrontier.binpb"),
    admin_operations: &["crawlDelete", "crawlPause", "crawlResume", "crawlStart"],
    ..Manifest::new(&SERVICE)
};

/// The crawler's Raft group.
pub const GROUP: GroupSpec = GroupSpec {
    name: "crawl",
    title: "the crawler",
    kind: StateKind::Tables,
    files: "tables",
    lazy_since: Some(8),
    remedy: "Restore a backup, or move `groups/crawl` and `replica/group-crawl` out of the data directory to start with no jobs or URLs",
};

/// The group of a planted bug.
const UNDECLARED_GROUP: GroupSpec = GroupSpec {
    name: "crawler",
    ..GROUP
};

impl Launcher for CrawlSection {
    fn validate(&self, _node: &NodeSettings) -> Result<(), ConfigError> {
        CrawlSection::validate(self)
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            if self.enabled {
                start(self, context);
            }
            Ok(())
        })
    }
}

impl Launcher for ChromiumSection {
    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        if self.path.is_some() {
            context
                .setup
                .resources
                .insert(Arc::new(Chromium::new(self.path.clone(), self.sandbox)));
        }
        Box::pin(std::future::ready(Ok(())))
    }
}

fn start(section: &CrawlSection, context: &mut StartContext) {
    let services = || Crawls.services();
    let spec = if planted!("crawl-group-not-declared") {
        &UNDECLARED_GROUP
    } else {
        &GROUP
    };
    let (group, mut local) = context.add_table_group(spec, section.cache_bytes, services);

    let settings = context.setup.resources.remove();
    let settings: WorkerSettings = settings.expect("the node configures the crawler's HTTP client");
    let chromium: Option<Arc<Chromium>> = context.setup.resources.remove();
    let handle = CrawlHandle {
        index: settings.index.clone(),
        has_chromium: chromium.is_some(),
        ..CrawlHandle::new(group, context.backend(), settings.index.is_some())
    };
    let host = context.setup.host.clone();
    context.spawn("crawl", async move {
        while let Some((replica, changed)) = local.start().await {
            let crawl = async {
                match Worker::new(&host, settings.clone()) {
                    Ok(worker) => {
                        worker
                            .with_chromium(chromium.clone())
                            .run(TablesHandle::new(replica, changed))
                            .await
                    }
                    Err(error) => tracing::error!(%error, "cannot start the crawler on this node"),
                }
            };
            local.run_until_restart(crawl).await;
        }
    });

    let cluster = context.cluster.members();
    let nodes = move || {
        let members = &cluster.borrow().members;
        members.values().map(ToString::to_string).collect()
    };
    context.add_grpc(|grpc| with_frontier(grpc, &handle, nodes));
    context.add_service(handle);
}
