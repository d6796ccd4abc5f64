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
    pub uploads_refused: AtomicU64,
    pub callers_refused: AtomicU64,
    pub wrong_hashes: AtomicU64,
}

impl Counters {
    fn write(&self, page: &mut Page) {
        for (name, help, counter) in [
            (
                "holdfast_gnutella_received_bytes_total",
                "Bytes received on links.",
                &self.received_bytes,
            ),
            (
                "holdfast_gnutella_sent_bytes_total",
                "Bytes sent on links.",
                &self.sent_bytes,
            ),
            (
                "holdfast_gnutella_uploaded_bytes_total",
                "Bytes of files sent.",
                &self.uploaded_bytes,
            ),
            (
                "holdfast_gnutella_downloaded_bytes_total",
                "Bytes of files received.",
                &self.downloaded_bytes,
            ),
            (
                "holdfast_gnutella_uploads_refused_total",
                "Requests that found no upload slot.",
                &self.uploads_refused,
            ),
            (
                "holdfast_gnutella_callers_refused_total",
                "Connections that were silent, spoke another protocol, or were too many.",
                &self.callers_refused,
            ),
            (
                "holdfast_gnutella_wrong_hashes_total",
                "Complete downloads that did not match their hash.",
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
        let (links, catalog, counters) = (
            self.peers().links,
            shared.shares.catalog(),
            &shared.counters,
        );
        page.family(
            "holdfast_gnutella_links",
            Kind::Gauge,
            "Open links, by the role of the other node.",
        );
        for (name, role) in [("ultrapeer", Role::Ultrapeer), ("leaf", Role::Leaf)] {
            page.sample(
                &[("role", name)],
                links.iter().filter(|link| link.role == role).count() as f64,
            );
        }
        page.gauge(
            "holdfast_gnutella_shared_files",
            "Files that the node offers.",
            catalog.items.len() as f64,
        );
        page.gauge(
            "holdfast_gnutella_shared_bytes",
            "Bytes of the files that the node offers.",
            catalog.bytes as f64,
        );
        page.gauge(
            "holdfast_gnutella_uploads",
            "Upload slots in use.",
            shared.slots.taken() as f64,
        );
        page.family(
            "holdfast_gnutella_downloads",
            Kind::Gauge,
            "Downloads, by their state.",
        );
        for (name, state) in DownloadState::NAMED {
            page.sample(&[("state", name)], shared.downloads.count(state) as f64);
        }
        counters.write(page);
        shared.overlay.write_metrics(page);
    }
}
