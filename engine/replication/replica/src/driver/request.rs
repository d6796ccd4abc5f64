//! How both handles queue a request for the driver, and the fault points around it.

use crate::{Consistency, Outcome, Rejection, RequestError};
use holdfast_host::Host;
use holdfast_raft::Index;
use tokio::sync::{mpsc, oneshot};

/// Queues a request for the driver, or fails if the queue is full or closed.
pub(crate) fn try_send<T>(requests: &mpsc::Sender<T>, request: T) -> Result<(), RequestError> {
    requests.try_send(request).map_err(|error| match error {
        mpsc::error::TrySendError::Full(_) => Rejection::Overloaded.into(),
        mpsc::error::TrySendError::Closed(_) => RequestError::Stopped,
    })
}

/// Queues the proposal that `request` builds, and waits for its outcome.
pub(crate) async fn propose<T>(
    host: &Host,
    requests: &mpsc::Sender<T>,
    request: impl FnOnce(oneshot::Sender<Result<(Index, Outcome), RequestError>>) -> T,
) -> Result<(Index, Outcome), RequestError> {
    let injected = host.fault_point("propose").await;
    injected.map_err(|_| Rejection::LeaderChanged)?;

    let (reply, outcome) = oneshot::channel();
    try_send(requests, request(reply))?;
    let outcome = outcome.await.unwrap_or(Err(RequestError::Stopped))?;

    let injected = host.fault_point("commit").await;
    injected.map_err(|_| Rejection::TimedOut)?;
    Ok(outcome)
}

/// The fault point after a read. A delay lets the state change before the caller acts on the result.
pub(crate) async fn after_read(host: &Host, consistency: Consistency) -> Result<(), RequestError> {
    match host.fault_point("read").await {
        Err(_) if consistency == Consistency::Linearizable => Err(Rejection::TimedOut.into()),
        // A local read cannot time out.
        _ => Ok(()),
    }
}
