//! The limit on open watches, event streams and downloads.

use crate::protocol::problem::{Problem, ProblemKind};
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering},
};
use tokio::sync::watch;

/// Counts and limits a node's open streams: watches, event streams and downloads.
pub struct Listeners {
    open: Arc<AtomicUsize>,
    limit: usize,
    is_stopping: AtomicBool,
    /// Set once the node is stopping, and while it is not a member.
    closing: watch::Sender<bool>,
}

impl Listeners {
    /// Allows up to `limit` concurrent streams.
    pub fn new(limit: usize) -> Listeners {
        Listeners {
            open: Arc::default(),
            limit,
            is_stopping: AtomicBool::new(false),
            closing: watch::Sender::new(false),
        }
    }

    /// Returns the number of open streams.
    pub fn open(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }

    /// Returns the shared counter of open streams.
    pub fn counter(&self) -> Arc<AtomicUsize> {
        self.open.clone()
    }

    /// Closes all streams and rejects new ones.
    pub fn close(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
        self.closing.send_replace(true);
    }

    /// Closes all streams whenever `condition` is true, so that their clients move to another node.
    pub async fn close_while(&self, mut condition: watch::Receiver<bool>) {
        while condition.changed().await.is_ok() {
            let holds = *condition.borrow_and_update();
            self.closing.send_if_modified(|closing| {
                let was_closing = std::mem::replace(closing, holds || self.are_closing());
                was_closing != *closing
            });
        }
    }

    /// Whether streams are being closed because the node is stopping.
    pub fn are_closing(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    /// Returns a receiver that becomes `true` when streams must close.
    pub fn closing(&self) -> watch::Receiver<bool> {
        self.closing.subscribe()
    }

    /// Reserves a slot for a new stream.
    ///
    /// # Errors
    /// 503 if the node is stopping or the limit is reached.
    pub fn admit(&self) -> Result<Listener, Problem> {
        if self.are_closing() {
            let detail = "the node is stopping";
            return Err(Problem::new(ProblemKind::Unavailable, detail));
        }
        // Increment before checking, so that two concurrent requests cannot both take the last slot.
        let listener = Listener(self.open.clone());
        if self.open.fetch_add(1, Ordering::Relaxed) >= self.limit {
            let detail = format!(
                "too many open watches: the limit is {} (limits.watches)",
                self.limit
            );
            return Err(Problem::new(ProblemKind::Overloaded, detail).with("limit", self.limit));
        }
        Ok(listener)
    }
}

/// A slot in [`Listeners`], released on drop.
pub struct Listener(Arc<AtomicUsize>);

impl Drop for Listener {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn streams_close_while_not_a_member_and_permanently_on_shutdown() {
        let listeners = Listeners::new(1);
        let (is_outside, condition) = watch::channel(false);
        let mut task = Box::pin(listeners.close_while(condition));
        let mut are_closed_after = |outside| {
            is_outside.send_replace(outside);
            assert!(task.as_mut().now_or_never().is_none());
            *listeners.closing().borrow()
        };

        assert!(are_closed_after(true));
        assert!(!listeners.are_closing());
        assert!(!are_closed_after(false));
        listeners.close();
        assert!(are_closed_after(false));
    }
}
