//! Renders pages in a Chromium that has no network access of its own.
//!
//! The browser is controlled by the DevTools protocol over pipes. Each request of a page is handed to the caller, who
//! fetches or rejects it. A request that cannot be intercepted, such as a WebSocket, fails, because no host resolves.
//!
//! This module starts processes and threads, so no simulation may use it.

mod page;
mod process;

pub(crate) use page::{Rendered, Subrequest};

use holdfast_host::Host;
use process::{BrowserError, Process};
use std::{
    path::PathBuf,
    sync::{Mutex, MutexGuard},
};
use tokio::sync::Semaphore;

/// The maximum number of pages that are rendered at once, each by its own browser.
const BROWSERS: usize = 4;

/// The reason why a page was not rendered.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// No page can be rendered.
    #[error("cannot start Chromium: {0}")]
    Start(BrowserError),
    /// The page has crashed or blocked the browser.
    #[error("cannot render the page: {0}")]
    Page(BrowserError),
}

/// A pool of browsers, which start on demand.
pub struct Chromium {
    program: Option<PathBuf>,
    has_sandbox: bool,
    idle: Mutex<Vec<Process>>,
    permits: Semaphore,
}

impl Chromium {
    /// Creates a pool. Without a `program`, Chromium or Chrome is looked up in `PATH`.
    pub fn new(program: Option<PathBuf>, has_sandbox: bool) -> Chromium {
        Chromium {
            program,
            has_sandbox,
            idle: Mutex::default(),
            permits: Semaphore::new(BROWSERS),
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Process>> {
        self.idle.lock().expect("no panic under this lock")
    }

    async fn take(&self, host: &Host) -> Result<Process, Error> {
        let idle = self.idle().pop();
        match idle {
            Some(process) => Ok(process),
            None => Process::start(host, self.program.as_deref(), self.has_sandbox)
                .await
                .map_err(Error::Start),
        }
    }

    /// Checks that the browser starts.
    pub async fn check(&self, host: &Host) -> Result<(), String> {
        let process = self.take(host).await.map_err(|error| error.to_string())?;
        self.idle().push(process);
        Ok(())
    }

    /// Stops the browsers that are not in use.
    pub(crate) fn close_idle(&self) {
        self.idle().clear();
    }
}
