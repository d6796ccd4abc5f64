//! The background work of a node: it keeps the store within its bounds, renews certificates, gives way when its disk hangs, and raises
//! alarms.

mod alarms;
mod rivals;

pub(crate) use alarms::Reading;

use alarms::SLOW_WRITE;
use rivals::Rivals;

use crate::{
    Mutant,
    config::NodeConfig,
    credentials::Credentials,
    groups::{Groups, Starter},
    supervision,
    wire::Alarm,
};
use holdfast_crawl::CrawlHandle;
use holdfast_host::{Host, Supervisor, race::both};
use holdfast_kv::{Kv, api::Keeper};
use holdfast_replica::{Consistency, ReplicaHandle};
use holdfast_tables::TablesHandle;
use std::{
    convert::Infallible,
    path::PathBuf,
    sync::{Arc, OnceLock},
    time::Duration,
};

/// The names of all alarms, each with whether it is logged here. The replica logs the others when they happen.
pub(crate) const ALARMS: [(&str, bool); 17] = [
    ("no-leader", false),
    ("member-down", false),
    ("member-behind", true),
    ("service-off", true),
    ("service-stopped", true),
    ("slow-disk", false),
    ("disk-space", true),
    ("quota-near", true),
    ("quota", true),
    ("certificate", true),
    ("other-cluster", true),
    ("crawl-stuck", true),
    ("invoices-stuck", true),
    ("payouts-stuck", true),
    ("experiments-stuck", true),
    ("models-stuck", true),
    ("gnutella-stuck", true),
];
/// The time between two looks at the certificates' files and at the alarms.
const LOOK: Duration = Duration::from_secs(2);
/// A disk hangs if one write to a log has been under way for so long.
const HUNG: Duration = Duration::from_secs(5);
/// The time between two looks at whether it does.
const LOOK_AT_DISK: Duration = Duration::from_secs(1);

/// The parts of a node that need looking after. Clones are the same.
#[derive(Clone)]
pub(crate) struct Upkeep {
    pub host: Host,
    pub replica: ReplicaHandle<Kv>,
    pub groups: Groups,
    pub keeper: Keeper,
    pub credentials: Credentials,
    /// The data folder.
    pub data: PathBuf,
    pub mutant: Option<Mutant>,
    /// Set once the node has a crawler.
    pub crawl: Arc<OnceLock<CrawlHandle>>,
    /// Set once the node works on invoices.
    pub invoices: Arc<OnceLock<TablesHandle>>,
    /// The same for payouts, with the failures of their worker.
    pub payouts: Arc<OnceLock<(TablesHandle, holdfast_payouts::Troubles)>>,
    /// The experiments, which know their own failures.
    pub experiments: Arc<OnceLock<holdfast_experiments::Lab>>,
    /// Set once the node serves models.
    pub models: Arc<OnceLock<Arc<holdfast_models::Server>>>,
    /// Set once the node runs Gnutella.
    pub gnutella: Arc<OnceLock<holdfast_gnutella_service::Gnutella>>,
    rivals: Rivals,
}

impl Upkeep {
    pub fn new(
        starter: &Starter,
        config: &NodeConfig,
        credentials: Credentials,
        mutant: Option<Mutant>,
    ) -> Upkeep {
        Upkeep {
            host: starter.host.clone(),
            replica: starter.first.clone(),
            groups: starter.groups.clone(),
            keeper: Keeper::new(&starter.host, starter.first.clone(), config.kv),
            credentials,
            data: config.node.data.clone(),
            mutant,
            crawl: Arc::default(),
            invoices: Arc::default(),
            payouts: Arc::default(),
            experiments: Arc::default(),
            models: Arc::default(),
            gnutella: Arc::default(),
            rivals: Rivals::new(config),
        }
    }

    pub async fn run(self) -> Infallible {
        let compaction = Box::pin(async {
            self.keeper.run().await;
        });
        let compaction = supervision::run_task(&self.host, "kv", "kv-compaction", compaction);
        both(compaction, both(self.watch(), self.watch_disk())).await;
        unreachable!("the watch has no end")
    }

    /// Has other members lead while the disk hangs. It is a loop of its own, since it must never wait for that disk.
    async fn watch_disk(&self) {
        let mut hung = false;
        loop {
            self.host.sleep(LOOK_AT_DISK).await;
            let writing_for = self.replica.writing_for();
            let hangs = writing_for >= HUNG;
            if hangs && !hung {
                tracing::warn!(alarm = "slow-disk", "{}", alarms::stalled(writing_for));
            }
            if hangs && !Mutant::HungLeaderStays.is_in(self.mutant) {
                self.replica.give_way();
            }
            hung = hangs;
        }
    }

    async fn watch(&self) {
        let mut raised: Vec<Alarm> = Vec::new();
        loop {
            self.host.sleep(LOOK).await;
            if !Mutant::FilesReadOnce.is_in(self.mutant) {
                self.credentials.renew().await;
            }
            self.rivals.look(&self.replica).await;
            let mut now = self.read().await.alarms();
            now.retain(|alarm| ALARMS.contains(&(&alarm.name, true)));
            // The words of the other alarms change with their numbers.
            let is_in = |all: &[Alarm], one: &Alarm| {
                all.iter().any(|other| {
                    other == one || other.name == one.name && one.name != "certificate"
                })
            };
            for alarm in now.iter().filter(|alarm| !is_in(&raised, alarm)) {
                tracing::warn!(alarm = alarm.name, "{}", alarm.detail);
            }
            for alarm in raised.iter().filter(|alarm| !is_in(&now, alarm)) {
                tracing::info!(alarm = alarm.name, "an alarm is over");
            }
            raised = now;
        }
    }

    /// Reads a part of a service's state. A stopped service has the default.
    async fn call<T: Default>(&self, service: &str, read: impl Future<Output = T> + Send) -> T {
        let read = supervision::call(&self.host, service, Box::pin(read));
        read.await.unwrap_or_default()
    }

    /// Reads the state from which alarms and metrics are computed.
    pub async fn read(&self) -> Reading {
        let main = self.replica.status().await.ok();
        let groups = self.groups.status().await;
        let store = self.replica.read(Consistency::Stale).await;
        let (size, data) = (store.map(|store| store.size()), self.data.clone());
        let writing_for = self.replica.writing_for();
        // A disk that hangs may not answer this either, and the alarm must be told.
        let free_bytes = match writing_for < SLOW_WRITE {
            true => self.host.blocking(move |disk| disk.free_bytes(&data)).await,
            false => None,
        };
        let crawls = match self.crawl.get() {
            Some(crawl) => self.call("crawl", crawl.recent_jobs()).await,
            None => Vec::new(),
        };
        let mut invoices = None;
        if let Some(tables) = self.invoices.get().filter(|_| writing_for < SLOW_WRITE) {
            let read = self.call("invoices", holdfast_invoices::backlog(&self.host, tables));
            invoices = self.host.timeout(SLOW_WRITE, read).await.ok().flatten();
        }
        let mut payouts = None;
        if let Some((tables, own)) = self.payouts.get().filter(|_| writing_for < SLOW_WRITE) {
            let read = self.call(
                "payouts",
                holdfast_payouts::backlog(&self.host, tables, own),
            );
            payouts = self.host.timeout(SLOW_WRITE, read).await.ok().flatten();
        }
        let experiments = async { self.experiments.get().map(|lab| lab.troubles()) };
        let models = async { self.models.get().map(|server| server.troubles()) };
        let gnutella = async { self.gnutella.get().map(|service| service.troubles()) };
        let cluster = self.replica.cluster().borrow().clone();
        Reading {
            crawls,
            invoices: invoices.unwrap_or_default(),
            payouts: payouts.unwrap_or_default(),
            experiments: self
                .call("experiments", experiments)
                .await
                .unwrap_or_default(),
            models: self.call("models", models).await.unwrap_or_default(),
            gnutella: self.call("gnutella", gnutella).await.unwrap_or_default(),
            stopped: self
                .host
                .supervisor()
                .map(Supervisor::stopped)
                .unwrap_or_default(),
            now: self.host.now(),
            main,
            groups,
            switched_off: self.groups.switched_off(&cluster),
            size: size.unwrap_or_default(),
            quota: self.keeper.bounds().quota_bytes,
            free_bytes,
            writing_for,
            peers_refused: self.credentials.peers_refused(),
            credentials: self.credentials.warnings(),
            rivals: self.rivals.found(),
        }
    }
}
