//! The page `/metrics`.

use super::{
    Problem, State,
    admin::{ROLES, text_reply},
};
use crate::upkeep::{ALARMS, Reading};
use holdfast_api::{
    ReplyBody,
    metrics::{Kind, Page},
};
use holdfast_host::Supervisor;
use holdfast_kv::Kv;
use holdfast_replica::{MemberStatus, Status};
use http::Response;
use std::sync::atomic::Ordering;

impl State {
    pub(super) async fn metrics_page(&self) -> Result<Response<ReplyBody>, Problem> {
        let mut page = Page::new();
        self.backend.metrics.write(&mut page);
        self.write_connections(&mut page);
        page.gauge(
            "holdfast_failed",
            "1 when storage has failed for good.",
            f64::from(u8::from(self.backend.failure().is_some())),
        );
        page.counter(
            "holdfast_panics_total",
            "Panics that failed a request or stopped a service.",
            self.host.supervisor().map_or(0, Supervisor::panics) as f64,
        );
        let reading = self.upkeep.read(Some(&mut page)).await;
        write_groups(&mut page, &reading.groups);
        // A replica that has stopped has no numbers; the others still tell something.
        if let Some(status) = &reading.main {
            write_replica(&mut page, status);
        }
        write_timings(&mut page, &reading);
        self.write_upkeep(&mut page, &reading);
        page.gauge(
            "holdfast_groups_damaged",
            "Groups whose data on this node are damaged in a way that it cannot mend.",
            self.groups.faults().len() as f64,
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

    fn write_connections(&self, page: &mut Page) {
        let http = &self.http;
        page.gauge(
            "holdfast_http_connections",
            "Client connections that are open.",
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
            "Client connections that ended before their TLS handshake was over.",
            http.unshaken.load(Ordering::Relaxed) as f64,
        );
        page.counter(
            "holdfast_audit_records_total",
            "Changes that were asked for, carried out or refused.",
            self.backend.audit_log.records() as f64,
        );
        page.gauge(
            "holdfast_watches",
            "Watches that are open.",
            self.backend.listeners.open() as f64,
        );
    }

    fn write_upkeep(&self, page: &mut Page, reading: &Reading) {
        let alarms = reading.alarms();
        page.family(
            "holdfast_alarm",
            Kind::Gauge,
            "1 while an alarm is raised; `engine status` says more.",
        );
        let own = ALARMS.iter().map(|(name, _)| (*name).to_owned());
        for name in own.chain(self.upkeep.catalog.alarms()) {
            let is_raised = alarms.iter().any(|alarm| alarm.name == name);
            page.sample(&[("name", &name)], f64::from(u8::from(is_raised)));
        }
        if let Some(free) = reading.free_bytes {
            page.gauge(
                "holdfast_disk_free_bytes",
                "The room on the data folder's disk.",
                free as f64,
            );
        }
        page.family(
            "holdfast_certificate_expiry_seconds",
            Kind::Gauge,
            "When the certificate of a port or the first of its authorities expires, in seconds since 1970.",
        );
        for (port, end) in self.upkeep.credentials.expiries() {
            page.sample(&[("port", port)], (end.as_nanos() / 1_000_000_000) as f64);
        }
        page.counter(
            "holdfast_peer_handshakes_failed_total",
            "Connections with peers that were not trusted, or did not trust this node.",
            reading.peers_refused as f64,
        );
    }
}

fn write_store(page: &mut Page, store: &Kv, quota: u64) {
    let (size, (files, file_bytes)) = (store.size(), store.file_sizes());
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
            "What the keys weigh, as the quota counts them.",
            size.bytes,
        ),
        (
            "holdfast_kv_quota_bytes",
            "The quota; 0 without one.",
            quota,
        ),
        (
            "holdfast_kv_history_versions",
            "Earlier versions and deletions that are kept.",
            size.old_versions,
        ),
        (
            "holdfast_kv_history_bytes",
            "What they weigh.",
            size.old_bytes,
        ),
        (
            "holdfast_kv_files",
            "The store's files; 0 while all of it is in memory.",
            files,
        ),
        ("holdfast_kv_file_bytes", "Their size.", file_bytes),
    ];
    for (name, help, value) in gauges {
        page.gauge(name, help, value as f64);
    }
}

/// Writes the metrics that every group has, the first one included.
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
        "Time to write and sync a batch of a group's log.",
    );
    for (group, status) in groups {
        page.histogram("group", group, &status.timings.sync);
    }
    page.family(
        "holdfast_commit_duration_seconds",
        Kind::Histogram,
        "Time from a proposal at this node to its outcome.",
    );
    for (group, status) in groups {
        page.histogram("group", group, &status.timings.commit);
    }
    page.family(
        "holdfast_leader_changes_total",
        Kind::Counter,
        "New leaders of a group that this node has seen.",
    );
    for (group, status) in groups {
        let changes = status.counters.get("leader_changes").copied();
        page.sample(&[("group", group)], changes.unwrap_or(0) as f64);
    }
    page.family(
        "holdfast_group_member_behind",
        Kind::Gauge,
        "Entries of a group's log that a member has yet to acknowledge. Only the group's leader has it.",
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
        "1 for what the node is in its term.",
    );
    for (role, name) in ROLES {
        page.sample(&[("role", name)], f64::from(u8::from(role == status.role)));
    }
    write_members(page, status);
    let storage = &status.storage;
    let gauges = [
        ("holdfast_raft_term", "The term.", status.term),
        (
            "holdfast_raft_leader",
            "The leader's number, 0 when unknown.",
            status.leader.unwrap_or(0),
        ),
        (
            "holdfast_raft_commit_index",
            "The commit index known here.",
            status.commit,
        ),
        (
            "holdfast_raft_applied_index",
            "The last index applied here.",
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
            "The index of the newest snapshot.",
            status.snapshot_index,
        ),
        (
            "holdfast_pending_requests",
            "Requests that wait for their outcome.",
            status.pending as u64,
        ),
        (
            "holdfast_sessions",
            "Client sessions remembered.",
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
            "Store commands that group commits carried.",
            storage.commands as f64,
        ),
        (
            "holdfast_log_sync_seconds_total",
            "Time that group commits took.",
            storage.sync_time.as_secs_f64(),
        ),
    ];
    for (name, help, value) in counters {
        page.counter(name, help, value);
    }
    page.gauge(
        "holdfast_log_slowest_sync_seconds",
        "Time that the slowest group commit took.",
        storage.slowest_sync.as_secs_f64(),
    );
    page.family(
        "holdfast_replica_events_total",
        Kind::Counter,
        "What happened to the replica, by kind.",
    );
    for (event, count) in &status.counters {
        page.sample(&[("event", event)], *count as f64);
    }
}

/// Writes how the groups beside the first stand.
fn write_groups(page: &mut Page, groups: &[(String, Status)]) {
    let mut write = |name, help, value: &dyn Fn(&Status) -> u64| {
        if !groups.is_empty() {
            page.family(name, Kind::Gauge, help);
        }
        for (group, status) in groups {
            page.sample(&[("group", group)], value(status) as f64);
        }
    };
    write("holdfast_group_term", "The term of a group.", &|status| {
        status.term
    });
    write(
        "holdfast_group_leader",
        "The number of a group's leader, 0 when unknown.",
        &|status| status.leader.unwrap_or(0),
    );
    write(
        "holdfast_group_commit_index",
        "The commit index of a group known here.",
        &|status| status.commit,
    );
    write(
        "holdfast_group_applied_index",
        "The last index of a group applied here.",
        &|status| status.applied,
    );
    write(
        "holdfast_group_rests",
        "1 while nothing is asked of a group.",
        &|status| status.is_resting.into(),
    );
}

/// Writes what a leader knows of the other members. Other nodes know nothing of them.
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
        "1 for each member that answers the leader, 0 for each that does not. Only the leader has it.",
        &|member| member.answers.map(u64::from),
    );
    write(
        "holdfast_member_behind",
        "Entries of the log that a member has yet to acknowledge. Only the leader has it.",
        &|member| status.behind(member),
    );
}
