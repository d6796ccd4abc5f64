//! Maps tasks and routes to their services, so that a panic fails one request or stops one service.

use crate::Api;
use holdfast_api::{Problem, ProblemKind, launch::Manifest};
use holdfast_cluster::Catalog;
use holdfast_host::{Host, Owner, Supervisor};

/// Returns a host on which a node survives panics outside consensus. Use a new one for each start of a node.
///
/// A panic in a request fails that request. A panic in a service's `apply` or background task stops the service on this node, and
/// raises the alarm `service-stopped`.
pub fn supervised(host: &Host, catalog: &Catalog) -> Host {
    let manifests = catalog.manifests;
    Supervisor::attach(host, move |task| owner(manifests, task))
}

/// Returns the owner of a task: the service named by the task's first word. All other tasks belong to consensus or to
/// the node itself.
pub fn owner(manifests: &[Manifest], task: &str) -> Owner {
    if manifests
        .iter()
        .any(|manifest| manifest.request_tasks.contains(&task))
    {
        return Owner::Request;
    }
    service_named(manifests, task).map_or(Owner::Process, Owner::Service)
}

fn service_named(manifests: &[Manifest], name: &str) -> Option<&'static str> {
    let word = name.split(['-', '.']).next()?;
    let manifest = manifests
        .iter()
        .find(|manifest| manifest.service.name == word || manifest.aliases.contains(&word))?;
    Some(manifest.service.name)
}

/// Returns the error for a request to a stopped service. It omits the reason, because unauthenticated clients see it
/// too.
pub(crate) fn rejection(api: &Api, path: &str) -> Option<Problem> {
    let stopped = api.dispatcher.backend.host.supervisor()?.stopped();
    if stopped.is_empty() {
        return None;
    }

    let catalog = api.maintenance.catalog;
    let service = match api.dispatcher.router.route(path) {
        Some(route) => {
            let mut services = catalog.services.iter();
            let found = services.find(|service| {
                service
                    .all_paths()
                    .any(|candidate| std::ptr::eq(candidate, route))
            });
            found?.name
        }
        None => service_named(catalog.manifests, path.strip_prefix('/')?)?,
    };
    stopped.contains_key(service).then(|| {
        let detail = format!(
            "service `{service}` is stopped on this node after a panic: try another node, and see `engine status`"
        );
        Problem::new(ProblemKind::Unavailable, detail)
    })
}
