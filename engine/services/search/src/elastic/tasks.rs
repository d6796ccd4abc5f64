//! Changes by query that continue after their request. A task's progress is the note of a pin, so any node can report it.
//! If its node stops, the pin expires and the task is no longer found.

use super::{
    HandlerResult, Reply, Request,
    reply::{Object, describe},
    search::pin_named,
    tally::Tally,
};
use crate::{error::SearchError, handle::IndexAccess};
use holdfast_fulltext::{Command, ErrorKind, date::duration};
use serde_json::Value;
use std::time::Duration;

pub(crate) const TASK: &str = "search-by-query";
/// The node name in task ids.
const NODE: &str = "holdfast";
/// The time for which a task is reported after its last batch, and after its end, in milliseconds.
const KEEP_RUNNING: i64 = 2 * 60_000;
const KEEP_COMPLETED: i64 = 60 * 60_000;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Task {
    pin: u64,
    /// The indexes that it reads.
    names: String,
}

impl Task {
    /// Registers a task that reads these indexes.
    pub async fn start(access: IndexAccess<'_>, names: &str) -> Result<Task, SearchError> {
        // The work holds its views, so the pin needs no index.
        let task = Task {
            pin: access
                .propose(Command::Pin("-*".to_owned(), KEEP_RUNNING))
                .await?
                .pins[0],
            names: names.to_owned(),
        };
        task.save(access, KEEP_RUNNING, task.describe(false, None))
            .await?;
        Ok(task)
    }

    pub fn id(&self) -> String {
        format!("{NODE}:{:x}", self.pin)
    }

    fn describe(&self, is_completed: bool, tally: Option<&Tally>) -> Object {
        let task = Object::default()
            .with("node", NODE)
            .with("id", self.pin)
            .with("description", &self.names);
        let task = task.raw(
            "status",
            tally.map(Tally::counts).unwrap_or_default().json(),
        );
        Object::default()
            .with("completed", is_completed)
            .raw("task", task.json())
    }

    async fn save(
        &self,
        access: IndexAccess<'_>,
        keep: i64,
        state: Object,
    ) -> Result<(), SearchError> {
        access
            .propose(Command::Renew(self.pin, keep, state.json().to_owned()))
            .await
            .map(drop)
    }

    pub async fn report(&self, access: IndexAccess<'_>, tally: &Tally) -> Result<(), SearchError> {
        self.save(access, KEEP_RUNNING, self.describe(false, Some(tally)))
            .await
    }

    /// Records the result, or logs a warning if that fails.
    pub async fn finish(&self, access: IndexAccess<'_>, outcome: Result<Tally, SearchError>) {
        let state = match outcome {
            Ok(tally) => self
                .describe(true, Some(&tally))
                .raw("response", tally.describe().json()),
            Err(rejection) => self
                .describe(true, None)
                .with("error", describe(&rejection).1),
        };
        if let Err(error) = self.save(access, KEEP_COMPLETED, state).await {
            tracing::warn!(?error, "cannot record the result of a change by query");
        }
    }
}

pub(super) async fn get(request: &Request<'_>, id: &str) -> HandlerResult {
    let access = request.access;
    let pin = pin_named(
        id.strip_prefix(NODE)
            .and_then(|id| id.strip_prefix(':'))
            .unwrap_or(id),
    )?;
    let waits = request.flag("wait_for_completion");
    let deadline = access.now() + duration(request.parameter("timeout").unwrap_or("30s"))?;
    let missing = || {
        ErrorKind::NoDocument.because(format!(
            "task [{id}] is not running, and its result is no longer stored"
        ))
    };
    loop {
        let found = access
            .with_store(move |store, disk| Ok(store.pinned(disk, pin).ok().map(|(_, note)| note)));
        let note = found.await?.flatten().ok_or_else(missing)?;
        let state: Value = note.parse().unwrap_or_default();
        access.searchable(state["task"]["description"].as_str().ok_or_else(missing)?)?;
        if !waits || state["completed"] == true || access.now() >= deadline {
            return Ok(Reply::ok(note));
        }
        access.backend.host.sleep(POLL_INTERVAL).await;
    }
}
