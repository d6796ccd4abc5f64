//! Retries for streams that fail after they were opened.

use super::{Client, ClientError, REPORT_DELAY_AFTER, Retry, is_transient};
use holdfast_host::Moment;
use std::time::Duration;

/// Retry state for reopening a failed stream on another node. [`Retry`] sets the time limit, measured from the first
/// failure.
pub struct Retries<'a> {
    client: &'a Client,
    deadline: Option<Moment>,
    attempt: usize,
    /// Called once if attempts are still failing at `delayed`.
    on_delay: Option<fn(&ClientError)>,
    delayed: Moment,
}

impl<'a> Retries<'a> {
    /// Creates the state before the first failure.
    pub fn new(client: &'a Client) -> Self {
        Retries {
            client,
            deadline: None,
            attempt: 0,
            on_delay: client.config().on_delay,
            delayed: client.host().now().saturating_add(REPORT_DELAY_AFTER),
        }
    }

    /// Backs off after an attempt that failed with `error`.
    ///
    /// # Errors
    /// Returns `error` if there will be no further attempt.
    pub async fn after(&mut self, error: ClientError) -> Result<(), ClientError> {
        let shared = &self.client.shared;
        if let ClientError::Rejected(problem) = &error
            && !is_transient(problem.kind)
        {
            return Err(error);
        }
        self.client.go_on();
        let timeout = match shared.config.retry {
            Retry::Never => Duration::ZERO,
            Retry::For(timeout) => timeout,
        };
        let end = shared.host.now().saturating_add(timeout);
        let deadline = *self.deadline.get_or_insert(end);
        if !self.client.back_off(self.attempt, deadline).await {
            return Err(error);
        }
        if shared.host.now() >= self.delayed
            && let Some(notify) = self.on_delay.take()
        {
            notify(&error);
        }
        self.attempt += 1;
        Ok(())
    }
}
