use crate::{Problem, ProblemKind};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};
use tokio::sync::watch;

/// Counts and limits a node's open streams: watches, event streams and downloads.
pub struct Listeners {
    open: Arc<AtomicUsize>,
    limit: usize,
    closing: watch::Sender<bool>,
    /// Like `closing`, for WebSockets. These also close while the node is not a member.
    sockets_closing: watch::Sender<bool>,
}

impl Listeners {
    /// Allows up to `limit` concurrent streams.
    pub fn new(limit: usize) -> Listeners {
        Listeners {
            open: Arc::default(),
            limit,
            closing: watch::Sender::new(false),
            sockets_closing: watch::Sender::new(false),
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
        self.closing.send_replace(true);
        self.sockets_closing.send_replace(true);
    }

    /// Closes the WebSockets whenever `condition` is true, so that their clients move to another node.
    #[doc(hidden)]
    pub async fn close_sockets_while(&self, mut condition: watch::Receiver<bool>) {
        while condition.changed().await.is_ok() {
            let holds = *condition.borrow_and_update();
            self.sockets_closing
                .send_modify(|closing| *closing = holds || self.are_closing());
        }
    }

    pub(crate) fn sockets_closing(&self) -> watch::Receiver<bool> {
        self.sockets_closing.subscribe()
    }

    /// Whether streams are being closed.
    pub fn are_closing(&self) -> bool {
        *self.closing.borrow()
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
