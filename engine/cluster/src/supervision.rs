//! Runs a service's code on behalf of the node, so that a panic stops only that service.

use holdfast_host::{BoxFuture, Host};
use std::convert::Infallible;

/// Runs a task of a service until it ends or the service stops. Never completes.
pub async fn run_task(
    host: &Host,
    service: &str,
    name: &str,
    task: BoxFuture<'_, ()>,
) -> Infallible {
    match host.supervisor() {
        // The supervisor records a panic.
        Some(supervisor) => drop(supervisor.run(service, name, task).await),
        None => task.await,
    }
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
