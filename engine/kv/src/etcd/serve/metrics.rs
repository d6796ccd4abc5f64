//! Counts and audits calls, and exports the metrics that etcd's dashboards and alerts use.

use super::{Caller, Etcd, Reply, Requests, locked_after_panic, maintenance::weight};
use crate::etcd::{VERSION, users::Principal};
use holdfast_api::{
    admin_trail::Outcome,
    audit::{Audit, Record},
    auth::Actor,
    metrics::{Kind, Page},
};
use holdfast_etcd::{Code, Error, Flow, Method};
use holdfast_host::Moment;
use holdfast_kv_core::Kv;
use holdfast_replica::Status;
use std::{
    future::ready,
    net::SocketAddr,
    sync::atomic::{AtomicU64, Ordering},
};

/// The number of gRPC status codes.
const CODES: usize = 17;

pub(super) struct Calls {
    /// Completed calls, by method and status code.
    ended: Vec<[AtomicU64; CODES]>,
    started: Vec<AtomicU64>,
    failed_proposals: AtomicU64,
    /// The bytes of gRPC bodies.
    pub received_bytes: AtomicU64,
    pub sent_bytes: AtomicU64,
}

impl Default for Calls {
    fn default() -> Calls {
        Calls {
            ended: Method::ALL.iter().map(|_| Default::default()).collect(),
            started: Method::ALL.iter().map(|_| AtomicU64::new(0)).collect(),
            failed_proposals: AtomicU64::new(0),
            received_bytes: AtomicU64::new(0),
            sent_bytes: AtomicU64::new(0),
        }
    }
}

impl Calls {
    pub fn count_failed_proposal(&self) {
        self.failed_proposals.fetch_add(1, Ordering::Relaxed);
    }

    fn write(&self, page: &mut Page) {
        page.family(
            "grpc_server_started_total",
            Kind::Counter,
            "Started etcd API calls.",
        );
        for (method, started) in Method::ALL.iter().zip(&self.started) {
            page.sample(&labels_of(*method), started.load(Ordering::Relaxed) as f64);
        }

        let help = "Completed etcd API calls. A stream is counted when it starts.";
        page.family("grpc_server_handled_total", Kind::Counter, help);
        for (method, ended) in Method::ALL.iter().zip(&self.ended) {
            let counts = ended.iter().map(|count| count.load(Ordering::Relaxed));
            for (code, count) in counts.enumerate().filter(|(_, count)| *count > 0) {
                let code = if code == 0 {
                    "OK".to_owned()
                } else {
                    match Code::of(code as u16) {
                        Code::Cancelled => "Canceled".to_owned(),
                        other => format!("{other:?}"),
                    }
                };
                let labels = [&[("grpc_code", &code[..])], &labels_of(*method)[..]].concat();
                page.sample(&labels, count as f64);
            }
        }
    }

    fn succeeded(&self, method: Method) -> u64 {
        self.ended[method as usize][0].load(Ordering::Relaxed)
    }
}

fn labels_of(method: Method) -> [(&'static str, &'static str); 3] {
    let (service, name) = method.path()[1..].split_once('/').expect("a path");
    let flow = match method.flow() {
        Flow::Unary => "unary",
        Flow::Responses => "server_stream",
        Flow::Duplex => "bidi_stream",
    };
    [
        ("grpc_method", name),
        ("grpc_service", service),
        ("grpc_type", flow),
    ]
}

fn requests_change(method: Method) -> bool {
    use Method::*;
    let reads = [
        Range,
        Watch,
        LeaseTimeToLive,
        LeaseLeases,
        MemberList,
        Status,
        Hash,
        HashKV,
        Leader,
        Observe,
    ];
    let others = [
        LeaseKeepAlive,
        AuthStatus,
        UserGet,
        UserList,
        RoleGet,
        RoleList,
    ];
    !reads.contains(&method) && !others.contains(&method)
}

fn outcome_of(result: &Result<Reply, Error>) -> Outcome {
    match result.as_ref().map_err(|error| error.code) {
        Ok(_) => Outcome::Done,
        Err(Code::Unavailable | Code::DeadlineExceeded | Code::Internal) => Outcome::Unknown,
        Err(_) => Outcome::Rejected,
    }
}

/// A call in progress. It is counted and audited on drop, so even if the client disconnects.
pub(super) struct Witness<'a> {
    etcd: &'a Etcd,
    method: Method,
    remote: SocketAddr,
    began: Moment,
    actor: Actor,
    user: String,
    end: Option<Result<(), Code>>,
}

impl Witness<'_> {
    pub fn knows(&mut self, caller: &Caller) {
        self.actor = caller
            .identity
            .as_ref()
            .map_or(self.actor, |identity| identity.actor);
        if let Principal::User(name, _) = &caller.principal {
            self.user = format!("by etcd user {name}");
        }
    }

    pub fn is_administrative(&self) -> bool {
        let log = &self.etcd.parts.backend.audit_log;
        requests_change(self.method) && log.is_administrative(self.method.path())
    }

    /// Handles an administrative call, and adds it to the audit table.
    pub async fn administer(&self, caller: Caller, requests: Requests) -> Result<Reply, Error> {
        let parts = &self.etcd.parts;
        let log = &parts.backend.audit_log;
        let subject = (self.method.path(), &*self.user);
        let is_admin = caller.check_admin(&parts.pulse.users()).is_ok();
        let change = self.etcd.dispatch(self.method, caller, requests);
        if is_admin {
            return log
                .administer(self.actor, subject, change, outcome_of)
                .await;
        }

        // Other clients must not fill the table with abandoned calls. They can still succeed, as in changing their own password.
        let reply = change.await?;
        log.administer(self.actor, subject, ready(Ok(reply)), outcome_of)
            .await
    }

    pub fn ends(&mut self, error: Option<&Error>) {
        self.end = Some(error.map_or(Ok(()), |error| Err(error.code)));
    }
}

impl Drop for Witness<'_> {
    fn drop(&mut self) {
        let code = self.end.unwrap_or(Err(Code::Cancelled)).err();
        let ended = &self.etcd.calls.ended[self.method as usize];
        ended[code.map_or(0, |code| code as usize)].fetch_add(1, Ordering::Relaxed);
        if requests_change(self.method) {
            let host = &self.etcd.host;
            self.etcd.parts.backend.audit_log.record(&Record {
                time: host.unix_time(),
                request: "",
                actor: self.actor,
                remote: self.remote,
                operation: self.method.path(),
                resource: &self.user,
                status: self.end.map(|_| code.map_or(200, Code::http_status)),
                took: host.now().since(self.began),
            });
        }
    }
}

impl Etcd {
    pub(super) fn witness(&self, method: Method, remote: SocketAddr) -> Witness<'_> {
        self.calls.started[method as usize].fetch_add(1, Ordering::Relaxed);
        Witness {
            etcd: self,
            method,
            remote,
            began: self.host.now(),
            actor: Actor::Anonymous,
            user: String::new(),
            end: None,
        }
    }

    /// Writes the metrics that have etcd's names.
    pub fn write_metrics(&self, page: &mut Page, status: &Status, store: &Kv) {
        let (counts, delivered) = {
            let watchers = locked_after_panic(&self.watchers);
            (watchers.counts(), watchers.delivered)
        };
        let ([streams, watchers, behind], calls) = (counts.map(|count| count as u64), &self.calls);
        #[rustfmt::skip]
        let gauges = [
            ("etcd_server_has_leader", "Whether a leader is known (1) or not (0).", status.leader.is_some().into()),
            ("etcd_server_is_leader", "Whether this member is the leader (1) or not (0).", (status.leader == Some(status.id)).into()),
            ("etcd_server_proposals_committed_total", "The commit index.", status.commit),
            ("etcd_server_proposals_applied_total", "The applied index.", status.applied),
            ("etcd_server_proposals_pending", "Pending requests.", status.pending as u64),
            ("etcd_server_quota_backend_bytes", "The quota for current keys, in bytes.", self.parts.keeper.bounds().quota_bytes),
            ("etcd_mvcc_db_total_size_in_bytes", "The size of all versions, in bytes.", weight(store)),
            ("etcd_mvcc_db_total_size_in_use_in_bytes", "The size in use, in bytes. Equal to the total, because there is no fragmentation.", weight(store)),
            ("etcd_debugging_mvcc_keys_total", "Number of current keys.", store.key_count()),
            ("etcd_debugging_mvcc_current_revision", "The store's revision.", store.revision()),
            ("etcd_debugging_mvcc_compact_revision", "The oldest readable revision.", store.compact_revision()),
            ("etcd_debugging_mvcc_watch_stream_total", "Open watch streams.", streams),
            ("etcd_debugging_mvcc_watcher_total", "Watchers.", watchers),
            ("etcd_debugging_mvcc_slow_watcher_total", "Watchers that are lagging.", behind),
            ("holdfast_kv_leases", "Leases.", store.metadata.leases.len() as u64),
        ];
        for (name, help, value) in gauges {
            page.gauge(name, help, value as f64);
        }
        let changes = status.counters.get("leader_changes").copied().unwrap_or(0);
        let failed = calls.failed_proposals.load(Ordering::Relaxed);
        let (peer_sent, peer_received) = self.parts.replica.peer_bytes();
        #[rustfmt::skip]
        let counters = [
            ("etcd_network_client_grpc_received_bytes_total", "Bytes received from gRPC clients.", calls.received_bytes.load(Ordering::Relaxed)),
            ("etcd_network_client_grpc_sent_bytes_total", "Bytes sent to gRPC clients.", calls.sent_bytes.load(Ordering::Relaxed)),
            ("etcd_network_peer_received_bytes_total", "Bytes of Raft messages received from all other members.", peer_received),
            ("etcd_network_peer_sent_bytes_total", "Bytes sent to all other members.", peer_sent),
            ("etcd_server_leader_changes_seen_total", "Leader changes seen by this member.", changes),
            ("etcd_server_proposals_failed_total", "etcd API proposals that ended without a result.", failed),
            ("etcd_mvcc_put_total", "Successful Put calls on this member.", calls.succeeded(Method::Put)),
            ("etcd_mvcc_range_total", "Successful Range calls on this member.", calls.succeeded(Method::Range)),
            ("etcd_mvcc_delete_total", "Successful DeleteRange calls on this member.", calls.succeeded(Method::DeleteRange)),
            ("etcd_mvcc_txn_total", "Successful Txn calls on this member.", calls.succeeded(Method::Txn)),
            ("etcd_debugging_mvcc_events_total", "Events sent to watchers.", delivered),
        ];
        for (name, help, value) in counters {
            page.counter(name, help, value as f64);
        }
        #[rustfmt::skip]
        let syncs = [
            ("etcd_disk_wal_fsync_duration_seconds", "The duration of one log write and fsync."),
            ("etcd_disk_backend_commit_duration_seconds", "The duration of one log write and fsync, because there is no separate backend."),
        ];
        for (name, help) in syncs {
            page.family(name, Kind::Histogram, help);
            page.histogram_with(&[], &status.timings.sync);
        }
        page.family(
            "etcd_server_version",
            Kind::Gauge,
            "The version of etcd that this member reports.",
        );
        page.sample(&[("server_version", VERSION)], 1.0);
        calls.write(page);
    }
}
