//! The link checker without a server.

use super::open_data_dir;
use crate::{CATALOG, config::EngineConfig};
use holdfast_api::launch::LaunchError;
use holdfast_cluster::data_dir::DataDir;
use holdfast_host::{BoxFuture, Host};
use holdfast_kv_core::Kv;
use holdfast_links::LinksWorker;
use holdfast_replica::{Extras, ReplicaHandle};
use holdfast_runtime::{
    Hooks, LaunchFailure,
    setup::{open_tables, replica_config},
};
use holdfast_tables::TablesHandle;

/// A node embedded in a program that calls its services directly. It has a data directory, a replica and the services'
/// workers, but no HTTP API.
pub struct Embedded {
    host: Host,
    data_dir: DataDir,
    replica: ReplicaHandle<Kv>,
    tables: TablesHandle,
    links: LinksWorker,
}

impl Embedded {
    /// Locks the data directory, recovers its state, and joins the cluster, which usually has no other member.
    /// Client-related settings in `config` are ignored.
    ///
    /// # Errors
    /// [`LaunchFailure`]; the directory is left unchanged.
    pub fn launch(
        host: Host,
        config: EngineConfig,
    ) -> BoxFuture<'static, Result<Embedded, LaunchFailure>> {
        Box::pin(Embedded::start_here(host, config))
    }

    async fn start_here(host: Host, config: EngineConfig) -> Result<Embedded, LaunchFailure> {
        let data_dir = open_data_dir(&host, &config).await?;
        match serve(&host, &config, &data_dir).await {
            Ok((replica, tables, links)) => Ok(Embedded {
                host,
                data_dir,
                replica,
                tables,
                links,
            }),
            Err(error) => {
                host.blocking(move |disk| data_dir.close(disk)).await;
                Err(error)
            }
        }
    }

    /// Returns the services' tables.
    pub fn tables(&self) -> &TablesHandle {
        &self.tables
    }

    /// Waits until storage fails permanently, and returns the reason.
    pub async fn failed(&self) -> String {
        let mut failed = self.replica.failed();
        match failed.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone().expect("`wait_for` saw a reason"),
            Err(_) => "the replica has stopped".to_owned(),
        }
    }

    /// Shuts down gracefully and releases the data directory.
    pub fn shutdown(self) -> BoxFuture<'static, ()> {
        Box::pin(self.stop())
    }

    async fn stop(self) {
        self.replica.shutdown().await;
        drop(self.links);
        let data_dir = self.data_dir;
        self.host.blocking(move |disk| data_dir.close(disk)).await;
    }
}

async fn serve(
    host: &Host,
    config: &EngineConfig,
    data_dir: &DataDir,
) -> Result<(ReplicaHandle<Kv>, TablesHandle, LinksWorker), LaunchFailure> {
    let settings = config.links.load_settings(host).await?;
    let hooks = Hooks::default();
    let replica = replica_config(&config.base(), data_dir, &hooks);
    let tables = open_tables(host, &CATALOG, data_dir, &hooks).await?;
    let changed = tables.changed();
    let extras = Extras {
        disk_machine: Some(Box::new(tables)),
        recovery: data_dir.recovery(),
        ..Extras::default()
    };
    let replica = ReplicaHandle::start_with(host.clone(), replica, Kv::new(), extras).await?;
    let tables = TablesHandle::new(replica.disk(), changed);
    match LinksWorker::start(host, tables.clone(), &settings) {
        Ok(links) => Ok((replica, tables, links)),
        Err(error) => {
            replica.shutdown().await;
            Err(LaunchError::service(error).into())
        }
    }
}
