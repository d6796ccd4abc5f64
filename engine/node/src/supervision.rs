//! Maps tasks and routes to their services, so that a panic fails one request or stops one service.

use crate::{
    http::{Problem, ProblemKind, Router},
    services::OFFERED,
};
use holdfast_host::{Host, Owner, Supervisor};

/// Tasks that serve one request, stream or connection.
const REQUEST_TASKS: &[&str] = &[
    "backup",
    "blob-announce",
    "blob-close",
    "blob-send",
    "columns-answer",
    "document",
    "etcd-gateway",
    "etcd-keep-alive",
    "etcd-observe",
    "etcd-snapshot",
    "etcd-unlock",
    "etcd-watch",
    "flagd-stream",
    "gnutella-caller",
    "gnutella-fetch",
    "gnutella-file",
    "gnutella-give",
    "gnutella-upload",
    "grpc-connection",
    "grpc-health",
    "http-client",
    "http-connection",
    "http1-connection",
    "http2-connection",
    "http2-stream",
    "ledger-client",
    "links-events",
    "links-report",
    "model-shadow",
    "model-stream",
    "model-stream-request",
    "postgres-connection",
    "watch",
    "websocket",
];

/// First words of task names, table schemas and gRPC packages that differ from the name of their service.
const ALIASES: &[(&str, &str)] = &[
    ("document", "documents"),
    ("etcd", "kv"),
    ("etcdserverpb", "kv"),
    ("flag", "flags"),
    ("flagd", "flags"),
    ("inference", "models"),
    ("journal", "ledger"),
    ("model", "models"),
    ("postgres", "columns"),
    ("urlfrontier", "crawl"),
    ("v3electionpb", "kv"),
    ("v3lockpb", "kv"),
    ("watch", "kv"),
    (holdfast_replica::FIRST_MACHINE, "kv"),
    (holdfast_tables::OUTBOX, "links"),
];

/// Returns a host on which a node survives panics outside consensus. Give each start of a node its own.
///
/// A panic in a request fails that request. A panic in a service's `apply` or background task stops the service on this node, and
/// raises the alarm `service-stopped`.
pub fn supervised(host: &Host) -> Host {
    Supervisor::attach(host, owner)
}

/// A task belongs to the service that its first word names. The remaining tasks are those of consensus and of the node itself.
fn owner(task: &str) -> Owner {
    if REQUEST_TASKS.contains(&task) {
        return Owner::Request;
    }
    service_named(task).map_or(Owner::Process, Owner::Service)
}

fn service_named(name: &str) -> Option<&'static str> {
    let word = name.split(['-', '.']).next()?;
    let own = OFFERED.iter().map(|service| (service.name, service.name));
    let mut names = own.chain(ALIASES.iter().copied());
    names.find_map(|(alias, service)| (alias == word).then_some(service))
}

/// Returns the error for a request to a stopped service. Clients that have no key see it too, so it does not give the reason.
pub(crate) fn rejection(host: &Host, router: &Router, path: &str) -> Option<Problem> {
    let stopped = host.supervisor()?.stopped();
    if stopped.is_empty() {
        return None;
    }

    let service = match router.find(path) {
        Ok((route, _)) => {
            let mut services = OFFERED.iter();
            let found = services.find(|one| one.all_paths().any(|own| std::ptr::eq(own, route)));
            found?.name
        }
        Err(_) => service_named(path.strip_prefix('/')?)?,
    };
    stopped.contains_key(service).then(|| {
        let detail = format!(
            "service `{service}` is stopped on this node after a panic: try another node, and see `engine status`"
        );
        Problem::new(ProblemKind::Unavailable, detail)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_belong_to_a_request_a_service_or_the_process() {
        for (task, expected) in [
            ("http-connection", Owner::Request),
            ("document", Owner::Request),
            ("document-save", Owner::Service("documents")),
            ("payouts-dispatch", Owner::Service("payouts")),
            ("etcd-feed", Owner::Service("kv")),
            ("flag-holds", Owner::Service("flags")),
            ("replica-storage", Owner::Process),
            ("http-accept", Owner::Process),
        ] {
            assert_eq!(owner(task), expected, "{task}");
        }
    }
}
