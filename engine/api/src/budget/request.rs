//! Applies the budgets to a request.

use super::{Budgets, Reservation};
use crate::protocol::problem::Problem;
use bytes::Bytes;
use holdfast_host::Host;
use std::{future::poll_fn, pin::Pin, task::Poll};

/// A response of at most this size fits in a connection's buffers, so a slow client does not keep it in memory.
pub(crate) const SMALL_RESPONSE_BYTES: usize = 256 << 10;

/// Admits a write that adds about `bytes` to a service. See [`DiskBudget::admit`](super::DiskBudget::admit).
pub async fn admit_write(host: &Host, service: &str, bytes: u64) -> Result<(), Problem> {
    Budgets::of(host).disk.admit(host, service, bytes).await
}

/// Runs a handler. Once its request is large, its parsing and encoding no longer delay Raft or other requests.
pub(crate) async fn offloaded<F: Future>(
    host: &Host,
    memory: &Reservation,
    mut handler: Pin<&mut F>,
) -> F::Output {
    poll_fn(|cx| {
        if !memory.needs_own_thread() {
            return handler.as_mut().poll(cx);
        }
        let mut polled = Poll::Pending;
        host.tasks
            .compute(&mut || polled = handler.as_mut().poll(cx));
        polled
    })
    .await
}

/// Keeps the memory of a read's large response reserved until it has been sent, for a protocol that frames its own.
///
/// # Errors
/// `overloaded` if there is none.
pub fn charge_read(host: &Host, service: &'static str, response: Bytes) -> Result<Bytes, Problem> {
    if response.len() <= SMALL_RESPONSE_BYTES {
        return Ok(response);
    }
    let memory = Reservation::new(host, service);
    memory.try_set(response.len() as u64)?;
    Ok(memory.attach(response))
}
