//! Runs a service's code on behalf of the node, so that a panic stops only that service.

use holdfast_host::{BoxFuture, Host};
use std::convert::Infallible;

/// Runs an endless task of a service until the service stops.
pub async fn run_task(
    host: &Host,
    service: &str,
    name: &str,
    task: BoxFuture<'_, ()>,
) -> Infallible {
    let Some(supervisor) = host.supervisor() else {
        task.await;
        unreachable!("task `{name}` has no end");
    };
    // The supervisor has recorded the panic.
    let _ = supervisor.run(service, name, task).await;
    std::future::pending().await
}

/// Calls into a service on behalf of the node, unless the service is stopped. A panic stops it.
pub(crate) async fn call<T>(host: &Host, service: &str, call: BoxFuture<'_, T>) -> Option<T> {
    if host.is_stopped(service) {
        return None;
    }

    let result = host.isolate(call).await;
    if let (Err(panic), Some(supervisor)) = (&result, host.supervisor()) {
        supervisor.stop(service, &format!("panicked: {panic}"));
    }
    result.ok()
}
