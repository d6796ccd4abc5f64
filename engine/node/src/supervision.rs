//! Maps tasks and routes to their services, so that a panic fails one request or stops one service.

use crate::{
    http::{Problem, ProblemKind, Router},
    services::{MANIFESTS, OFFERED},
};
use holdfast_host::{Host, Owner, Supervisor};

/// Returns a host on which a node survives panics outside consensus. Use a new one for each start of a node.
///
/// A panic in a request fails that request. A panic in a service's `apply` or background task stops the service on this node, and
/// raises the alarm `service-stopped`.
pub fn supervised(host: &Host) -> Host {
    Supervisor::attach(host, owner)
}

/// Returns the owner of a task: the service named by the task's first word. All other tasks belong to consensus or to
/// the node itself.
fn owner(task: &str) -> Owner {
    if MANIFESTS
        .iter()
        .any(|manifest| manifest.request_tasks.contains(&task))
    {
        return Owner::Request;
    }
    service_named(task).map_or(Owner::Process, Owner::Service)
}

fn service_named(name: &str) -> Option<&'static str> {
    let word = name.split(['-', '.']).next()?;
    let manifest = MANIFESTS
        .iter()
        .find(|manifest| manifest.service.name == word || manifest.aliases.contains(&word))?;
    Some(manifest.service.name)
}

/// Returns the error for a request to a stopped service. It omits the reason, because unauthenticated clients see it
/// too.
pub(crate) fn rejection(host: &Host, router: &Router, path: &str) -> Option<Problem> {
    let stopped = host.supervisor()?.stopped();
    if stopped.is_empty() {
        return None;
    }

    let service = match router.route(path) {
        Some(route) => {
            let mut services = OFFERED.iter();
            let found = services.find(|one| one.all_paths().any(|own| std::ptr::eq(own, route)));
            found?.name
        }
        None => service_named(path.strip_prefix('/')?)?,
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
            ("documents-journal", Owner::Service("documents")),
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
