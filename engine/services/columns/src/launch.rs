//! Starts the Raft group of the tables, and the listeners for PostgreSQL and ClickHouse clients.

use crate::{
    Columns, ColumnsOptions, ColumnsSection, OwnTable, Tables, api::SERVICE, catalog::user_tables,
    clickhouse, postgres,
};
use holdfast_api::{
    ConfigError, Parts, Server,
    launch::{
        GroupSpec, LaunchError, Launcher, Manifest, NodeSettings, Setup, StartContext, StateKind,
        Step,
    },
    lifecycle::{HealthCheck, Lifecycle},
};
use holdfast_columnar::{Sizes, StoreOptions};
use holdfast_host::{BoxFuture, Disk, Listener, race::both};
use std::{net::SocketAddr, sync::Arc, time::Duration};

/// The routes, Raft group and tasks of the column store.
pub const MANIFEST: Manifest = Manifest {
    group: Some(&GROUP),
    has_alarm: true,
    aliases: &["postgres"],
    request_tasks: &["columns-answer", "columns-worker", "postgres-connection"],
    ..Manifest::new(&SERVICE)
};

const GROUP: GroupSpec = GroupSpec {
    name: "columns",
    title: "the column store",
    kind: StateKind::Segments,
    files: "tables",
    lazy_since: Some(7),
    remedy: "Replace this file with an intact copy and restart the node. If there is no copy, drop the table whose queries \
     report this file, and import it again",
};

#[derive(Default)]
struct Listeners {
    postgres: Option<Listener>,
    clickhouse: Option<Listener>,
}

impl Launcher for ColumnsSection {
    fn validate(&self, node: &NodeSettings) -> Result<(), ConfigError> {
        ColumnsSection::validate(self, node.is_insecure || node.has_auth)
    }

    fn bind<'a>(&'a self, setup: &'a mut Setup) -> Step<'a> {
        Box::pin(async move {
            let listeners = Listeners {
                postgres: listen(setup, "columns.postgres_listen", self.postgres_listen).await?,
                clickhouse: listen(setup, "columns.clickhouse_listen", self.clickhouse_listen)
                    .await?,
            };
            setup.resources.insert(listeners);
            Ok(())
        })
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            if self.enabled {
                let columns = start_group(self, context).await;
                serve(columns, context);
            }
            Ok(())
        })
    }
}

async fn listen(
    setup: &Setup,
    key: &'static str,
    address: Option<SocketAddr>,
) -> Result<Option<Listener>, LaunchError> {
    let Some(address) = address else {
        return Ok(None);
    };
    let listener = setup.listen(key, address).await?;
    tracing::info!(address = %listener.local_addr(), key, "column store listening");
    Ok(Some(listener))
}

async fn start_group(section: &ColumnsSection, context: &mut StartContext) -> Columns {
    let directory = context.state_directory(&GROUP);
    let scratch = context.cluster.directory(&GROUP).join("scratch");
    let stale = scratch.clone();
    let host = context.setup.host.clone();
    host.blocking(move |disk| Columns::empty_scratch(disk, stale))
        .await;

    let part_bytes = section.part_bytes as usize;
    let defaults = Sizes::default();
    let sizes = Sizes {
        part_bytes,
        buffer_bytes: part_bytes / 3,
        group_rows: defaults.group_rows.min(part_bytes / 256),
        ..defaults
    };
    let store = StoreOptions {
        directory: directory.clone(),
        identity: context.setup.node.cluster_id,
        sizes,
        repairs: true,
    };
    let open = move |disk: &mut dyn Disk, repairs| {
        let options = StoreOptions {
            repairs,
            ..store.clone()
        };
        Tables::open(disk, options)
    };
    let (group, mut local) = context.add_group(&GROUP, open, Tables::due);

    let options = ColumnsOptions {
        directory,
        scratch,
        sizes,
        query_bytes: section.query_bytes as usize,
        upload_bytes: section.upload_bytes,
        command_bytes: context.setup.node.command_bytes,
    };
    let system_tables: Vec<OwnTable> = context.setup.resources.remove().unwrap_or_default();
    let columns = Columns::new(context.backend(), group, options, system_tables);

    let maintained = columns.clone();
    context.spawn("columns-cleanup", columns.clear_up());
    context.spawn("columns", async move {
        while let Some((_replica, due)) = local.start().await {
            local
                .run_until_restart(maintained.run_maintenance(due))
                .await;
        }
    });
    columns
}

fn serve(columns: Columns, context: &mut StartContext) {
    let listeners: Listeners = context.setup.resources.remove().unwrap_or_default();
    if let Some(listener) = listeners.postgres {
        let server = postgres::PostgresServer {
            columns: columns.clone(),
            acceptor: context.acceptor.clone(),
            connections: context.setup.node.http.max_connections,
        };
        context.spawn("postgres", server.serve(listener));
    }

    let clickhouse = listeners.clickhouse.map(|listener| {
        let Setup { host, node, .. } = &context.setup;
        let mut parts = Parts::default();
        parts.insert(columns.clone());
        let dispatcher = node.dispatcher(context.backend(), &[&clickhouse::SERVICE], parts);
        let handler = Arc::new(clickhouse::ClickHouseServer(dispatcher));
        let acceptor = context.acceptor.clone();
        Server::start(host, listener, acceptor, node.http, Arc::default(), handler)
    });

    context.add_part(columns.clone());
    context.services.push(Arc::new(Servers {
        columns,
        clickhouse,
    }));
}

/// The column store, and the running servers of its compatibility protocols.
struct Servers {
    columns: Columns,
    clickhouse: Option<Server>,
}

impl Lifecycle for Servers {
    fn name(&self) -> &'static str {
        GROUP.name
    }

    fn memory_bytes(&self) -> u64 {
        self.columns.budget.used() as u64
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if check.metrics().is_none() {
                return;
            }
            let read = self.columns.local_catalog();
            let catalog = check.read_disk(Box::pin(read)).await.flatten();
            if let (Some(catalog), Some(page)) = (catalog, check.metrics()) {
                let rows: u64 = user_tables(&catalog)
                    .map(|(_, table)| table.version().rows)
                    .sum();
                page.gauge(
                    "holdfast_columns_tables",
                    "Tables in the column store.",
                    user_tables(&catalog).count() as f64,
                );
                page.gauge(
                    "holdfast_columns_rows",
                    "Rows in all tables of the column store.",
                    rows as f64,
                );
            }
        })
    }

    fn drain(&self, timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let requests = async {
                if let Some(server) = &self.clickhouse {
                    server.shutdown(timeout).await;
                }
            };
            both(self.columns.drain(timeout), requests).await;
        })
    }
}
