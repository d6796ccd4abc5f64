//! The crawler of a node, in a Raft group that its first job or URL founds; and a crawler without a node.

use crate::{
    Rig,
    api::Api,
    config::NodeConfig,
    disk_group::DiskStart,
    embedded::open_folder,
    folder::DataFolder,
    founding::Founding,
    groups::{Starter, Want},
    node::{NodeError, links_settings, replica_config},
};
use holdfast_api::{LateGroup, Planted};
use holdfast_crawl::{
    Archives, CrawlHandle, Crawls, Index, Mutant, Worker, WorkerSettings, with_frontier,
};
use holdfast_host::{BoxFuture, Disk, Host, TaskHandle};
use holdfast_links::LinksSettings;
use holdfast_replica::{Extras, ReplicaHandle, Settings};
use holdfast_tables::{DatabaseError, Services, Tables, TablesHandle, TablesOptions};
use std::{io, path::PathBuf, sync::Arc};

pub(crate) const GROUP: &str = "crawl";
/// The data version that brought the crawler.
const SINCE: u32 = 8;
/// The most bytes of log between two snapshots. The log is in memory, and a snapshot of tables costs nothing.
const SNAPSHOT_BYTES: u64 = 16 << 20;
/// The entries that stay in the log behind a snapshot. Each can have half a megabyte.
const KEPT_ENTRIES: u64 = 16;
/// Advice for a cluster of one that has a damaged file.
const REMEDY: &str = "Restore a backup, or move `groups/crawl` out of the data folder to begin without jobs and URLs";

/// Returns a function that opens the crawler's tables in a folder.
fn opener(
    host: &Host,
    config: &NodeConfig,
    directory: PathBuf,
    mutant: Option<Mutant>,
) -> impl Fn(&mut dyn Disk) -> Result<Tables, DatabaseError> + use<> {
    let (host, cache_kib) = (
        host.clone(),
        u32::try_from(config.crawl.cache_bytes >> 10).unwrap_or(u32::MAX),
    );
    move |disk| {
        disk.create_dir(&directory)?;
        let options = TablesOptions {
            path: directory.join("crawl.db"),
            cache_kib,
            mutant: None,
            witness: None,
        };
        let services = Services::new().with(Crawls { mutant });
        Tables::open(
            disk,
            host.unix_time(),
            services,
            options,
            host.rng("crawl-tables"),
        )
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

fn shorten_log(settings: &mut Settings) {
    settings.snapshot_bytes = settings.snapshot_bytes.min(SNAPSHOT_BYTES);
    settings.keep_entries = settings.keep_entries.min(KEPT_ENTRIES);
    settings.hold_bytes = settings.hold_bytes.min(4 * SNAPSHOT_BYTES);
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
    starter.groups.want(GROUP, Want::OnceFounded);
    let (host, directory) = (&starter.host, starter.folder.join(GROUP).join("tables"));
    let open = opener(host, config, directory.clone(), planted.get());
    let open = move |disk: &mut dyn Disk, _| Ok(open(disk).map_err(io::Error::other)?);
    let (start, group) = DiskStart::new([GROUP, "the crawler", REMEDY], directory, Arc::new(open));
    let archives = Archives::Folder(config.node.data.join("warc"));
    let settings = WorkerSettings {
        index: index(&api),
        mutant: planted.get(),
        ..worker_settings(config, links, archives)
    };
    let founding = Founding {
        starter: starter.clone(),
        name: GROUP,
        since: SINCE,
    };
    let group = LateGroup {
        group,
        founder: Arc::new(founding.clone()),
    };
    let handle = CrawlHandle::new(group, api.backend(), settings.index.is_some());
    let (mut own, cluster) = (starter.clone(), starter.first.cluster());
    shorten_log(&mut own.settings);
    let task = host.spawn("crawl", async move {
        let host = own.host.clone();
        if founding.is_founded_later().await
            && let Some((replica, changed)) = start.run(own, Tables::changed).await
        {
            match worker(&host, settings) {
                Ok(worker) => worker.run(TablesHandle::new(replica.disk(), changed)).await,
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
            .with_part(handle),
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
                opener(&host, &config, folder.path().to_owned(), None),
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
