//! The crawler without a server.

use super::open_data_dir;
use crate::{bridges::crawl::worker_settings, config::EngineConfig};
use holdfast_api::launch::{LaunchError, tables_opener};
use holdfast_cluster::{data_dir::DataDir, disk_group::shorten_log};
use holdfast_crawl::{Archives, GROUP, Worker};
use holdfast_crawl_state::service::Crawls;
use holdfast_host::{BoxFuture, Host};
use holdfast_replica::{Extras, ReplicaHandle};
use holdfast_runtime::{Hooks, LaunchFailure, setup::replica_config};
use holdfast_tables::TablesHandle;

/// A crawler embedded in a program, with its own data directory, a replica without peers, and no API.
pub struct LoneCrawler {
    host: Host,
    data_dir: DataDir,
    replica: ReplicaHandle<()>,
    /// The tables with its jobs and frontier.
    pub tables: TablesHandle,
    /// The worker, which the embedding program must run.
    pub worker: Worker,
}

impl LoneCrawler {
    /// Locks the data directory of `config` and resumes from its contents.
    ///
    /// # Errors
    /// [`LaunchFailure`].
    pub fn launch(
        host: Host,
        config: EngineConfig,
        archives: Archives,
    ) -> BoxFuture<'static, Result<LoneCrawler, LaunchFailure>> {
        Box::pin(async move {
            let data_dir = open_data_dir(&host, &config).await?;
            let links = config.links.load_settings(&host).await?;
            let worker = Worker::new(&host, worker_settings(&config.crawl, &links, archives))
                .map_err(LaunchError::service)?;

            let directory = data_dir.path().to_owned();
            let path = directory.display().to_string();
            let services = || Crawls.services();
            let open = tables_opener(&host, &GROUP, directory, config.crawl.cache_bytes, services);
            let tables = host
                .blocking(move |disk| open(disk))
                .await
                .map_err(|error| LaunchFailure::Tables { path, error })?;
            let changed = tables.changed();
            let mut replica = replica_config(&config.base(), &data_dir, &Hooks::default());
            shorten_log(&mut replica.settings);

            let extras = Extras {
                disk_machine: Some(Box::new(tables)),
                ..Extras::default()
            };
            let replica = ReplicaHandle::start_with(host.clone(), replica, (), extras).await?;
            let tables = TablesHandle::new(replica.disk(), changed);
            let _ = tables.standing().wait_for(|status| status.leads).await;
            Ok(LoneCrawler {
                host,
                data_dir,
                replica,
                tables,
                worker,
            })
        })
    }

    /// Shuts down gracefully and releases the data directory.
    pub fn shutdown(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.replica.shutdown().await;
            let data_dir = self.data_dir;
            self.host.blocking(move |disk| data_dir.close(disk)).await;
        })
    }
}
