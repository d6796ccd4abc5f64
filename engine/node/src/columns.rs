//! Starts the Raft group of the tables, and the ports for the clients of other systems.

mod own;

use crate::{api::Api, config::NodeConfig, error::NodeError};
use holdfast_api::{Acceptor, LateGroup, Parts, Planted, Server, lifecycle::Lifecycle};
use holdfast_cluster::{
    api::dispatcher,
    disk_group::DiskStart,
    founding::Founding,
    groups::{Starter, Want},
};
use holdfast_columns::{
    Columns, ColumnsOptions, Tables, clickhouse,
    columnar::{Sizes, StoreOptions},
    postgres,
};
use holdfast_host::{BoxFuture, Disk, Host, Listener, TaskHandle, race::both};
use std::{sync::Arc, time::Duration};

const GROUP: &str = "columns";
/// The data version that brought the column store.
const SINCE: u32 = 7;
/// Advice for a cluster of one that has a damaged file.
const REMEDY: &str = "Put a good copy of this file in its place, and start the node again. Without one, drop the table whose queries \
                      name the file, and import it again";

/// The listeners for the clients of PostgreSQL and ClickHouse.
pub(crate) struct Doors {
    postgres: Option<Listener>,
    clickhouse: Option<Listener>,
    acceptor: Option<Arc<dyn Acceptor>>,
}

impl Doors {
    /// Takes the addresses, before the node joins its cluster.
    pub async fn open(
        host: &Host,
        config: &NodeConfig,
        acceptor: Option<Arc<dyn Acceptor>>,
    ) -> Result<Doors, NodeError> {
        let mut doors = Doors {
            postgres: None,
            clickhouse: None,
            acceptor,
        };
        for (key, address) in config.columns.addresses() {
            let listener = host
                .network
                .listen(address)
                .await
                .map_err(|error| NodeError::Door {
                    key,
                    address,
                    error,
                })?;
            tracing::info!(address = %listener.local_addr(), key, "the column store listens");
            *if key.contains("postgres") {
                &mut doors.postgres
            } else {
                &mut doors.clickhouse
            } = Some(listener);
        }
        Ok(doors)
    }
}

/// Adds the column store to the operations of a node. Returns the tasks that run it.
pub(crate) async fn start(
    api: Api,
    config: &NodeConfig,
    starter: &Starter,
    doors: Doors,
    planted: &Planted,
) -> (Api, Vec<TaskHandle>) {
    let (section, host) = (&config.columns, &starter.host);
    if !section.enabled {
        return (api, Vec::new());
    }
    starter.groups.want(GROUP, Want::OnceFounded);
    let (directory, scratch) = (
        starter.folder.join(GROUP).join("tables"),
        starter.folder.join(GROUP).join("scratch"),
    );
    let (part_bytes, usual, left) = (
        section.part_bytes as usize,
        Sizes::default(),
        scratch.clone(),
    );
    host.blocking(move |disk| Columns::empty_scratch(disk, left))
        .await;
    let sizes = Sizes {
        part_bytes,
        buffer_bytes: part_bytes / 3,
        group_rows: usual.group_rows.min(part_bytes / 256),
        ..usual
    };
    let store = StoreOptions {
        directory: directory.clone(),
        identity: config.cluster.identity(),
        sizes,
        mends: true,
        mutant: planted.get(),
    };
    let open = move |disk: &mut dyn Disk, mends| {
        Tables::open(
            disk,
            StoreOptions {
                mends,
                ..store.clone()
            },
        )
    };
    let (start, group) = DiskStart::new(
        [GROUP, "the column store", REMEDY],
        directory.clone(),
        Arc::new(open),
    );
    let founding = Founding {
        starter: starter.clone(),
        name: GROUP,
        since: SINCE,
    };
    let (query_bytes, command_bytes) = (
        section.query_bytes as usize,
        config.limits.command_bytes as usize,
    );
    let options = ColumnsOptions {
        directory,
        scratch,
        sizes,
        query_bytes,
        upload_bytes: section.upload_bytes,
        command_bytes,
        mutant: planted.get(),
    };
    let columns = Columns::new(
        api.backend(),
        LateGroup {
            group,
            founder: Arc::new(founding.clone()),
        },
        options,
        own::tables(&api),
    );
    let kept = columns.clone();
    let mut tasks = vec![
        host.spawn("columns-chores", columns.clear_up()),
        host.spawn("columns", async move {
            if founding.is_founded_later().await
                && let Some((_replica, due)) = start.run(founding.starter, Tables::due).await
            {
                kept.keep_up(due).await;
            }
        }),
    ];
    if let Some(listener) = doors.postgres {
        let door = postgres::Door {
            columns: columns.clone(),
            acceptor: doors.acceptor.clone(),
            connections: config.limits.connections,
        };
        tasks.push(host.spawn("postgres", door.serve(listener)));
    }
    let mut clickhouse = None;
    if let Some(listener) = doors.clickhouse {
        let mut parts = Parts::default();
        parts.insert(columns.clone());
        let door = Arc::new(clickhouse::Door(dispatcher(
            &config.base(),
            api.backend(),
            &[&clickhouse::SERVICE],
            parts,
        )));
        let server = Server::start(
            host,
            listener,
            doors.acceptor,
            config.base().http_limits(),
            Arc::default(),
            door,
        );
        clickhouse = Some(server);
    }
    api.register(Arc::new(Listeners {
        columns: columns.clone(),
        clickhouse,
    }));
    (api.with_part(columns), tasks)
}

/// The running listeners for other systems' clients.
struct Listeners {
    columns: Columns,
    clickhouse: Option<Server>,
}

impl Lifecycle for Listeners {
    fn name(&self) -> &'static str {
        GROUP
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
