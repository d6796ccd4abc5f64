//! The memory of messages that arrive on gRPC streams and WebSockets.
//!
//! A message is counted as it arrives, and is rejected at once if there is no memory. If it waited, it would use up the
//! flow-control window of its HTTP/2 connection, and stall the calls that it is waiting for.

use super::Reservation;
use crate::protocol::problem::{Problem, ProblemKind};
use holdfast_host::{Host, Sleep};
use std::{
    task::{Context, Poll, ready},
    time::Duration,
};

/// The time for which a client may stop in the middle of a large message.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The reservation for the current message of one stream.
pub(crate) struct MessageMemory {
    host: Host,
    service: &'static str,
    /// The memory that handling a message needs, per byte.
    factor: u64,
    reservation: Reservation,
    stall: Option<Sleep>,
}

impl MessageMemory {
    pub fn new(host: &Host, service: &'static str, factor: u64) -> MessageMemory {
        MessageMemory {
            host: host.clone(),
            service,
            factor,
            reservation: Reservation::new(host, service),
            stall: None,
        }
    }

    pub fn reservation(&self) -> &Reservation {
        &self.reservation
    }

    /// Records that data has arrived, and that `bytes` are now buffered.
    pub fn received(&mut self, bytes: usize) -> Result<(), Problem> {
        self.stall = None;
        self.reservation.try_set(bytes as u64 * self.factor)
    }

    /// Records that the stream waits for data while `bytes` are buffered. Completes if it has stalled.
    pub fn poll_stalled(&mut self, cx: &mut Context<'_>, bytes: usize) -> Poll<Problem> {
        if let Err(problem) = self.reservation.try_set(bytes as u64 * self.factor) {
            return Poll::Ready(problem);
        }
        if !self.reservation.is_large() {
            return Poll::Pending;
        }

        let stall = self
            .stall
            .get_or_insert_with(|| self.host.sleep(STALL_TIMEOUT));
        ready!(stall.as_mut().poll(cx));
        let detail = "timed out reading a message";
        Poll::Ready(Problem::new(ProblemKind::RequestTimeout, detail))
    }

    /// Returns the reservation of a complete message, and starts the next one.
    pub fn take(&mut self) -> Reservation {
        let next = Reservation::new(&self.host, self.service);
        std::mem::replace(&mut self.reservation, next)
    }
}
