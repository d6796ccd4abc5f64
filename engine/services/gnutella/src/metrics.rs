//! The metrics of the service.

use crate::{DownloadState, Gnutella, Role};
use holdfast_api::metrics::{Kind, Page};
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
pub(crate) struct Counters {
    pub received_bytes: AtomicU64,
    pub sent_bytes: AtomicU64,
    pub uploaded_bytes: AtomicU64,
    pub downloaded_bytes: AtomicU64,
    pub uploads_rejected: AtomicU64,
    pub callers_rejected: AtomicU64,
    pub wrong_hashes: AtomicU64,
}

impl Counters {
    fn write(&self, page: &mut Page) {
        for (name, help, counter) in [
            (
                "holdfast_gnutella_received_bytes_total",
                "Bytes received on peer connections.",
                &self.received_bytes,
            ),
            (
                "holdfast_gnutella_sent_bytes_total",
                "Bytes sent on peer connections.",
                &self.sent_bytes,
            ),
            (
                "holdfast_gnutella_uploaded_bytes_total",
                "File bytes uploaded.",
                &self.uploaded_bytes,
            ),
            (
                "holdfast_gnutella_downloaded_bytes_total",
                "File bytes downloaded.",
                &self.downloaded_bytes,
            ),
            (
                "holdfast_gnutella_uploads_refused_total",
                "Upload requests rejected because no slot was free.",
                &self.uploads_rejected,
            ),
            (
                "holdfast_gnutella_callers_refused_total",
                "Incoming connections dropped for sending nothing, using another protocol, or exceeding the limit.",
                &self.callers_rejected,
            ),
            (
                "holdfast_gnutella_wrong_hashes_total",
                "Completed downloads that failed hash verification.",
                &self.wrong_hashes,
            ),
        ] {
            page.counter(name, help, counter.load(Ordering::Relaxed) as f64);
        }
    }
}

pub(crate) fn add(counter: &AtomicU64, amount: u64) {
    counter.fetch_add(amount, Ordering::Relaxed);
}

impl Gnutella {
    /// Writes the metrics for Prometheus.
    pub fn write_metrics(&self, page: &mut Page) {
        let shared = self.shared();
        let links = self.peers().links;
        let catalog = shared.shares.catalog();
        let counters = &shared.counters;
        page.family(
            "holdfast_gnutella_links",
            Kind::Gauge,
            "Open peer connections, by the role of the peer.",
        );
        for (name, role) in [("ultrapeer", Role::Ultrapeer), ("leaf", Role::Leaf)] {
            page.sample(
                &[("role", name)],
                links.iter().filter(|link| link.role == role).count() as f64,
            );
        }
        page.gauge(
            "holdfast_gnutella_shared_files",
            "Number of shared files.",
            catalog.items.len() as f64,
        );
        page.gauge(
            "holdfast_gnutella_shared_bytes",
            "Total size of the shared files, in bytes.",
            catalog.bytes as f64,
        );
        page.gauge(
            "holdfast_gnutella_uploads",
            "Upload slots in use.",
            shared.slots.in_use() as f64,
        );
        page.family(
            "holdfast_gnutella_downloads",
            Kind::Gauge,
            "Downloads, by state.",
        );
        for (name, state) in DownloadState::NAMED {
            page.sample(&[("state", name)], shared.downloads.count(state) as f64);
        }
        counters.write(page);
        shared.overlay.write_metrics(page);
    }
}
