//! The `/metrics` page.

use super::{
    Problem, State,
    admin::{ROLES, text_reply},
};
use crate::{
    maintenance::{ALARMS, Reading},
    process,
};
use holdfast_api::{
    ReplyBody,
    budget::Budgets,
    metrics::{Kind, Page},
    telemetry::SYSTEM,
};
use holdfast_host::Supervisor;
use holdfast_kv_core::Kv;
use holdfast_replica::{MemberStatus, Status};
use http::Response;
use std::sync::atomic::Ordering;

impl State {
    pub(super) async fn metrics_page(&self) -> Result<Response<ReplyBody>, Problem> {
        let mut page = Page::new();
        self.backend.metrics.write(&mut page);
        self.write_services(&mut page);
        self.write_process(&mut page).await;
        self.write_connections(&mut page);
        page.gauge(
            "holdfast_failed",
            "1 if storage has failed permanently.",
            f64::from(u8::from(self.backend.failure().is_some())),
        );
        page.counter(
            "holdfast_panics_total",
            "Panics that failed a request or stopped a service.",
            self.host.supervisor().map_or(0, Supervisor::panics) as f64,
        );
        let reading = self.maintenance.read(Some(&mut page)).await;
        write_groups(&mut page, &reading.groups);
        // A stopped replica has no metrics, but the remaining ones are still useful.
        if let Some(status) = &reading.main {
            write_replica(&mut page, status);
        }
        write_timings(&mut page, &reading);
        self.write_maintenance(&mut page, &reading);
        page.gauge(
            "holdfast_groups_damaged",
            "Groups whose data on this node is corrupt and cannot be repaired automatically.",
            self.groups.corruptions().len() as f64,
        );
        if let Ok(store) = self.store().await {
            write_store(&mut page, &store, reading.quota);
            if let Some(status) = &reading.main {
                self.etcd.write_metrics(&mut page, status, &store);
            }
        }
        Ok(text_reply(
            page.into_text(),
            "text/plain; version=0.0.4; charset=utf-8",
        ))
    }

    fn write_services(&self, page: &mut Page) {
        let areas = self.backend.scopes.iter().map(|scope| scope.area());
        let services = areas.filter(|area| !matches!(*area, "admin" | "status"));
        let services: Vec<_> = services.chain([SYSTEM]).collect();
        self.backend.metrics.telemetry().write(page, &services);

        let help = "Estimated memory of a service's state, caches and requests.";
        page.family("holdfast_service_memory_bytes", Kind::Gauge, help);
        for (service, bytes) in &self.maintenance.findings().memory_bytes {
            page.sample(&[("service", service)], *bytes as f64);
        }
        let help = "Size of a service's files and log. `tables` stands for the services that share the tables.";
        page.family("holdfast_service_disk_bytes", Kind::Gauge, help);
        for (service, bytes) in &self.maintenance.findings().disk_bytes {
            page.sample(&[("service", service)], *bytes as f64);
        }
    }

    async fn write_process(&self, page: &mut Page) {
        process::write_metrics(&self.host, page).await;
        let findings = self.maintenance.findings();
        let times = [
            (
                "process_start_time_seconds",
                "Start of the node, in seconds since the Unix epoch.",
                Some(self.maintenance.start_time),
            ),
            (
                "holdfast_last_backup_timestamp_seconds",
                "Time of this node's last backup; 0 if it knows of none.",
                findings.last_backup,
            ),
            (
                "holdfast_last_scrub_timestamp_seconds",
                "End of this node's last complete scrub; 0 before the first.",
                findings.last_scrub,
            ),
        ];
        for (name, help, time) in times {
            page.gauge(
                name,
                help,
                time.map_or(0, |time| time.as_nanos() / 1_000_000_000) as f64,
            );
        }
    }

    fn write_connections(&self, page: &mut Page) {
        let http = &self.http;
        page.gauge(
            "holdfast_http_connections",
            "Open client connections.",
            http.open.load(Ordering::Relaxed) as f64,
        );
        page.counter(
            "holdfast_http_connections_total",
            "Client connections accepted.",
            http.accepted.load(Ordering::Relaxed) as f64,
        );
        page.counter(
            "holdfast_http_connections_broken_total",
            "Client connections that ended with a protocol error.",
            http.broken.load(Ordering::Relaxed) as f64,
        );
        page.counter(
            "holdfast_tls_handshakes_failed_total",
            "Client connections closed before the TLS handshake completed.",
            http.unshaken.load(Ordering::Relaxed) as f64,
        );
        page.counter(
            "holdfast_audit_records_total",
            "Requested changes, whether executed or rejected.",
            self.backend.audit_log.records() as f64,
        );
        page.gauge(
            "holdfast_watches",
            "Open watches.",
            self.backend.listeners.open() as f64,
        );
    }

    fn write_maintenance(&self, page: &mut Page, reading: &Reading) {
        let alarms = reading.alarms();
        page.family(
            "holdfast_alarm",
            Kind::Gauge,
            "1 while an alarm is raised; see `engine status` for details.",
        );
        let built_in = ALARMS.iter().map(|(name, _)| (*name).to_owned());
        for name in built_in.chain(self.maintenance.catalog.alarms()) {
            let is_raised = alarms.iter().any(|alarm| alarm.name == name);
            page.sample(&[("name", &name)], f64::from(u8::from(is_raised)));
        }
        let memory = &Budgets::of(&self.host).memory;
        page.gauge(
            "holdfast_request_memory_bytes",
            "Memory that requests in flight have reserved from the pool.",
            memory.reserved() as f64,
        );
        page.counter(
            "holdfast_request_memory_rejections_total",
            "Requests rejected for lack of memory.",
            memory.rejections() as f64,
        );
        if let Some(free) = reading.free_bytes {
            page.gauge(
                "holdfast_disk_free_bytes",
                "Free space on the data directory's disk.",
                free as f64,
            );
        }
        page.family(
            "holdfast_certificate_expiry_seconds",
            Kind::Gauge,
            "Earliest expiry of a port's certificate and its CA certificates, in seconds since the Unix epoch.",
        );
        for (port, end) in self.maintenance.credentials.expiries() {
            page.sample(&[("port", port)], (end.as_nanos() / 1_000_000_000) as f64);
        }
        page.counter(
            "holdfast_peer_handshakes_failed_total",
            "Peer connections on which either side did not trust the other.",
            reading.failed_handshakes as f64,
        );
    }
}

fn write_store(page: &mut Page, store: &Kv, quota: u64) {
    let size = store.size();
    let (files, file_bytes) = store.file_sizes();
    let gauges = [
        (
            "holdfast_kv_revision",
            "The store's revision.",
            store.revision(),
        ),
        (
            "holdfast_kv_compact_revision",
            "The oldest readable revision.",
            store.compact_revision(),
        ),
        ("holdfast_kv_keys", "Keys in the store.", store.key_count()),
        (
            "holdfast_kv_bytes",
            "Size of the keys, as counted against the quota.",
            size.bytes,
        ),
        (
            "holdfast_kv_quota_bytes",
            "The storage quota; 0 if there is none.",
            quota,
        ),
        (
            "holdfast_kv_history_versions",
            "Retained earlier versions and tombstones.",
            size.old_versions,
        ),
        (
            "holdfast_kv_history_bytes",
            "Size of the retained history.",
            size.old_bytes,
        ),
        (
            "holdfast_kv_files",
            "Number of store files; 0 while the store is entirely in memory.",
            files,
        ),
        (
            "holdfast_kv_file_bytes",
            "Total size of the store files.",
            file_bytes,
        ),
    ];
    for (name, help, value) in gauges {
        page.gauge(name, help, value as f64);
    }
}

/// Writes the metrics common to all groups, including the first.
fn write_timings(page: &mut Page, reading: &Reading) {
    let main = reading.main.iter().map(|status| ("main", status));
    let others = reading
        .groups
        .iter()
        .map(|(name, status)| (&name[..], status));
    let groups: &[_] = &main.chain(others).collect::<Vec<_>>();
    page.family(
        "holdfast_log_sync_duration_seconds",
        Kind::Histogram,
        "Time to write and fsync a batch of a group's log.",
    );
    for (group, status) in groups {
        page.histogram("group", group, &status.timings.sync);
    }
    page.family(
        "holdfast_commit_duration_seconds",
        Kind::Histogram,
        "Time from a proposal on this node to its outcome.",
    );
    for (group, status) in groups {
        page.histogram("group", group, &status.timings.commit);
    }
    page.family(
        "holdfast_leader_changes_total",
        Kind::Counter,
        "Leader changes of a group seen by this node.",
    );
    for (group, status) in groups {
        let changes = status.counters.get("leader_changes").copied();
        page.sample(&[("group", group)], changes.unwrap_or(0) as f64);
    }
    page.family(
        "holdfast_group_member_behind",
        Kind::Gauge,
        "Entries of a group's log that a member has not yet acknowledged. Reported only by the group's leader.",
    );
    for (group, status) in groups {
        for member in &status.members {
            if let Some(behind) = status.behind(member) {
                let node = member.id.to_string();
                page.sample(&[("group", group), ("node", &node)], behind as f64);
            }
        }
    }
}

fn write_replica(page: &mut Page, status: &Status) {
    page.family(
        "holdfast_raft_role",
        Kind::Gauge,
        "1 for the node's current Raft role.",
    );
    for (role, name) in ROLES {
        page.sample(&[("role", name)], f64::from(u8::from(role == status.role)));
    }
    write_members(page, status);
    let storage = &status.storage;
    let gauges = [
        ("holdfast_raft_term", "The current Raft term.", status.term),
        (
            "holdfast_raft_leader",
            "The leader's node ID; 0 if unknown.",
            status.leader.unwrap_or(0),
        ),
        (
            "holdfast_raft_commit_index",
            "The commit index known to this node.",
            status.commit,
        ),
        (
            "holdfast_raft_applied_index",
            "The last index applied on this node.",
            status.applied,
        ),
        (
            "holdfast_raft_first_index",
            "The first index in the log.",
            status.first_index,
        ),
        (
            "holdfast_raft_last_index",
            "The last index in the log.",
            status.last_index,
        ),
        (
            "holdfast_raft_snapshot_index",
            "The index of the latest snapshot.",
            status.snapshot_index,
        ),
        (
            "holdfast_pending_requests",
            "Requests awaiting their outcome.",
            status.pending as u64,
        ),
        (
            "holdfast_sessions",
            "Tracked client sessions.",
            status.sessions as u64,
        ),
    ];
    for (name, help, value) in gauges {
        page.gauge(name, help, value as f64);
    }
    let counters = [
        (
            "holdfast_log_syncs_total",
            "Group commits.",
            storage.syncs as f64,
        ),
        (
            "holdfast_log_commands_total",
            "Store commands written by group commits.",
            storage.commands as f64,
        ),
        (
            "holdfast_log_sync_seconds_total",
            "Total duration of group commits.",
            storage.sync_time.as_secs_f64(),
        ),
    ];
    for (name, help, value) in counters {
        page.counter(name, help, value);
    }
    page.gauge(
        "holdfast_log_slowest_sync_seconds",
        "Duration of the slowest group commit.",
        storage.slowest_sync.as_secs_f64(),
    );
    page.family(
        "holdfast_replica_events_total",
        Kind::Counter,
        "Replica events, by kind.",
    );
    for (event, count) in &status.counters {
        page.sample(&[("event", event)], *count as f64);
    }
}

/// Writes the state of every group except the first.
fn write_groups(page: &mut Page, groups: &[(String, Status)]) {
    let mut write = |name, help, value: &dyn Fn(&Status) -> u64| {
        if !groups.is_empty() {
            page.family(name, Kind::Gauge, help);
        }
        for (group, status) in groups {
            page.sample(&[("group", group)], value(status) as f64);
        }
    };
    write(
        "holdfast_group_term",
        "The current term of a group.",
        &|status| status.term,
    );
    write(
        "holdfast_group_leader",
        "The node ID of a group's leader; 0 if unknown.",
        &|status| status.leader.unwrap_or(0),
    );
    write(
        "holdfast_group_commit_index",
        "The commit index of a group known to this node.",
        &|status| status.commit,
    );
    write(
        "holdfast_group_applied_index",
        "The last index of a group applied on this node.",
        &|status| status.applied,
    );
    write(
        "holdfast_group_rests",
        "1 while a group is idle and quiesced.",
        &|status| status.is_resting.into(),
    );
}

/// Writes the leader's view of the other members. Only the leader has this information.
fn write_members(page: &mut Page, status: &Status) {
    let mut write = |name, help, value: &dyn Fn(&MemberStatus) -> Option<u64>| {
        page.family(name, Kind::Gauge, help);
        for member in &status.members {
            if let Some(value) = value(member) {
                page.sample(&[("node", &member.id.to_string())], value as f64);
            }
        }
    };
    write(
        "holdfast_member_answers",
        "1 if a member responds to the leader, otherwise 0. Reported only by the leader.",
        &|member| member.is_responsive.map(u64::from),
    );
    write(
        "holdfast_member_behind",
        "Log entries that a member has not yet acknowledged. Reported only by the leader.",
        &|member| status.behind(member),
    );
}
