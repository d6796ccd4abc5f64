//! Applies commands, as pure functions of the tables and the command.

mod bank;
mod bank_status;
mod booking;
mod dates;
mod files;
mod holds;
pub mod invariants;
mod legacy;
mod lines;
mod matching;
mod orders;
mod planted;
mod records;
mod responses;
mod restore;

pub use files::is_late;

use crate::{
    command::{Command, Done, Order, Targets},
    ids,
    interlock::ControlState,
    plan::Planner,
    rails::{Terms, Timetable},
    store,
    types::time,
};
use bytes::Bytes;
use holdfast_planted::planted;
use holdfast_tables::{
    Change, Migration, Reader, Schema, SqlError, TableService, params,
    rejection::{Applied, CommandError, conflict, not_found},
};

/// The maximum number of payouts that one command processes, plus those of one file.
pub const BATCH_SIZE: usize = 2_000;
/// The maximum seconds by which a planning node's clock may be ahead of the leader's.
const MAX_LEAD: i64 = 3_600;
/// The maximum number of findings that one command records.
const MAX_FINDINGS: usize = 20;

/// The payouts state machine, implemented as a table service.
#[derive(Clone, Copy, Debug, Default)]
pub struct Payouts;

impl TableService for Payouts {
    type Command = Command;
    type Outcome = Done;
    type Rejection = CommandError;

    const SCHEMA: Schema = Schema {
        name: "payouts",
        migrations: &[Migration {
            number: 1,
            name: "payouts",
            sql: include_str!("../schema/001-payouts.sql"),
        }],
    };
    const SINCE: u32 = 10;

    fn apply(&self, change: &mut Change<'_>, command: Command) -> Applied<Done> {
        let Command {
            now,
            actor,
            timetable,
            mut order,
            bytes,
        } = command;
        if planted!("sent-unchecked") && matches!(order, Order::EnableChecks) {
            return Ok(Done::default());
        }
        planted::before_command(change, &mut order, now)?;

        let mut context = ApplyContext::new(change, now, actor, timetable)?;
        let before = context.control;
        let done = context.execute(order, &bytes)?;
        if context.control != before {
            context.control.write(context.change)?;
        }
        Ok(done)
    }

    fn restored(&self, change: &mut Change<'_>) -> Result<(), SqlError> {
        let now = (change.time().as_nanos() / 1_000_000_000).cast_signed();
        let mut context = ApplyContext::new(change, now, String::new(), Timetable::default())?;
        // Without rails nothing can have been sent, and a service that is not in use should not start out paused.
        if context.planner.rails.is_empty() {
            return Ok(());
        }
        context.restored()?;
        context.control.write(context.change)
    }
}

/// Enables the rules of data version 30.
pub(crate) fn upgrade(change: &mut Change<'_>) -> Result<(), SqlError> {
    let now = (change.time().as_nanos() / 1_000_000_000).cast_signed();
    let mut context = ApplyContext::new(change, now, String::new(), Timetable::default())?;
    if std::mem::replace(&mut context.control.is_upgraded, true) {
        return Ok(());
    }
    if context.control.has_checks {
        context.index_recent_bills()?;
    }
    context.control.write(context.change)
}

/// The state for applying one command.
struct ApplyContext<'a, 'b> {
    change: &'a mut Change<'b>,
    /// The proposer's clock.
    clock: i64,
    /// The proposer's clock, or the last recorded time if that clock is suspect.
    now: i64,
    actor: String,
    planner: Planner<'b>,
    control: ControlState,
    findings: usize,
    /// The date in the bank report that is being applied.
    bank_day: Option<dates::BankDay>,
    memo: matching::Memo,
}

impl<'a, 'b> ApplyContext<'a, 'b> {
    fn new(
        change: &'a mut Change<'b>,
        clock: i64,
        actor: String,
        timetable: Timetable,
    ) -> Result<Self, SqlError> {
        let control = ControlState::read(**change)?;
        Ok(ApplyContext {
            planner: Planner::new(**change, timetable)?,
            now: control
                .seen
                .filter(|_| control.is_clock_suspect(clock))
                .unwrap_or(clock),
            findings: 0,
            bank_day: None,
            memo: matching::Memo::default(),
            change,
            clock,
            actor,
            control,
        })
    }

    fn tables(&self) -> Reader<'b> {
        **self.change
    }

    /// Returns the terms of a rail that has been used. Such a rail cannot be deleted.
    fn terms(&self, rail: &str) -> Result<&Terms, SqlError> {
        self.planner
            .rails
            .get(rail)
            .ok_or(SqlError::QueryReturnedNoRows)
    }

    /// Fails while payouts are paused.
    fn check_not_paused(&self) -> Applied {
        self.control
            .pause_reason(self.clock)
            .map_or(Ok(()), |reason| Err(conflict(reason)))
    }

    /// Fails if the proposer's clock is suspect, so that nothing is scheduled by it.
    fn check_clock(&self) -> Applied {
        let logged = (self.change.time().as_nanos() / 1_000_000_000).cast_signed();
        if self.clock > logged + MAX_LEAD {
            let clock_time = time(self.clock);
            let leaders = time(logged);
            return Err(conflict(format!(
                "clock skew: this node's clock reads {clock_time}, but the leader's reads {leaders}. Correct the clock that is wrong"
            )));
        }
        if self.control.is_clock_suspect(self.clock) {
            self.check_not_paused()
        } else {
            Ok(())
        }
    }

    /// Records a finding for an operator. Identical texts are recorded once.
    fn record_finding(&mut self, text: String) -> Result<(), SqlError> {
        if self.findings < MAX_FINDINGS {
            self.insert_finding(&ids::hashed(&[&text]), &text)?;
        }
        Ok(())
    }

    fn insert_finding(&mut self, id: &str, text: &str) -> Result<(), SqlError> {
        let sql = "INSERT OR IGNORE INTO payouts_findings (id, time, text, is_open) VALUES (?1, ?2, ?3, 1)";
        self.findings += self.change.execute(sql, params![id, self.now, text])?;
        Ok(())
    }

    fn execute(&mut self, order: Order, bytes: &Bytes) -> Applied<Done> {
        let counted_one = |()| Done::counted(1);
        match order {
            Order::Put {
                kind,
                id,
                members,
                defaults,
            } => self.put(&kind, &id, members, defaults).map(counted_one),
            Order::Remove { kind, id } => self.remove(&kind, &id).map(counted_one),
            Order::Create { specs, list } => self.create(specs, list),
            Order::Approve(targets @ Targets::List { .. }) => {
                self.for_each_payout(targets, Self::approve_in_list)
            }
            Order::Approve(targets) => self.for_each_payout(targets, Self::approve),
            Order::Cancel(targets) => self.for_each_payout(targets, Self::cancel),
            Order::Retry { payout, rail } => {
                self.with(&payout, |context, last| context.retry(last, rail))
            }
            Order::Recall { payout, reason } => {
                self.with(&payout, |context, attempt| context.recall(attempt, reason))
            }
            Order::Resolve {
                payout,
                outcome,
                note,
                overrules_debits,
            } => {
                // An end-to-end id may identify an attempt other than the current one.
                let named = store::attempt_by_end_to_end(self.tables(), &payout)?
                    .filter(|attempt| attempt.is_in_doubt() || attempt.more.rejection.is_some());
                self.with(&payout, |context, attempt| {
                    context.resolve(named.unwrap_or(attempt), outcome, note, overrules_debits)
                })
            }
            Order::Cut {
                rail,
                until,
                leaving,
                reservations,
            } => self.cut(&rail, until, leaving, &reservations),
            Order::Written { file, name } => self.written(file, name, bytes),
            Order::Staged {
                file,
                round,
                token,
                unreserved,
            } => self.staged(file, round, token, &unreserved),
            Order::HandedOver { file, token } => self.handed_over(file, &token),
            Order::Take { file, unreserved } => self.take(&file, &unreserved),
            Order::ResolveFile { file, verdict } => self.resolve_file(&file, verdict),
            Order::Booked {
                after,
                through,
                rejected,
            } => self.booked(after, through, rejected),
            Order::BookAgain => {
                self.control.booked = 0;
                Ok(Done::counted(1))
            }
            Order::Facts { name, facts, id } => self.take_facts(
                responses::Source {
                    name: &name,
                    id: &id,
                },
                facts,
            ),
            Order::ResponseImported(response) => self.record_response(&response),
            Order::Assign {
                line,
                to,
                ledger_account,
            } => self.assign(&line, &to, ledger_account).map(counted_one),
            Order::Dismiss { finding } => self.dismiss(finding),
            Order::Delivered { webhook, through } => {
                self.delivered(&webhook, through).map(counted_one)
            }
            Order::Tick => self.tick(),
            Order::Pause => {
                self.control.is_paused = true;
                Ok(Done::counted(1))
            }
            Order::Recovered => Ok(self.restored().map(counted_one)?),
            Order::Resume => Ok(self.resume().map(counted_one)?),
            Order::EnableChecks => self.enable_checks(),
        }
    }

    fn dismiss(&mut self, finding: Option<i64>) -> Applied<Done> {
        let closed = match finding {
            Some(row_id) => self.change.execute(
                "UPDATE payouts_findings SET is_open = 0 WHERE place = ?1",
                [row_id],
            )?,
            None => {
                let lists = self.change.execute(
                    "DELETE FROM payouts_records WHERE kind = ?1",
                    [store::kind::UNFINISHED],
                )?;
                lists
                    + self.change.execute(
                        "UPDATE payouts_findings SET is_open = 0 WHERE is_open = 1",
                        [],
                    )?
            }
        };
        match (finding, closed) {
            (Some(row_id), 0) => Err(not_found(format!("finding {row_id} not found"))),
            _ => Ok(Done::counted(closed)),
        }
    }

    fn delivered(&self, webhook: &str, through: i64) -> Applied {
        let known: Option<i64> = store::note(self.tables(), store::kind::DELIVERED, webhook)?;
        // A deleted webhook has no cursor, and must not get one again. A late report must not move it back.
        if known.is_some_and(|known| known < through) {
            store::write_note(self.change, store::kind::DELIVERED, webhook, &through)?;
        }
        Ok(())
    }

    fn tick(&mut self) -> Applied<Done> {
        // A suspect clock is never recorded. It would otherwise become the reference, and lift its own pause.
        if self.control.is_stale(self.clock) {
            self.control.seen = Some(self.clock);
        }
        // No ACH payout settles by time while paused: the clock may be wrong, or restored tables may lack its return.
        match self.control.pause_reason(self.clock) {
            Some(_) => Ok(Done::default()),
            None => self.settle_unreported(),
        }
    }
}
