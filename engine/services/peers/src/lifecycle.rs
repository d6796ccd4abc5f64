//! Metrics and shutdown of the DHT.

use crate::{DhtHandle, Status};
use holdfast_api::{
    lifecycle::{HealthCheck, Lifecycle},
    metrics::{Kind, Page},
};
use holdfast_host::BoxFuture;
use std::time::Duration;

impl Lifecycle for DhtHandle {
    fn name(&self) -> &'static str {
        "dht"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Some(page) = check.metrics()
                && let Ok(status) = self.status().await
            {
                write_dht(page, &status);
            }
        })
    }

    fn shutdown(&self, _timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(DhtHandle::shutdown(self))
    }
}

fn write_dht(page: &mut Page, status: &Status) {
    let families = || status.nodes.iter().flat_map(|node| &node.families);
    let tables = || families().map(|family| family.table);
    page.family(
        "holdfast_dht_contacts",
        Kind::Gauge,
        "Nodes in the routing tables: good nodes responded recently, bad nodes fail to respond.",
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
            "Items stored for other nodes.",
            families().map(|family| family.items).sum::<usize>(),
        ),
        (
            "holdfast_dht_torrents",
            "Torrents with stored peers.",
            families().map(|family| family.torrents).sum(),
        ),
        (
            "holdfast_dht_kept",
            "Items and announcements that this node republishes.",
            status.republished,
        ),
    ];
    for (name, help, value) in gauges {
        page.gauge(name, help, value as f64);
    }
    let traffic = &status.traffic;
    let counters = [
        (
            "holdfast_dht_received_datagrams_total",
            "Datagrams received.",
            traffic.received,
        ),
        (
            "holdfast_dht_sent_datagrams_total",
            "Datagrams sent.",
            traffic.sent,
        ),
        (
            "holdfast_dht_lookups_total",
            "Lookups started.",
            traffic.lookups,
        ),
        (
            "holdfast_dht_lookups_timed_out_total",
            "Lookups that timed out.",
            traffic.timed_out,
        ),
    ];
    for (name, help, value) in counters {
        page.counter(name, help, value as f64);
    }
}
