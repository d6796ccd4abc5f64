//! Metrics of the DHT, of discovery, of the blobs, and of Gnutella.

use super::State;
use crate::metrics::{Kind, Page};
use holdfast_peers::Status;

impl State {
    /// Writes the metrics of these services, as far as they are enabled.
    pub(super) async fn write_overlay(&self, page: &mut Page) {
        if let Some(dht) = &self.dht
            && let Ok(status) = dht.status().await
        {
            write_dht(page, &status);
        }
        if let Some(discovery) = &self.discovery {
            let state = discovery.state();
            page.gauge(
                "holdfast_discovery_failed",
                "1 when the cluster's list of members could not be read or stored last time.",
                f64::from(u8::from(state.error.is_some())),
            );
            let sequence = state.known.map_or(0, |known| known.sequence());
            page.gauge(
                "holdfast_discovery_sequence",
                "The number of the newest list of members that was seen.",
                sequence as f64,
            );
        }
        if let Some(gnutella) = &self.gnutella {
            gnutella.write_metrics(page);
        }
        if let Some(node) = &self.blobs {
            let (blobs, bytes) = node.blobs().size();
            page.gauge("holdfast_blobs", "Blobs in the store.", blobs as f64);
            page.gauge(
                "holdfast_blob_bytes",
                "Bytes of the blobs in the store.",
                bytes as f64,
            );
        }
    }
}

fn write_dht(page: &mut Page, status: &Status) {
    let families = || status.nodes.iter().flat_map(|node| &node.families);
    let tables = || families().map(|family| family.table);
    page.family(
        "holdfast_dht_contacts",
        Kind::Gauge,
        "Nodes in the routing tables: good ones have answered lately, bad ones do not answer.",
    );
    let counts = [
        ("good", tables().map(|table| table.good).sum::<usize>()),
        ("questionable", tables().map(|t| t.questionable).sum()),
        ("bad", tables().map(|table| table.bad).sum()),
    ];
    for (state, count) in counts {
        page.sample(&[("state", state)], count as f64);
    }
    let gauges = [
        (
            "holdfast_dht_items",
            "Items that are stored for others.",
            families().map(|family| family.items).sum::<usize>(),
        ),
        (
            "holdfast_dht_torrents",
            "Torrents of which peers are stored.",
            families().map(|family| family.torrents).sum(),
        ),
        (
            "holdfast_dht_kept",
            "Items and announcements that this node stores again and again.",
            status.kept,
        ),
    ];
    for (name, help, value) in gauges {
        page.gauge(name, help, value as f64);
    }
    let traffic = &status.traffic;
    let counters = [
        (
            "holdfast_dht_received_datagrams_total",
            "Datagrams that came.",
            traffic.received,
        ),
        (
            "holdfast_dht_sent_datagrams_total",
            "Datagrams that were sent.",
            traffic.sent,
        ),
        (
            "holdfast_dht_lookups_total",
            "Lookups that were begun.",
            traffic.lookups,
        ),
        (
            "holdfast_dht_lookups_timed_out_total",
            "Lookups that were given up when their time was over.",
            traffic.timed_out,
        ),
    ];
    for (name, help, value) in counters {
        page.counter(name, help, value as f64);
    }
}
