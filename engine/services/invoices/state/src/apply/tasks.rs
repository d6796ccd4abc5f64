//! Task ordering, results and retries.
//!
//! The outbox retries a task for a few seconds. After that the task waits here, because the leader must maintain a
//! lease for each outbox row.

use super::{ApplyContext, BATCH_SIZE, invariants};
use crate::{
    command::Report,
    store::{self, InvoiceRow, TaskRow, json, word},
    types::{Charge, EventKind, Task, TaskState, Work},
};
use holdfast_planted::planted;
use holdfast_tables::{
    SqlError, params,
    rejection::{Applied, conflict},
};
use std::time::Duration;

/// The retry backoff schedule in seconds, three days in total. Emails and webhooks fail after that.
const PAUSES: [u64; 10] = [
    10, 60, 300, 1_800, 7_200, 18_000, 36_000, 50_400, 72_000, 86_400,
];
/// The maximum backoff for ledger entries and charges, which are retried indefinitely.
const LONGEST_FOR_MONEY: u64 = 1_800;
/// The retry delay while billing is paused.
const BRAKED: Duration = Duration::from_secs(3_600);
/// The number of outbox lanes for ledger entries, so that many entries share one fsync of the ledger's log.
pub(super) const LEDGER_LANES: i64 = 24;

impl ApplyContext<'_, '_> {
    /// Queues a task behind the others for the same invoice and lane.
    pub(super) fn add_task(
        &self,
        invoice_row_id: i64,
        id: String,
        work: Work,
    ) -> Result<(), SqlError> {
        let lane = match &work {
            Work::Entry(_) => format!("ledger {}", invoice_row_id % LEDGER_LANES),
            Work::Mail(_) => "mail".to_owned(),
            Work::Webhook { webhook, .. } => format!("webhook {webhook}"),
            Work::Charge(_) => "provider".to_owned(),
        };
        let first = self.first_unfinished(invoice_row_id, &lane)?;
        let is_first = first.is_none() || planted!("tasks-overtake");
        let task = Task {
            id,
            state: if is_first {
                TaskState::Running
            } else {
                TaskState::Queued
            },
            work,
            delays: 0,
            since: self.now,
            reason: None,
        };

        let sql = "INSERT INTO invoices_tasks (place, lane, state, body) VALUES (?1, ?2, ?3, ?4)";
        let row = self.change.insert(
            sql,
            params![invoice_row_id, lane, word(&task.state), json(&task)],
        )?;
        if is_first {
            self.enqueue(&lane, row)
        } else {
            self.start_if_queued(first)
        }
    }

    /// Starts the first unfinished task of a lane, if it is queued.
    fn start_next(&self, invoice_row_id: i64, lane: &str) -> Result<(), SqlError> {
        self.start_if_queued(self.first_unfinished(invoice_row_id, lane)?)
    }

    fn first_unfinished(
        &self,
        invoice_row_id: i64,
        lane: &str,
    ) -> Result<Option<TaskRow>, SqlError> {
        let sql = "SELECT id, place, lane, body FROM invoices_tasks INDEXED BY invoices_tasks_by_invoice
                   WHERE place = ?1 AND lane = ?2 AND state NOT IN ('done', 'failed') ORDER BY id LIMIT 1";
        self.tables()
            .first(sql, params![invoice_row_id, lane], store::task_row)
    }

    fn start_if_queued(&self, row: Option<TaskRow>) -> Result<(), SqlError> {
        let queued = row.filter(|row| row.task.state == TaskState::Queued);
        queued.map_or(Ok(()), |row| self.start(row))
    }

    fn enqueue(&self, lane: &str, row: i64) -> Result<(), SqlError> {
        self.change
            .enqueue(lane, &row.to_le_bytes(), Duration::ZERO)
            .map(drop)
    }

    fn start(&self, mut row: TaskRow) -> Result<(), SqlError> {
        set_state(&mut row.task, TaskState::Running);
        row.task.since = self.now;
        self.enqueue(&row.lane, row.row)?;
        self.save_task(&row, None)
    }

    fn save_task(&self, row: &TaskRow, retry_at: Option<u64>) -> Result<(), SqlError> {
        let sql = "UPDATE invoices_tasks SET state = ?2, retry_at = ?3, body = ?4 WHERE id = ?1";
        self.change
            .execute(
                sql,
                params![
                    row.row,
                    word(&row.task.state),
                    retry_at.map(u64::cast_signed),
                    json(&row.task)
                ],
            )
            .map(drop)
    }

    /// Applies the result of running a task in the outbox.
    pub(super) fn settle(&mut self, row: i64, report: Report) -> Result<(), SqlError> {
        let mut task_row = store::task(self.tables(), row)?;
        if task_row.task.state != TaskState::Running {
            return Ok(());
        }
        let mut invoice = match task_row.task.work {
            Work::Mail(_) | Work::Charge(_) => store::at(self.tables(), task_row.invoice_row_id)?,
            Work::Entry(_) | Work::Webhook { .. } => None,
        };
        let failure = match (report, &mut task_row.task.work, &mut invoice) {
            (Report::NoLedger, ..) => {
                set_state(&mut task_row.task, TaskState::AwaitingLedger);
                return self.save_task(&task_row, None);
            }
            (Report::Later(reason), ..) => match pause(&task_row.task) {
                Some(pause) => {
                    task_row.task.delays += 1;
                    return self.postpone_task(task_row, pause, reason);
                }
                None => Some(reason),
            },
            (Report::Braked(reason), ..) => return self.postpone_task(task_row, BRAKED, reason),
            (Report::Failed(reason), ..) => Some(reason),
            (Report::Prepared(intent), Work::Charge(charge), Some(invoice))
                if charge.amount <= invoice.summary.open =>
            {
                charge.intent = Some(intent);
                return self.start(task_row);
            }
            (Report::Prepared(_), Work::Charge(charge), Some(invoice))
                if invoice.summary.open > 0 =>
            {
                // The invoice was partly paid in the meantime. A different amount needs a new idempotency key.
                charge.amount = invoice.summary.open;
                task_row.task.id = self.new_id("charge");
                return self.start(task_row);
            }
            (Report::Prepared(_), ..) => {
                return self.close(
                    task_row,
                    TaskState::Done,
                    Some("nothing is open any more, and nothing was charged".to_owned()),
                );
            }
            (Report::Charged(intent), Work::Charge(charge), Some(invoice)) => self
                .charged(invoice, &intent, charge.amount)
                .map(|()| None)?,
            (_, Work::Mail(mail), Some(invoice)) if mail.reminder.is_none() => {
                for earlier in store::tasks(self.tables(), task_row.invoice_row_id)?
                    .into_iter()
                    .filter(|other| {
                        other.lane == task_row.lane && other.task.state == TaskState::Failed
                    })
                {
                    let reason = earlier.task.reason.clone();
                    self.close(earlier, TaskState::Done, reason)?;
                }
                self.sent(invoice, &mail.to).map(|()| None)?
            }
            (_, Work::Entry(_), _) => {
                let sql = "UPDATE invoices_tasks SET booked = ?2 WHERE id = ?1";
                self.change
                    .execute(sql, [row, store::last_booked(self.tables())? + 1])
                    .map(|_| None)?
            }
            (_, Work::Webhook { body, .. }, _) => {
                body.clear();
                None
            }
            _ => None,
        };
        self.end(task_row, invoice, failure)
    }

    fn postpone_task(
        &self,
        mut row: TaskRow,
        pause: Duration,
        reason: String,
    ) -> Result<(), SqlError> {
        set_state(&mut row.task, TaskState::Waiting);
        row.task.reason = Some(reason);
        self.save_task(&row, Some(self.now.saturating_add(pause.as_nanos() as u64)))
    }

    fn end(
        &mut self,
        row: TaskRow,
        invoice: Option<InvoiceRow>,
        failure: Option<String>,
    ) -> Result<(), SqlError> {
        let (event, state) = match row.task.work {
            _ if failure.is_none() => (None, TaskState::Done),
            Work::Mail(_) => (Some(EventKind::SendFailed), TaskState::Failed),
            // A declined card needs no operator action.
            Work::Charge(_) => (Some(EventKind::PaymentFailed), TaskState::Done),
            Work::Entry(_) | Work::Webhook { .. } => (None, TaskState::Failed),
        };
        self.close(row, state, failure.clone())?;
        match event.zip(invoice) {
            Some((event, mut invoice)) => self.record(&mut invoice, event, failure, None, |_| ()),
            None => Ok(()),
        }
    }

    /// Ends a task, and starts the next one of its lane.
    fn close(
        &self,
        mut row: TaskRow,
        state: TaskState,
        reason: Option<String>,
    ) -> Result<(), SqlError> {
        set_state(&mut row.task, state);
        row.task.reason = reason;
        self.save_task(&row, None)?;
        self.start_next(row.invoice_row_id, &row.lane)
    }

    /// Drops an invoice's waiting and failed tasks, except ledger entries and charges that may have moved money.
    pub(super) fn drop_tasks(&mut self, invoice: &mut InvoiceRow) -> Applied {
        let mut dropped = 0;
        for row in store::tasks(self.tables(), invoice.row_id)? {
            let is_needed = matches!(
                row.task.work,
                Work::Entry(_)
                    | Work::Charge(Charge {
                        intent: Some(_),
                        ..
                    })
            );
            if !is_needed && matches!(row.task.state, TaskState::Waiting | TaskState::Failed) {
                let reason = format!(
                    "it was dropped: {}",
                    row.task.reason.as_deref().unwrap_or_default()
                );
                self.close(row, TaskState::Done, Some(reason))?;
                dropped += 1;
            }
        }
        match dropped {
            0 => Err(conflict(
                "the invoice has no waiting or failed emails, webhook calls or charges to drop. Ledger entries, and \
                 charges that may have succeeded, cannot be dropped",
            )),
            _ => Ok(()),
        }
    }

    /// Retries an invoice's waiting and failed tasks now.
    pub(super) fn retry(&mut self, invoice: &mut InvoiceRow) -> Applied {
        for mut row in store::tasks(self.tables(), invoice.row_id)? {
            match row.task.state {
                TaskState::Waiting | TaskState::AwaitingLedger => {
                    row.task.delays = row.task.delays.saturating_sub(1);
                    self.start(row)?;
                }
                TaskState::Failed => {
                    set_state(&mut row.task, TaskState::Queued);
                    row.task.delays = 0;
                    self.save_task(&row, None)?;
                    self.start_next(row.invoice_row_id, &row.lane)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Makes all waiting tasks due. Returns the count. Like [`Self::retry`], it does not advance their backoff.
    pub(super) fn wake_all(&self) -> Result<usize, SqlError> {
        let sql = "UPDATE invoices_tasks SET retry_at = 0, body = json_set(body, '$.delays', max(body ->> 'delays' - 1, 0)) WHERE retry_at > 0";
        self.change.execute(sql, [])
    }

    /// Makes all failed tasks due. Returns the count.
    pub(super) fn retry_failed(&self) -> Result<usize, SqlError> {
        let sql = "UPDATE invoices_tasks SET state = 'waiting', retry_at = 0, body = json_set(body, '$.state', 'waiting', '$.delays', 0)
                   WHERE state <> 'done' AND state = 'failed'";
        self.change.execute(sql, [])
    }

    /// Returns the entries with a booking sequence number above `after` to the held state. Returns the count.
    pub(super) fn book_again(&self, after: i64) -> Result<usize, SqlError> {
        let sql = "UPDATE invoices_tasks SET booked = NULL, state = 'held', body = json_set(body, '$.state', 'held') WHERE booked > ?1";
        self.change.execute(sql, [after])
    }

    /// Starts a batch of waiting tasks that are due. Returns the count.
    pub(super) fn wake_due(&self) -> Result<usize, SqlError> {
        let sql = "SELECT id, place, lane, body FROM invoices_tasks
                   WHERE retry_at <= ?1 ORDER BY retry_at, id LIMIT ?2";
        self.start_all(self.tables().all(
            sql,
            [self.now.cast_signed(), BATCH_SIZE],
            store::task_row,
        )?)
    }

    /// Starts a batch of held entries. Returns the count.
    pub(super) fn release_on_hold(&self) -> Result<usize, SqlError> {
        let sql = "SELECT id, place, lane, body FROM invoices_tasks WHERE state <> 'done' AND state = 'held' ORDER BY id LIMIT ?1";
        self.start_all(self.tables().all(sql, [BATCH_SIZE], store::task_row)?)
    }

    fn start_all(&self, tasks: Vec<TaskRow>) -> Result<usize, SqlError> {
        let count = tasks.len();
        tasks
            .into_iter()
            .try_for_each(|row| self.start(row))
            .map(|()| count)
    }
}

fn set_state(task: &mut Task, state: TaskState) {
    invariants::assert_task_transition(&task.id, task.state, state);
    task.state = state;
}

/// Returns the backoff before a task's next attempt, or `None` if its retries are exhausted.
fn pause(task: &Task) -> Option<Duration> {
    let pause = PAUSES.get(task.delays as usize).copied();
    let seconds = match task.work {
        Work::Entry(_) | Work::Charge(_) => Some(pause.unwrap_or(u64::MAX).min(LONGEST_FOR_MONEY)),
        Work::Mail(_) | Work::Webhook { .. } => pause,
    };
    seconds.map(Duration::from_secs)
}
