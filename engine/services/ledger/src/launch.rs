//! Starts the ledger's Raft group and the listener for TigerBeetle clients.

use crate::{LedgerConfig, LedgerHandle, TigerBeetleServer, api::SERVICE, jobs::run_jobs};
use holdfast_api::{
    ConfigError,
    launch::{
        GroupSpec, Launcher, Manifest, NodeSettings, ResetTime, Setup, StartContext, StateKind,
        Step, TimeReset,
    },
};
use holdfast_host::{BoxFuture, Disk, Listener, ListenerSocket, Stream, race::both};
use holdfast_ledger_books::{Books, BooksOptions};
use ipnet::IpNet;
use std::{error::Error, io, net::SocketAddr};

/// The service's routes, tables and Raft group.
pub const MANIFEST: Manifest = Manifest {
    group: Some(&GROUP),
    aliases: &["journal"],
    request_tasks: &["ledger-client"],
    admin_operations: &["ledgerClose", "ledgerClosePeriod"],
    ..Manifest::new(&SERVICE)
};

const GROUP: GroupSpec = GroupSpec {
    name: "ledger",
    title: "the ledger",
    kind: StateKind::Segments,
    files: "books",
    lazy_since: None,
    remedy: "Replace this file with an intact copy and restart the node. History files are immutable, so any backup has them. \
     Restoring the whole data directory would lose newer data. Until then, old transfers cannot be read, and resending \
     one stops the ledger",
};

/// The ledger's entry in [`GroupResets`](holdfast_api::launch::GroupResets).
pub const RESET_TIME: (&str, ResetTime) = (GROUP.name, reset_time);

fn reset_time(
    disk: &mut dyn Disk,
    reset: &TimeReset<'_>,
) -> Result<Vec<(&'static str, usize)>, Box<dyn Error>> {
    let options = BooksOptions::new(reset.temporary.to_owned(), reset.cluster_id);
    let (accounts, events) = Books::reset_time(disk, &options, reset.file, reset.time)?;
    Ok(vec![
        ("ledger accounts", accounts),
        ("ledger transfers and expiries", events),
    ])
}

/// A simulator's overrides for the ledger.
#[derive(Clone, Copy, Debug, Default)]
pub struct LedgerTestHooks {
    /// Overrides the number of records in a part of the history.
    pub part: Option<usize>,
}

/// A listener that closes connections from addresses outside `allow`, unless that is empty.
struct TigerBeetleListener {
    listener: Listener,
    allow: Vec<IpNet>,
}

impl ListenerSocket for TigerBeetleListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        Box::pin(async {
            loop {
                let (stream, from) = self.listener.accept().await?;
                let address = from.ip().to_canonical();
                if self.allow.is_empty()
                    || self.allow.iter().any(|network| network.contains(&address))
                {
                    return Ok((stream, from));
                }
                tracing::warn!(%from, "rejected a connection from an address that is not in ledger.allow");
            }
        })
    }

    fn local_addr(&self) -> SocketAddr {
        self.listener.local_addr()
    }
}

impl Launcher for LedgerConfig {
    fn validate(&self, node: &NodeSettings) -> Result<(), ConfigError> {
        self.validate_listen(node.is_insecure)
    }

    fn bind<'a>(&'a self, setup: &'a mut Setup) -> Step<'a> {
        Box::pin(async move {
            if let Some(address) = self.listen {
                let listener = setup.listen("ledger.listen", address).await?;
                setup.resources.insert(TigerBeetleListener {
                    listener,
                    allow: self.allow.clone(),
                });
            }
            Ok(())
        })
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            if self.is_on() {
                start(self, context);
                return Ok(());
            }

            let directory = context.cluster.directory(&GROUP);
            let host = &context.setup.host;
            let names = host.blocking(move |disk| disk.list(&directory)).await;
            if names.is_ok_and(|names| !names.is_empty()) {
                tracing::warn!(
                    "this node has ledger data, but the ledger is disabled: set ledger.enabled = true"
                );
            }
            Ok(())
        })
    }
}

fn start(section: &LedgerConfig, context: &mut StartContext) {
    let hooks: LedgerTestHooks = context.setup.overrides.get().unwrap_or_default();
    let directory = context.state_directory(&GROUP);
    let mut options = BooksOptions::new(directory, context.setup.node.cluster_id);
    options.part = hooks.part.unwrap_or(options.part);
    let open = move |disk: &mut dyn Disk, repairs| {
        let options = options.clone();
        Books::open(disk, BooksOptions { repairs, ..options })
    };
    let subscribe = |books: &Books| (books.next_expiry(), books.background_jobs());
    let (group, mut local) = context.add_group(&GROUP, open, subscribe);
    context.add_service(LedgerHandle::new(group.group));

    let host = context.setup.host.clone();
    let members = context.cluster.members();
    let cluster = section.cluster;
    let metrics = context.backend().metrics.clone();
    let mut listener = context.setup.resources.remove::<TigerBeetleListener>();
    context.spawn("ledger", async move {
        while let Some((books, (next_expiry, jobs))) = local.start().await {
            let server = TigerBeetleServer {
                host: host.clone(),
                books,
                next_expiry,
                members: members.clone(),
                cluster,
            };
            let jobs = run_jobs(&host, jobs);
            match &mut listener {
                Some(listener) => {
                    tracing::info!(clients = %listener.local_addr(), "the ledger is listening for TigerBeetle clients");
                    let serving = server.serve_on(listener, metrics.clone());
                    local.run_until_restart(both(serving, jobs)).await;
                }
                None => local.run_until_restart(both(server.end_reservations(), jobs)).await,
            }
        }
    });
}
