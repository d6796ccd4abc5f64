//! A node's background maintenance: it compacts the store, reloads certificates, gives up leadership when its disk
//! or clock is faulty, verifies and repairs files, and raises alarms.

mod alarms;
mod clocks;
mod events;
mod history;
mod integrity;
mod leadership;
mod memory;
mod overview;
mod space;
mod split_brain;

pub(crate) use alarms::Reading;
pub(crate) use history::Period;

use crate::{
    Catalog,
    agreement::Agreement,
    config::{Config, ScrubSection},
    credentials::Credentials,
    groups::{Groups, Starter},
    supervision,
    wire::Alarm,
};
use alarms::SLOW_WRITE;
use holdfast_api::{
    budget::Budgets,
    lifecycle::{HealthCheck, Lifecycle},
    metrics::{Metrics, Page},
    telemetry::{Exporter, Telemetry},
};
use holdfast_host::{Host, Moment, Supervisor, UnixTime, race::both};
use holdfast_kv::api::Keeper;
use holdfast_kv_core::Kv;
use holdfast_planted::planted;
use holdfast_replica::{Consistency, ReplicaHandle};
use overview::{Findings, Observations};
use split_brain::SplitBrainDetector;
use std::{
    convert::Infallible,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::sync::watch;

/// The names of the node's own alarms, each with whether it is logged here. The replica logs the others when they
/// occur.
pub(crate) const ALARMS: [(&str, bool); 18] = [
    ("no-leader", false),
    ("member-down", false),
    ("member-behind", true),
    ("service-off", true),
    ("service-stopped", true),
    ("slow-disk", false),
    ("disk-space", true),
    ("disk-full", true),
    ("clock", true),
    ("config-mismatch", true),
    ("quota-near", true),
    ("quota", true),
    ("certificate", true),
    ("other-cluster", true),
    ("corrupt", true),
    ("diverged", true),
    ("lost-writes", true),
    ("backup", true),
];
/// Interval between checks of the certificate files and the alarms.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A disk counts as hung if a log write has been in flight for this long.
const HUNG_DISK_THRESHOLD: Duration = Duration::from_secs(5);
/// Interval between checks for a hung disk.
const DISK_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The parts of a node that need background maintenance. Clones share state.
#[derive(Clone)]
pub struct Maintenance {
    /// The node's host.
    pub host: Host,
    /// The replica of the first group.
    pub replica: ReplicaHandle<Kv>,
    /// The additional groups.
    pub groups: Groups,
    /// Enforces the quota and the retention of the key-value store.
    pub keeper: Keeper,
    /// The certificates and keys.
    pub credentials: Credentials,
    /// The data directory.
    pub data: PathBuf,
    /// The program's services.
    pub catalog: &'static Catalog,
    /// The settings that all members must share.
    pub agreement: Agreement,
    /// The running services, in start order.
    services: Arc<Mutex<Vec<Arc<dyn Lifecycle>>>>,
    split_brain: SplitBrainDetector,
    scrub: ScrubSection,
    can_repair_first_group: bool,
    /// The text of the alarm about scheduled backups, while it is raised.
    pub(crate) backup_alarm: watch::Sender<Option<String>>,
    pub(crate) metrics: Arc<Metrics>,
    started_at: Moment,
    pub(crate) start_time: UnixTime,
    findings: Arc<Mutex<Findings>>,
    observations: Arc<Mutex<Observations>>,
}

impl Maintenance {
    /// Creates the maintenance of a node. It does nothing before [`run`](Self::run).
    pub fn new(
        starter: &Starter,
        config: &Config,
        catalog: &'static Catalog,
        credentials: Credentials,
        agreement: Agreement,
    ) -> Maintenance {
        starter.first.set_build(catalog.build());
        Maintenance {
            host: starter.host.clone(),
            replica: starter.first.clone(),
            groups: starter.groups.clone(),
            keeper: Keeper::new(&starter.host, starter.first.clone(), config.kv),
            credentials,
            data: config.node.data.clone(),
            catalog,
            agreement,
            services: Arc::default(),
            split_brain: SplitBrainDetector::new(config),
            scrub: config.scrub.clone(),
            can_repair_first_group: crate::repair::is_possible(config),
            backup_alarm: watch::Sender::default(),
            metrics: Arc::new(Metrics::with_telemetry(telemetry(&starter.host, config))),
            started_at: starter.host.now(),
            start_time: starter.host.unix_time(),
            findings: Arc::default(),
            observations: Arc::default(),
        }
    }

    pub(crate) fn findings(&self) -> MutexGuard<'_, Findings> {
        self.findings.lock().expect("no panic under this lock")
    }

    fn observations(&self) -> MutexGuard<'_, Observations> {
        self.observations.lock().expect("no panic under this lock")
    }

    /// Registers a started service for health checks and shutdown.
    pub fn register(&self, service: Arc<dyn Lifecycle>) {
        self.services().push(service);
    }

    fn services(&self) -> MutexGuard<'_, Vec<Arc<dyn Lifecycle>>> {
        self.services.lock().expect("no panic under this lock")
    }

    /// Returns each service's [pending writes](Lifecycle::pending_writes).
    pub(crate) fn pending_writes(&self) -> Vec<(&'static str, Vec<u8>)> {
        let services = self.services().clone();
        let pending = services
            .iter()
            .filter_map(|service| Some((service.name(), service.pending_writes()?)));
        pending.collect()
    }

    /// Closes the services' own listeners and waits for their requests in flight.
    pub async fn drain(&self, timeout: Duration) {
        let services = self.services().clone();
        for service in services {
            service.drain(timeout).await;
        }
    }

    /// Stops the services in reverse start order.
    pub async fn shutdown(&self, timeout: Duration) {
        let services = std::mem::take(&mut *self.services());
        for service in services.iter().rev() {
            supervision::call(&self.host, service.name(), service.shutdown(timeout)).await;
        }
    }

    /// Runs the background work. The future never completes.
    pub async fn run(self) -> Infallible {
        let compaction = Box::pin(async {
            self.keeper.run().await;
        });
        let compaction = supervision::run_task(&self.host, "kv", "kv-compaction", compaction);
        let sample = |node, summaries| self.observe(node, &summaries);
        let budgets = Box::pin(both(self.watch_space(), self.agreement.run(sample)));
        let watches = both(both(self.watch(), self.watch_disk()), budgets);
        both(both(compaction, Box::pin(self.scrub())), watches).await;
        unreachable!("the maintenance loop never ends")
    }

    /// Gives up leadership while the disk hangs. This is a separate loop because it must never wait for that disk.
    async fn watch_disk(&self) {
        let mut hung = false;
        loop {
            self.host.sleep(DISK_POLL_INTERVAL).await;
            let writing_for = self.replica.writing_for();
            let hangs = writing_for >= HUNG_DISK_THRESHOLD;
            if hangs && !hung {
                tracing::warn!(alarm = "slow-disk", "{}", alarms::stalled(writing_for));
            }
            if hangs && !planted!("hung-leader-stays") {
                self.replica.give_way();
            }
            hung = hangs;
        }
    }

    async fn watch(&self) {
        let mut raised: Vec<Alarm> = Vec::new();
        let mut peer_keys = 0;
        loop {
            self.host.sleep(POLL_INTERVAL).await;
            if !planted!("files-read-once") {
                self.credentials.renew().await;
            }
            // The next step of a rotation would cut the connections that use the previous keys, and lose their messages.
            let previous = std::mem::replace(&mut peer_keys, self.credentials.peer_generation());
            let keeps_connections = planted!("old-key-cuts-connections");
            if peer_keys != previous && !keeps_connections {
                self.replica.reconnect();
            }
            self.split_brain.probe(&self.replica).await;
            let reading = self.read(None).await;
            self.agreement.publish(Some(self.summary(&reading).await));
            let mut now = reading.alarms();
            now.retain(|alarm| !ALARMS.contains(&(&alarm.name, false)));
            // Compare other alarms by name only, because their text contains numbers that change.
            let is_in = |all: &[Alarm], alarm: &Alarm| {
                all.iter().any(|other| {
                    other == alarm || other.name == alarm.name && alarm.name != "certificate"
                })
            };
            for alarm in now.iter().filter(|alarm| !is_in(&raised, alarm)) {
                tracing::warn!(alarm = alarm.name, "{}", alarm.detail);
            }
            for alarm in raised.iter().filter(|alarm| !is_in(&now, alarm)) {
                tracing::info!(alarm = alarm.name, "alarm cleared");
            }
            raised = now;
            self.resign_if_faulty().await;
            self.repair().await;
        }
    }

    /// Runs the health check of each service that is not stopped, and returns their alarms.
    async fn check_services(
        &self,
        disk_timeout: Option<Duration>,
        mut page: Option<&mut Page>,
    ) -> Vec<Alarm> {
        let services = self.services().clone();
        let mut alarms = Vec::new();
        for service in services {
            let mut check = HealthCheck::new(&self.host, disk_timeout, page.as_deref_mut());
            supervision::call(&self.host, service.name(), service.check(&mut check)).await;
            alarms.extend(check.into_alarms().into_iter().map(|detail| Alarm {
                name: format!("{}-stuck", service.name()),
                detail,
            }));
        }
        alarms
    }

    /// Reads the state from which alarms and metrics are computed. Services write their own metrics to `page`.
    pub(crate) async fn read(&self, page: Option<&mut Page>) -> Reading {
        let main = self.replica.status().await.ok();
        let groups = self.groups.status().await;
        let store = self.replica.read(Consistency::Stale).await;
        let size = store.map(|store| store.size());
        let data = self.data.clone();
        let writing_for = self.replica.writing_for();
        // A hung disk may block this call too, and the alarm must still be reported.
        let free_bytes = if writing_for < SLOW_WRITE {
            self.host.blocking(move |disk| disk.free_bytes(&data)).await
        } else {
            None
        };
        let budget = &Budgets::of(&self.host).disk;
        if writing_for < SLOW_WRITE {
            budget.note_free(free_bytes);
        }
        let disk_timeout = (writing_for < SLOW_WRITE).then_some(SLOW_WRITE);
        let mut services = self.integrity_alarms();
        services.extend(self.quota_alarms());
        services.extend(self.agreement.alarms());
        services.extend(self.clock_alarms());
        services.extend(self.backup_alarm.borrow().clone().map(|detail| Alarm {
            name: "backup".to_owned(),
            detail,
        }));
        services.extend(self.check_services(disk_timeout, page).await);
        let cluster = self.replica.cluster().borrow().clone();
        Reading {
            services,
            stopped: self
                .host
                .supervisor()
                .map(Supervisor::stopped)
                .unwrap_or_default(),
            now: self.host.now(),
            main,
            groups,
            disabled: self.groups.disabled(&cluster),
            size: size.unwrap_or_default(),
            quota: self.keeper.bounds().quota_bytes,
            free_bytes,
            reserve_bytes: budget.reserve_bytes(),
            writing_for,
            failed_handshakes: self.credentials.failed_handshakes(),
            credentials: self.credentials.warnings(),
            conflicting_peers: self.split_brain.conflicting_peers(),
        }
    }
}

fn telemetry(host: &Host, config: &Config) -> Telemetry {
    let section = &config.telemetry;
    let exporter = section.otlp_endpoint.as_deref().map(|endpoint| {
        let request = Exporter::request(endpoint).expect("the configuration was validated");
        Exporter::new(
            host,
            request,
            section.sample_percent,
            &config.cluster.name,
            config.node.id,
        )
    });
    Telemetry::new(
        Some(section.slow_request).filter(|limit| !limit.is_zero()),
        exporter,
    )
}
