//! Compares the settings that must be equal on all members, and keeps a member that has lost its `[auth]` closed.
//!
//! Each node polls the others for a [`Report`]. A node without `[auth]` still requires API keys if it has required them
//! before, or if it joined a cluster that does. That ends when no member has `[auth]` any more. A node that never had it
//! stays open, so authentication can be enabled node by node.

use crate::{config::Config, replica::VERSION_TIMEOUT, summary::Summary, wire::Alarm};
use futures_util::future::join_all;
use holdfast_api::budget::Budgets;
use holdfast_host::{Disk, OpenMode, write_durably};
use holdfast_kv_core::Kv;
use holdfast_planted::planted;
use holdfast_replica::{MemberStatus, ReplicaHandle, query_report};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

/// The empty file in the data directory that records that this node requires API keys.
const MARKER: &str = "auth-required";
/// The setting that [`Settings`] must have, with the value `keys` or `none`.
pub const AUTH_MODE: &str = "auth.mode";
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The interval on a node that is closed, so that it opens soon after the last member has dropped `[auth]`.
const CLOSED_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The values of the settings that must be equal on all members, by configuration key.
pub type Settings = BTreeMap<String, String>;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Report {
    cluster: u64,
    settings: Settings,
    is_disk_full: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    summary: Option<Summary>,
}

impl Report {
    fn has_auth(&self) -> bool {
        self.settings
            .get(AUTH_MODE)
            .is_some_and(|mode| mode != "none")
    }
}

/// One node's view of the members' settings. Clones share it.
#[derive(Clone)]
pub struct Agreement(Arc<Shared>);

struct Shared {
    replica: ReplicaHandle<Kv>,
    node: u64,
    configured_peers: BTreeMap<u64, String>,
    data: PathBuf,
    local: Mutex<Report>,
    /// The result of the last poll of each other member.
    reports: Mutex<BTreeMap<u64, Option<Report>>>,
    requires_keys: Arc<AtomicBool>,
    /// Whether this node started without data, and no member has responded yet.
    is_new: AtomicBool,
}

impl Agreement {
    /// Decides whether the node requires API keys. Call it before serving clients.
    ///
    /// # Errors
    /// Fails if the data directory cannot be read or written.
    pub async fn start(
        replica: &ReplicaHandle<Kv>,
        config: &Config,
        settings: Settings,
        is_new: bool,
    ) -> io::Result<Agreement> {
        let local = Report {
            cluster: config.cluster.identity(),
            settings,
            is_disk_full: false,
            summary: None,
        };
        let data = config.node.data.clone();
        let has_auth = local.has_auth();
        let was_required = replica.host().blocking(move |disk| has_marker(disk, &data));
        let was_required = was_required.await?;
        let agreement = Agreement(Arc::new(Shared {
            replica: replica.clone(),
            node: config.node.id,
            configured_peers: config.members(),
            data: config.node.data.clone(),
            local: Mutex::new(local),
            reports: Mutex::default(),
            requires_keys: Arc::new(was_required.into()),
            is_new: is_new.into(),
        }));

        agreement.publish(None);
        if has_auth {
            agreement.require_keys(true).await?;
        } else if was_required || is_new {
            agreement.poll().await?;
        }
        Ok(agreement)
    }

    /// Returns the flag that is set while clients need API keys.
    pub fn requires_keys(&self) -> Arc<AtomicBool> {
        self.0.requires_keys.clone()
    }

    /// Replaces the values of settings that were reloaded.
    pub fn update(&self, settings: Settings) {
        lock(&self.0.local).settings.extend(settings);
    }

    /// Makes this node's current report available to the other members.
    pub(crate) fn publish(&self, summary: Option<Summary>) {
        let replica = &self.0.replica;
        let mut local = lock(&self.0.local);
        local.summary = summary;
        local.is_disk_full = Budgets::of(replica.host()).disk.is_full();
        replica.set_report(serde_json::to_vec(&*local).expect("a report encodes"));
    }

    /// Whether this node requires keys although it has no `[auth]` section.
    fn lacks_auth(&self) -> bool {
        self.0.requires_keys.load(Relaxed) && !lock(&self.0.local).has_auth()
    }

    /// Polls the members, and passes their summaries and this node's to `sample` at the regular interval.
    pub(crate) async fn run(&self, sample: impl Fn(u64, BTreeMap<u64, Summary>)) {
        loop {
            let interval = if self.lacks_auth() {
                CLOSED_POLL_INTERVAL
            } else {
                POLL_INTERVAL
            };
            self.0.replica.host().sleep(interval).await;
            if let Err(error) = self.poll().await {
                tracing::warn!(%error, file = MARKER, "cannot update the data directory");
            }
            if interval == POLL_INTERVAL {
                sample(self.0.node, self.summaries());
            }
        }
    }

    fn summaries(&self) -> BTreeMap<u64, Summary> {
        let local = lock(&self.0.local)
            .summary
            .clone()
            .map(|summary| (self.0.node, summary));
        let reports = lock(&self.0.reports);
        let others = reports
            .iter()
            .filter_map(|(peer, report)| Some((*peer, report.as_ref()?.summary.clone()?)));
        others.chain(local).collect()
    }

    /// Returns the other members that respond now, each with its summary if it has one.
    pub(crate) async fn query_summaries(&self) -> BTreeMap<u64, Option<Summary>> {
        let (peers, _) = self.peers().await;
        let reports = join_all(
            peers
                .iter()
                .map(|(peer, address)| self.query(*peer, address)),
        )
        .await;
        let reports = peers.into_keys().zip(reports);
        reports
            .filter_map(|(peer, report)| Some((peer, report?.summary)))
            .collect()
    }

    /// Returns the other members' addresses, and whether the list reflects all membership changes that this node has
    /// committed. A node that has not received the log yet knows only the configured members.
    async fn peers(&self) -> (BTreeMap<u64, String>, bool) {
        let configured = &self.0.configured_peers;
        let (mut peers, is_current) = match self.0.replica.status().await {
            Ok(status) if status.last_index > 0 => {
                let address = |member: &MemberStatus| {
                    configured
                        .get(&member.id)
                        .unwrap_or(&member.address)
                        .clone()
                };
                let members = status
                    .members
                    .iter()
                    .map(|member| (member.id, address(member)));
                (members.collect(), status.applied >= status.commit)
            }
            status => (configured.clone(), status.is_ok()),
        };
        peers.remove(&self.0.node);
        (peers, is_current)
    }

    async fn query(&self, peer: u64, address: &str) -> Option<Report> {
        let host = self.0.replica.host();
        let queried = host.timeout(
            VERSION_TIMEOUT,
            query_report(host, self.0.node, peer, address),
        );
        let report: Report = serde_json::from_slice(&queried.await.ok()?.ok()?).ok()?;
        (report.cluster == lock(&self.0.local).cluster).then_some(report)
    }

    async fn poll(&self) -> io::Result<()> {
        let (peers, is_current) = self.peers().await;
        let reports = join_all(
            peers
                .iter()
                .map(|(peer, address)| self.query(*peer, address)),
        )
        .await;
        let has_response = reports.iter().any(Option::is_some);
        let is_complete = is_current && reports.iter().all(Option::is_some);
        let peer_has_auth = reports.iter().flatten().any(Report::has_auth);

        *lock(&self.0.reports) = peers.into_keys().zip(reports).collect();
        let disk = &Budgets::of(self.0.replica.host()).disk;
        disk.note_full_member(self.indispensable_full_member());

        let was_new = self
            .0
            .is_new
            .fetch_and(!has_response && !is_complete, Relaxed);
        if lock(&self.0.local).has_auth() {
            Ok(())
        } else if peer_has_auth && was_new {
            self.require_keys(true).await
        } else if is_complete && !peer_has_auth {
            self.require_keys(false).await
        } else {
            Ok(())
        }
    }

    /// Returns the members that responded to the last poll, each with whether its disk was full.
    pub(crate) fn full_disks(&self) -> BTreeMap<u64, bool> {
        let reports = lock(&self.0.reports);
        let reports = reports.iter();
        reports
            .filter_map(|(peer, report)| Some((*peer, report.as_ref()?.is_disk_full)))
            .collect()
    }

    /// Returns another member whose disk is full, unless the voters that have space form a majority.
    fn indispensable_full_member(&self) -> Option<u64> {
        let replica = &self.0.replica;
        let full_disks = self.full_disks();
        let cluster = replica.cluster().borrow().clone();
        // If this node's own disk is full, it rejects writes anyway.
        let has_space = |node: &&u64| **node == self.0.node || full_disks.get(node) == Some(&false);
        let has_majority =
            2 * cluster.members.keys().filter(has_space).count() > cluster.members.len();
        if has_majority && !planted!("one-full-disk-stops-all") {
            return None;
        }

        let mut members = full_disks.into_iter();
        members.find_map(|(node, is_full)| is_full.then_some(node))
    }

    async fn require_keys(&self, is_required: bool) -> io::Result<()> {
        if self.0.requires_keys.swap(is_required, Relaxed) == is_required {
            return Ok(());
        }
        let data = self.0.data.clone();
        let record = move |disk: &mut dyn Disk| {
            if is_required {
                return write_durably(disk, &data, MARKER, b"");
            }
            disk.remove(&data.join(MARKER))?;
            disk.sync_dir(&data)
        };
        self.0.replica.host().blocking(record).await
    }

    pub(crate) fn alarms(&self) -> Vec<Alarm> {
        let local = lock(&self.0.local).clone();
        let mut details = Vec::new();
        if self.lacks_auth() {
            details.push(
                "this node has no [auth] section, but its cluster requires API keys, so it accepts only keys that are \
                 stored in the cluster. Add the section, or remove it from all members"
                    .to_owned(),
            );
        }
        for (peer, report) in lock(&self.0.reports).iter() {
            let differences = report
                .iter()
                .flat_map(|report| differences(&local.settings, &report.settings));
            let differences = Vec::from_iter(differences).join(", ");
            if !differences.is_empty() {
                details.push(format!("node {peer} has different settings: {differences}. They must be the same on all members"));
            }
        }
        let alarm = |detail| Alarm {
            name: "config-mismatch".to_owned(),
            detail,
        };
        details.into_iter().map(alarm).collect()
    }
}

/// Describes the settings that differ. Another release may have more or fewer settings.
fn differences<'a>(local: &'a Settings, other: &'a Settings) -> impl Iterator<Item = String> {
    local.iter().filter_map(|(key, value)| {
        let theirs = other.get(key).filter(|theirs| *theirs != value)?;
        Some(format!("{key} is {theirs} there and {value} here"))
    })
}

fn has_marker(disk: &mut dyn Disk, data: &Path) -> io::Result<bool> {
    match disk.open(&data.join(MARKER), OpenMode::Read) {
        Ok(file) => disk.close(file),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
    }
    Ok(true)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic under this lock")
}
