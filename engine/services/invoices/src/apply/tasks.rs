//! Tasks: their order, their results, and their retries.
//!
//! The outbox retries a task for some seconds. After that it waits here, since a row of the outbox keeps the leader busy with its lease.

use super::{AT_ONCE, Desk};
use crate::{
    Mutant,
    command::{Applied, Report},
    store::{self, Placed, TaskRow, json, word},
    types::{EventKind, Task, TaskState, Work},
};
use holdfast_tables::{SqlError, params};
use std::time::Duration;

/// The pauses of a task that has not worked, in seconds: three days in all. Mail and webhooks are given up then.
const PAUSES: [u64; 10] = [
    10, 60, 300, 1_800, 7_200, 18_000, 36_000, 50_400, 72_000, 86_400,
];
/// The longest pause of an entry or a charge, which are never given up.
const LONGEST_FOR_MONEY: u64 = 1_800;
/// The number of lanes in the outbox for entries, so that many share a sync of the ledger's log.
const LEDGER_LANES: i64 = 24;

impl Desk<'_, '_> {
    /// Adds a task behind those of its invoice and lane.
    pub(super) fn add_task(&self, place: i64, id: String, work: Work) -> Result<(), SqlError> {
        let lane = match &work {
            Work::Entry(_) => format!("ledger {}", place % LEDGER_LANES),
            Work::Mail(_) => "mail".to_owned(),
            Work::Webhook { webhook, .. } => format!("webhook {webhook}"),
            Work::Charge(_) => "provider".to_owned(),
        };
        let task = Task {
            id,
            state: TaskState::Queued,
            work,
            delays: 0,
            reason: None,
        };
        let sql =
            "INSERT INTO invoices_tasks (place, lane, state, body) VALUES (?1, ?2, 'queued', ?3)";
        let row = self.change.insert(sql, params![place, lane, json(&task)])?;
        match self.has(Mutant::TasksOvertake) {
            true => self.start(TaskRow {
                row,
                place,
                lane,
                task,
            }),
            false => self.start_next(place, &lane),
        }
    }

    /// Starts the first task of a lane that has not ended, if it is queued.
    fn start_next(&self, place: i64, lane: &str) -> Result<(), SqlError> {
        let sql = "SELECT id, place, lane, body FROM invoices_tasks INDEXED BY invoices_tasks_by_invoice
                   WHERE place = ?1 AND lane = ?2 AND state NOT IN ('done', 'failed') ORDER BY id LIMIT 1";
        match self
            .tables()
            .first(sql, params![place, lane], store::task_row)?
        {
            Some(next) if next.task.state == TaskState::Queued => self.start(next),
            _ => Ok(()),
        }
    }

    fn start(&self, mut it: TaskRow) -> Result<(), SqlError> {
        it.task.state = TaskState::Running;
        self.change
            .enqueue(&it.lane, &it.row.to_le_bytes(), Duration::ZERO)?;
        self.keep_task(&it, None)
    }

    fn keep_task(&self, it: &TaskRow, retry_at: Option<u64>) -> Result<(), SqlError> {
        let sql = "UPDATE invoices_tasks SET state = ?2, retry_at = ?3, body = ?4 WHERE id = ?1";
        self.change
            .execute(
                sql,
                params![
                    it.row,
                    word(&it.task.state),
                    retry_at.map(u64::cast_signed),
                    json(&it.task)
                ],
            )
            .map(drop)
    }

    /// Takes in the result of a task's turn in the outbox.
    pub(super) fn settle(&mut self, row: i64, report: Report) -> Result<(), SqlError> {
        let mut it = store::task(self.tables(), row)?;
        if it.task.state != TaskState::Running {
            return Ok(());
        }
        let mut invoice = store::at(self.tables(), it.place)?;
        let failure = match (report, &mut it.task.work, &mut invoice) {
            (Report::NoLedger, ..) => {
                it.task.state = TaskState::Held;
                return self.keep_task(&it, None);
            }
            (Report::Later(reason), ..) => match pause(&it.task) {
                Some(pause) => return self.put_off(it, pause, reason),
                None => Some(reason),
            },
            (Report::Failed(reason), ..) => Some(reason),
            (Report::Prepared(intent), Work::Charge(charge), Some(invoice))
                if charge.amount <= invoice.summary.open =>
            {
                charge.intent = Some(intent);
                return self.start(it);
            }
            (Report::Prepared(_), ..) => {
                Some("the amount is no longer open, and was not charged".to_owned())
            }
            (Report::Charged(intent), Work::Charge(charge), Some(invoice)) => self
                .charged(invoice, &intent, charge.amount)
                .map(|()| None)?,
            (_, Work::Mail(mail), Some(invoice)) if mail.reminder.is_none() => {
                self.sent(invoice, &mail.to).map(|()| None)?
            }
            (_, Work::Webhook { body, .. }, _) => {
                body.clear();
                None
            }
            _ => None,
        };
        self.end(it, invoice, failure)
    }

    fn put_off(&self, mut it: TaskRow, pause: Duration, reason: String) -> Result<(), SqlError> {
        (it.task.state, it.task.reason) = (TaskState::Waiting, Some(reason));
        it.task.delays += 1;
        self.keep_task(&it, Some(self.now.saturating_add(pause.as_nanos() as u64)))
    }

    fn end(
        &mut self,
        mut it: TaskRow,
        invoice: Option<Placed>,
        failure: Option<String>,
    ) -> Result<(), SqlError> {
        it.task.state = if failure.is_some() {
            TaskState::Failed
        } else {
            TaskState::Done
        };
        it.task.reason = failure.clone();
        self.keep_task(&it, None)?;
        let event = match it.task.work {
            Work::Mail(_) => Some(EventKind::SendFailed),
            Work::Charge(_) => Some(EventKind::PaymentFailed),
            Work::Entry(_) | Work::Webhook { .. } => None,
        };
        if let (Some(event), Some(mut invoice), Some(_)) = (event, invoice, &failure) {
            self.record(&mut invoice, event, failure, None, |_| ())?;
        }
        self.start_next(it.place, &it.lane)
    }

    /// Tries an invoice's waiting tasks now, and its failed webhooks once more. Mail and charges are asked for anew.
    pub(super) fn retry(&mut self, invoice: &mut Placed) -> Applied {
        for mut it in store::tasks(self.tables(), invoice.place)? {
            match (it.task.state, &it.task.work) {
                (TaskState::Waiting | TaskState::Held, _) => self.start(it)?,
                (TaskState::Failed, Work::Webhook { .. }) => {
                    (it.task.state, it.task.delays) = (TaskState::Queued, 0);
                    self.keep_task(&it, None)?;
                    self.start_next(it.place, &it.lane)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Makes all waiting tasks due. Returns their number.
    pub(super) fn retry_all(&self) -> Result<usize, SqlError> {
        self.change.execute(
            "UPDATE invoices_tasks SET retry_at = 0 WHERE retry_at IS NOT NULL",
            [],
        )
    }

    /// Starts some waiting tasks whose time has come. Returns their number.
    pub(super) fn wake_due(&self) -> Result<usize, SqlError> {
        let sql = "SELECT id, place, lane, body FROM invoices_tasks
                   WHERE retry_at <= ?1 ORDER BY retry_at, id LIMIT ?2";
        self.start_all(self.tables().all(
            sql,
            [self.now.cast_signed(), AT_ONCE],
            store::task_row,
        )?)
    }

    /// Starts some held entries. Returns their number.
    pub(super) fn release_held(&self) -> Result<usize, SqlError> {
        let sql = "SELECT id, place, lane, body FROM invoices_tasks WHERE state <> 'done' AND state = 'held' ORDER BY id LIMIT ?1";
        self.start_all(self.tables().all(sql, [AT_ONCE], store::task_row)?)
    }

    fn start_all(&self, tasks: Vec<TaskRow>) -> Result<usize, SqlError> {
        let count = tasks.len();
        tasks
            .into_iter()
            .try_for_each(|it| self.start(it))
            .map(|()| count)
    }
}

/// The pause before a task's next turn, or `None` if it is given up.
fn pause(task: &Task) -> Option<Duration> {
    let pause = PAUSES.get(task.delays as usize).copied();
    let seconds = match task.work {
        Work::Entry(_) | Work::Charge(_) => Some(pause.unwrap_or(u64::MAX).min(LONGEST_FOR_MONEY)),
        Work::Mail(_) | Work::Webhook { .. } => pause,
    };
    seconds.map(Duration::from_secs)
}
