//! The crawler of a node, in a Raft group that its first job or URL founds; and a crawler without a node.

use crate::{
    Rig,
    api::Api,
    config::NodeConfig,
    embedded::open_folder,
    error::NodeError,
    services::CRAWL_GROUP,
    setup::{links_settings, replica_config},
};
use holdfast_api::Planted;
use holdfast_cluster::{
    folder::DataFolder,
    groups::Starter,
    table_group::{TableGroup, shorten_log},
};
use holdfast_crawl::{
    Archives, CrawlHandle, Crawls, Index, Mutant, Worker, WorkerSettings, with_frontier,
};
use holdfast_host::{BoxFuture, Host, TaskHandle};
use holdfast_links::LinksSettings;
use holdfast_replica::{Extras, ReplicaHandle};
use holdfast_tables::{Services, TablesHandle};
use std::sync::Arc;

fn group(config: &NodeConfig, mutant: Option<Mutant>) -> TableGroup {
    TableGroup {
        name: CRAWL_GROUP,
        title: "the crawler",
        remedy: "Restore a backup, or move `groups/crawl` out of the data folder to begin without jobs and URLs",
        since: 8,
        cache_bytes: config.crawl.cache_bytes,
        services: Arc::new(move || Services::new().with(Crawls { mutant })),
    }
}

fn worker_settings(
    config: &NodeConfig,
    links: &LinksSettings,
    archives: Archives,
) -> WorkerSettings {
    WorkerSettings {
        product: links.product.clone(),
        client: links.client_config("crawler"),
        roots: links.roots.clone(),
        in_flight: config.crawl.in_flight,
        archives,
        index: None,
        mutant: None,
    }
}

fn worker(host: &Host, settings: WorkerSettings) -> Result<Worker, NodeError> {
    Worker::new(host, settings).map_err(|error| NodeError::Links(error.to_string()))
}

#[cfg(feature = "search")]
fn index(api: &Api) -> Option<Arc<dyn Index>> {
    struct Search(holdfast_search::SearchHandle, Arc<holdfast_api::Backend>);

    impl Index for Search {
        fn write<'a>(
            &'a self,
            index: &'a str,
            documents: Vec<(String, Option<String>)>,
        ) -> BoxFuture<'a, Result<(), String>> {
            Box::pin(async move {
                self.0
                    .write(&self.1, index, documents)
                    .await
                    .map_err(|problem| problem.detail)
            })
        }
    }

    Some(Arc::new(Search(api.part().cloned()?, api.backend())))
}

#[cfg(not(feature = "search"))]
fn index(_: &Api) -> Option<Arc<dyn Index>> {
    None
}

/// Adds the crawler to the operations of a node. Returns the task that runs it, unless it is off.
pub(crate) fn start(
    api: Api,
    config: &NodeConfig,
    starter: &Starter,
    links: &LinksSettings,
    planted: &Planted,
) -> (Api, Option<TaskHandle>) {
    if !config.crawl.enabled {
        return (api, None);
    }
    let (group, started) = group(config, planted.get()).start(starter);
    let archives = Archives::Folder(config.node.data.join("warc"));
    let settings = WorkerSettings {
        index: index(&api),
        mutant: planted.get(),
        ..worker_settings(config, links, archives)
    };
    let handle = CrawlHandle::new(group, api.backend(), settings.index.is_some());
    let (host, cluster) = (starter.host.clone(), starter.first.cluster());
    let task = starter.host.spawn("crawl", async move {
        if let Some(tables) = started.await {
            match worker(&host, settings) {
                Ok(worker) => worker.run(tables).await,
                Err(error) => tracing::error!(%error, "this node cannot crawl"),
            }
        }
    });
    let nodes = move || {
        cluster
            .borrow()
            .members
            .values()
            .map(ToString::to_string)
            .collect()
    };
    (
        api.adding_grpc(|grpc| with_frontier(grpc, &handle, nodes))
            .with_service(Some(handle)),
        Some(task),
    )
}

/// A crawler inside a program: a data folder of its own, a replica without peers, and no interface.
pub struct LoneCrawler {
    host: Host,
    folder: DataFolder,
    replica: ReplicaHandle<()>,
    /// Its jobs and its frontier.
    pub tables: TablesHandle,
    /// Its worker, which the program runs.
    pub worker: Worker,
}

impl LoneCrawler {
    /// Takes the data folder of `config`, and goes on with what is in it.
    ///
    /// # Errors
    /// [`NodeError`].
    pub fn start(
        host: Host,
        config: NodeConfig,
        archives: Archives,
    ) -> BoxFuture<'static, Result<LoneCrawler, NodeError>> {
        Box::pin(async move {
            let folder = open_folder(&host, &config).await?;
            let links = links_settings(&host, &config).await?;
            let worker = worker(&host, worker_settings(&config, &links, archives))?;
            let (open, path) = (
                group(&config, None).opener(&host, folder.path().to_owned()),
                folder.path().display().to_string(),
            );
            let tables = host
                .blocking(move |disk| open(disk))
                .await
                .map_err(|error| NodeError::Tables { path, error })?;
            let (changed, mut replica) = (
                tables.changed(),
                replica_config(&config, &folder, &Rig::default()),
            );
            shorten_log(&mut replica.settings);

            let extras = Extras {
                disk_machine: Some(Box::new(tables)),
                ..Extras::default()
            };
            let replica = ReplicaHandle::start_with(host.clone(), replica, (), extras).await?;
            let tables = TablesHandle::new(replica.disk(), changed);
            let _ = tables.standing().wait_for(|standing| standing.leads).await;
            Ok(LoneCrawler {
                host,
                folder,
                replica,
                tables,
                worker,
            })
        })
    }

    /// Stops in order, and gives the folder back.
    pub fn shutdown(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.replica.shutdown().await;
            let folder = self.folder;
            self.host.blocking(move |disk| folder.close(disk)).await;
        })
    }
}
