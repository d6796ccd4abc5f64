//! The lifecycle of a payment file: cut, written, staged, handed over.

use super::{ApplyContext, BATCH_SIZE, holds::Admission, invariants};
use crate::{
    command::{Done, Reservations},
    fact::{BankStatus, Rejection},
    ids,
    interlock::DAY,
    rails::{Leaving, Terms},
    select_attempts,
    store::{self, Attempt, FileRow, Mark, Step, Waiting, kind},
    types::{FileState, FileVerdict, Format, Reason, RecallState, Scheme, Status, time},
};
use holdfast_banking::TimeOfDay;
use holdfast_money::Date;
use holdfast_planted::planted;
use holdfast_tables::{
    SqlError, params,
    rejection::{Applied, conflict, not_found},
};
use std::collections::BTreeSet;

/// The maximum number of files that one command creates.
const FILES_PER_BATCH: usize = 100;
/// The days past its date after which a file may be too old for the bank, and the number of withdrawn files tracked for
/// removal from outboxes.
const STALE_DAYS: i64 = 1;
const MAX_WITHDRAWN: usize = 100;
/// The age in seconds below which a file is never late. Instant payouts are also sent just before midnight.
const MIN_LATE_AGE: i64 = 15 * 60;
/// ACH limits: the total of one file, the highest trace number, and files per account per day.
const MAX_ACH_TOTAL: i64 = 999_999_999_999;
const MAX_TRACE: i64 = 9_999_999;
const ACH_FILES_A_DAY: i64 = 36;

/// Returns true if a file's date has passed at the bank. `apply` knows no time zones, so this adds the file's age in
/// seconds to the bank's local time of its creation.
pub fn is_late((day, created): (Date, TimeOfDay), age: i64, date: Date) -> bool {
    let seconds = i64::from(created.hour) * 3_600 + i64::from(created.minute) * 60 + age;
    age >= MIN_LATE_AGE && day.number() + seconds / DAY > date.number()
}

impl ApplyContext<'_, '_> {
    /// Reads a counter that resets to 0 each day.
    fn daily_counter(&self, kind: &str, id: &str, day: Date) -> Result<i64, SqlError> {
        let known: Option<(Date, i64)> = store::note(self.tables(), kind, id)?;
        Ok(known
            .filter(|(known, _)| *known >= day)
            .map_or(0, |(_, number)| number))
    }

    /// Batches payouts into files. In the result, `left` counts payouts that a limit deferred to the next banking day,
    /// and `place` is the last payout that the check stopped.
    pub(super) fn cut(
        &mut self,
        rail: &str,
        until: i64,
        leaving: Leaving,
        reservations: &Reservations,
    ) -> Applied<Done> {
        self.check_not_paused()?;
        let terms = self.enabled_terms(rail)?;
        let mut done = Done::default();
        let sent_before = self.daily_counter(kind::SENT, rail, leaving.day)?;
        let mut sent = sent_before;
        let mut after = (i64::MIN, 0);
        let eligible = Waiting {
            rail,
            until,
            day: leaving.day.number(),
            now: self.now,
        };
        let mut has_unverified = false;
        for _ in 0..FILES_PER_BATCH {
            let waiting = store::waiting(self.tables(), &eligible, after, terms.file_size())?;
            if waiting.is_empty() || has_unverified || done.count as usize >= BATCH_SIZE {
                break;
            }
            let is_ach = terms.scheme.is_ach();
            let is_full = is_ach
                && self.daily_counter(kind::ACH_FILES, &terms.account.id, leaving.local.0)?
                    >= ACH_FILES_A_DAY;
            // One offset entry must be able to hold the total.
            let max_total = if terms.options.balanced == Some(true) {
                holdfast_nacha::MAX_AMOUNT
            } else {
                MAX_ACH_TOTAL
            };
            let mut chosen = Vec::new();
            let mut total = 0;
            for attempt in waiting {
                let Attempt { id, amount, .. } = attempt;
                if is_ach && total + amount > max_total {
                    break;
                }
                after = (attempt.due.unwrap_or_default(), id);
                if is_full
                    || sent.saturating_add(amount) > terms.daily_limit
                    || attempt.earliest > leaving.day.number()
                {
                    done.left += u32::from(self.defer(id, leaving)?);
                    continue;
                }
                // After the limits, so that only attempts that would leave now are checked, and stopped ones use up no
                // limit.
                match self.admit(attempt, reservations)? {
                    Admission::Passed => {
                        total += amount;
                        sent = sent.saturating_add(amount);
                        chosen.push(id);
                    }
                    Admission::Stopped if planted!("stopped-payout-batched") => chosen.push(id),
                    Admission::Stopped => done.row_id = id / ids::SPAN,
                    Admission::Unverified => has_unverified = true,
                }
            }
            done.count += chosen.len() as u32;
            if terms.scheme == Scheme::Test {
                for id in chosen {
                    self.simulate_bank(id)?;
                }
            } else if !chosen.is_empty() {
                self.fill(&terms, leaving, &chosen, total)?;
            }
        }
        if sent != sent_before {
            store::write_note(self.change, kind::SENT, rail, &(leaving.day, sent))?;
        }
        Ok(done)
    }

    fn enabled_terms(&self, rail: &str) -> Applied<Terms> {
        match self.planner.rails.get(rail) {
            None => Err(not_found(format!("rail `{rail}` not found"))),
            Some(terms) if terms.is_enabled() => Ok(terms.clone()),
            Some(_) => Err(conflict(format!("rail `{rail}` is disabled"))),
        }
    }

    /// Defers an attempt to the next banking day. Returns false if it was not due earlier.
    fn defer(&self, id: i64, leaving: Leaving) -> Result<bool, SqlError> {
        let (departs, arrives) = leaving.next_day;
        let sql = "UPDATE payouts_attempts SET due = ?2, arrives = ?3 WHERE id = ?1 AND due < ?2";
        Ok(self.change.execute(sql, [id, departs, arrives.number()])? > 0)
    }

    fn new_file(&mut self, terms: &Terms, leaving: Leaving, payouts: usize, total: i64) -> FileRow {
        FileRow {
            row_id: 0,
            id: format!("HF{}", ids::letters(self.change.new_id())),
            state: FileState::Cut,
            since: self.now,
            created: self.now,
            rail: terms.rail.id.clone(),
            scheme: terms.scheme,
            format: terms.format,
            account: terms.account.clone(),
            currency: terms.currency,
            payouts: payouts as u32,
            total,
            leaving,
            batch_booking: terms.rail.batch_booking == Some(true),
            description: terms.rail.description.clone(),
            offset_trace: None,
            is_version_3: terms.options.pain_version == Some(3),
            modifier: 0,
            recalls: None,
            name: None,
            round: 0,
            token: None,
        }
    }

    fn fill(
        &mut self,
        terms: &Terms,
        leaving: Leaving,
        attempts: &[i64],
        total: i64,
    ) -> Result<(), SqlError> {
        let mut file = self.new_file(terms, leaving, attempts.len(), total);
        let is_ach = terms.scheme.is_ach();
        if is_ach {
            let earlier =
                self.daily_counter(kind::ACH_FILES, &terms.account.id, leaving.local.0)?;
            store::write_note(
                self.change,
                kind::ACH_FILES,
                &terms.account.id,
                &(leaving.local.0, earlier + 1),
            )?;
            // Banks recognize a duplicate ACH file by its date and modifier, so each file of the day needs its own.
            debug_assert!(
                earlier < ACH_FILES_A_DAY,
                "an ACH file needs an unused modifier: {earlier} files were cut today"
            );
            file.modifier = earlier as u32;
        }
        let is_balanced = terms.options.balanced == Some(true);
        if is_balanced {
            let trace = (self.control.traces + attempts.len() as i64) % MAX_TRACE + 1;
            file.offset_trace = Some(trace as u32);
        }
        file.insert(self.change)?;
        for id in attempts {
            let trace = is_ach.then_some(self.control.traces % MAX_TRACE + 1);
            self.control.traces += i64::from(is_ach);
            let sql = "UPDATE OR FAIL payouts_attempts SET status = ?6, since = ?2, due = NULL, arrives = ?3, file = ?4, trace = ?5 WHERE id = ?1 AND status = ?7";
            let batched = self.change.execute(
                sql,
                params![
                    id,
                    self.now,
                    leaving.arrives.number(),
                    file.row_id,
                    trace,
                    Status::Batched as i64,
                    Status::Approved as i64
                ],
            )?;
            assert_eq!(
                batched, 1,
                "only an approved attempt is put into a file: attempt {id}, file {}",
                file.id
            );
        }
        self.control.traces += 2 * i64::from(is_balanced);
        Ok(())
    }

    /// Simulates the bank for an attempt on the test rail.
    fn simulate_bank(&mut self, id: i64) -> Result<(), SqlError> {
        let reference = store::ordered(self.tables(), id / ids::SPAN)?
            .spec
            .reference
            .unwrap_or_default();
        let rejection = Rejection::words("its reference has asked the test rail for that");
        let progress = match () {
            () if reference.contains("test-fail") => {
                vec![BankStatus::Received, BankStatus::Rejected(rejection)]
            }
            () if reference.contains("test-return") => {
                vec![
                    BankStatus::Received,
                    BankStatus::Settled,
                    BankStatus::Returned(rejection),
                ]
            }
            () if reference.contains("test-silent") => vec![BankStatus::Received],
            () => vec![BankStatus::Received, BankStatus::Settled],
        };
        for progress in progress {
            store::attempt(self.tables(), id)?
                .map(|attempt| self.apply_status(attempt, &progress))
                .transpose()?;
        }
        Ok(())
    }

    pub(super) fn set_state(&self, file: &mut FileRow, state: FileState) -> Result<Done, SqlError> {
        invariants::assert_file_transition(&file.id, file.state, state);
        file.state = state;
        file.since = self.now;
        file.update(self.change)?;
        Ok(Done {
            row_id: file.row_id,
            count: 1,
            left: 0,
        })
    }

    pub(super) fn written(&mut self, row_id: i64, name: String, deflated: &[u8]) -> Applied<Done> {
        let mut file = store::file(self.tables(), row_id)?;
        // The first rendering wins. A second one may differ, and the bank must never see two versions of a file.
        if file.name.is_some() {
            return Ok(Done::default());
        }
        self.change.execute(
            "INSERT INTO payouts_contents VALUES (?1, ?2)",
            params![row_id, deflated],
        )?;
        file.name = Some(name);
        // A restore may have moved the file to `Staged` already, and writing it must not make it sendable again.
        let state = file.state.max(FileState::Written);
        Ok(self.set_state(&mut file, state)?)
    }

    /// Fails while payouts are paused. Recalls are exempt, since a recall may be the reason for the pause.
    fn check_not_paused_for(&self, file: &FileRow) -> Applied {
        if file.recalls.is_some() {
            Ok(())
        } else {
            self.check_not_paused()
        }
    }

    pub(super) fn staged(
        &mut self,
        row_id: i64,
        round: u32,
        token: String,
        unreserved: &BTreeSet<i64>,
    ) -> Applied<Done> {
        let mut file = store::file(self.tables(), row_id)?;
        self.check_not_paused_for(&file)?;
        // This is the fence that replaces a lease: only the first copy of the current round is accepted, however many
        // nodes have staged one.
        if (file.state, file.round) != (FileState::Written, round)
            || !self.admit_file(&file, unreserved)?
        {
            return Ok(Done::default());
        }
        file.token = Some(token);
        if self.control.is_upgraded {
            self.warn_if_late(&file)?;
        } else if file.recalls.is_none() && self.now / DAY > file.date().number() + STALE_DAYS {
            self.record_finding(format!(
                "the file {} leaves late: it asks for {}. Make sure that the bank takes it",
                file.id,
                file.date()
            ))?;
        }
        Ok(self.set_state(&mut file, FileState::Staged)?)
    }

    /// Records a finding if a file is handed over after its date, which banks may reject.
    fn warn_if_late(&mut self, file: &FileRow) -> Result<(), SqlError> {
        let age = self.now - file.created;
        if file.recalls.is_some() || !is_late(file.leaving.local, age, file.date()) {
            return Ok(());
        }

        self.record_finding(format!(
            "the file {id} leaves late, at {}: it asks for {}. Make sure that the bank takes it. Otherwise, run `engine \
             payouts resolve-file {id} withdrawn` and `retry` its payouts",
            time(self.now),
            file.date(),
            id = file.id
        ))
    }

    pub(super) fn handed_over(&mut self, row_id: i64, token: &str) -> Applied<Done> {
        let mut file = store::file(self.tables(), row_id)?;
        if file.state == FileState::Withdrawn && file.token.as_deref() == Some(token) {
            self.record_finding(format!("the file {} was withdrawn while it went into the outbox. Take it out, or have the bank stop it", file.id))?;
        }
        // Accept any token: a copy from an earlier round also counts as delivered.
        if file.state >= FileState::HandedOver {
            return Ok(Done::default());
        }

        // The move may follow the staging by days, if the member was down.
        let was_staged_late = file.state == FileState::Staged
            && is_late(file.leaving.local, file.since - file.created, file.date());
        if self.control.is_upgraded && !was_staged_late {
            self.warn_if_late(&file)?;
        }
        Ok(self.hand_over(&mut file)?)
    }

    /// Records that the bank has received a file, and starts the response timeout.
    pub(super) fn hand_over(&self, file: &mut FileRow) -> Result<Done, SqlError> {
        // `max` keeps a status that a faster bank response has already advanced.
        let sql = "UPDATE payouts_attempts SET status = max(status, ?4), since = ?2, due = ?3 WHERE file = ?1 AND status < ?5";
        self.change.execute(
            sql,
            [
                file.row_id,
                self.now,
                self.now + file.leaving.timeout,
                Status::Sent as i64,
                Status::Settled as i64,
            ],
        )?;
        self.set_state(file, FileState::HandedOver)
    }

    /// Hands a file to a client. If the file is held, returns a `count` of 0, because an error would roll back the
    /// hold.
    pub(super) fn take(&mut self, id: &str, unreserved: &BTreeSet<i64>) -> Applied<Done> {
        let mut file = store::find_file(self.tables(), id)?;
        self.check_not_paused_for(&file)?;
        self.change.concerns(id);
        match file.state {
            FileState::Written if !self.admit_file(&file, unreserved)? => Ok(Done {
                row_id: file.row_id,
                ..Done::default()
            }),
            FileState::Written => {
                if self.control.is_upgraded {
                    self.warn_if_late(&file)?;
                }
                Ok(self.hand_over(&mut file)?)
            }
            FileState::Cut => Err(conflict("the file has not been written yet: try again")),
            FileState::Withdrawn => Err(conflict("the file was withdrawn")),
            _ => Err(conflict(format!(
                "the file was already sent at {} and must not reach the bank twice. Use `engine payouts export` to get a copy",
                time(file.since)
            ))),
        }
    }

    pub(super) fn attempts_in(&self, file: &FileRow) -> Result<Vec<Attempt>, SqlError> {
        self.tables().all(
            select_attempts!("WHERE a.file = ?1 ORDER BY a.id"),
            [file.row_id],
            Attempt::from_row,
        )
    }

    pub(super) fn resolve_file(&mut self, id: &str, verdict: FileVerdict) -> Applied<Done> {
        let mut file = store::find_file(self.tables(), id)?;
        self.change.concerns(id);
        let attempts = self.attempts_in(&file)?;
        // ACH settles without confirmation from the bank.
        let is_assumed = |attempt: &Attempt| {
            attempt.status == Status::Settled
                && file.scheme.is_ach()
                && !attempt.is(Mark::Debited)
                && !attempt.is(Mark::Confirmed)
        };
        let paid = attempts
            .iter()
            .find(|attempt| attempt.is(Mark::Posted) && !is_assumed(attempt));
        let known = paid.or(attempts
            .iter()
            .find(|attempt| attempt.status > Status::Sent && !is_assumed(attempt)));
        let rejection = |attempt: &Attempt| {
            Err(conflict(format!(
                "the bank has received the file: {} is {}",
                attempt.end_to_end(),
                attempt.status
            )))
        };
        match (verdict, file.state) {
            (FileVerdict::Withdrawn, FileState::Withdrawn)
            | (FileVerdict::Arrived, FileState::HandedOver) => Ok(Done {
                row_id: file.row_id,
                ..Done::default()
            }),
            (FileVerdict::Lost, FileState::Cut | FileState::Written) => Ok(Done {
                row_id: file.row_id,
                ..Done::default()
            }),
            (_, FileState::Withdrawn) => Err(conflict("the file was withdrawn")),
            (FileVerdict::Arrived, _) => Ok(self.hand_over(&mut file)?),
            (FileVerdict::Settled, _) => {
                self.update_file_attempts(&file, &BankStatus::Settled)?;
                Ok(Done {
                    row_id: file.row_id,
                    count: 1,
                    left: 0,
                })
            }
            (FileVerdict::Lost, _) => known.map_or(Ok(()), rejection).and_then(|()| {
                // The new round voids copies that are still being staged for the old one.
                file.round += 1;
                file.token = None;
                let state = if file.name.is_some() {
                    FileState::Written
                } else {
                    FileState::Cut
                };
                Ok(self.set_state(&mut file, state)?)
            }),
            (FileVerdict::Withdrawn, _) => {
                paid.map_or(Ok(()), rejection)?;
                self.withdraw(attempts)?;
                self.retract(&file)?;
                Ok(self.set_state(&mut file, FileState::Withdrawn)?)
            }
        }
    }

    /// Schedules a withdrawn file for removal from the outbox, if it was put there.
    fn retract(&mut self, file: &FileRow) -> Result<(), SqlError> {
        let Some(name) = file.name.clone().filter(|_| file.token.is_some()) else {
            return Ok(());
        };
        self.record_finding(format!("the withdrawn file {name} is taken out of the outbox if it is still there. Before a retry, make sure that the bank will not pay it"))?;
        let mut all: Vec<(String, String)> =
            store::note(self.tables(), kind::WITHDRAWN, "")?.unwrap_or_default();
        all.insert(0, (file.id.clone(), name));
        all.truncate(MAX_WITHDRAWN);
        store::write_note(self.change, kind::WITHDRAWN, "", &all)
    }

    fn withdraw(&mut self, attempts: Vec<Attempt>) -> Result<(), SqlError> {
        let reason = Reason::words(format!("its file was withdrawn by {}", self.actor));
        for mut attempt in attempts
            .into_iter()
            .filter(|attempt| !attempt.status.is_unpaid())
        {
            // Only an assumed ACH settlement gets here. Its reservation is posted, so it is reversed instead of voided.
            if attempt.status == Status::Settled {
                self.dated(self.cancellation_day(&attempt)?, |context| {
                    context.book(&attempt, Step::Withdrawal)?;
                    context.book(&attempt, Step::FeeBack)
                })?;
                // If the bank pays after all, the statement dates only that payment.
                self.freeze_dates(&attempt)?;
                attempt.unmark(Mark::Posted);
                self.end_locally(&mut attempt, Status::Failed, Some(reason.clone()))?;
            } else {
                self.end_and_void(&mut attempt, Status::Failed, Some(reason.clone()))?;
            }
        }
        Ok(())
    }

    /// Applies a bank status to all unfinished attempts in a file. Returns the number of changes.
    pub(super) fn update_file_attempts(
        &mut self,
        file: &FileRow,
        update: &BankStatus,
    ) -> Result<usize, SqlError> {
        let was_under_way = file.state < FileState::HandedOver;
        // Any status of the file proves that the bank has it, even if the handover was never recorded.
        if was_under_way {
            self.hand_over(&mut file.clone())?;
        }
        let mut count = usize::from(was_under_way);
        let is_planted = planted!("latest-report-wins");
        let attempts = self.attempts_in(file)?;
        // A file-level status excludes the attempts that the bank rejected, unless it rejected all of them.
        let is_for_all = attempts.iter().all(|attempt| attempt.status.is_unpaid())
            && matches!(update, BankStatus::Settled | BankStatus::Credited);
        for attempt in attempts {
            if attempt.status < Status::Settled
                || attempt.is(Mark::EndedHere)
                || is_for_all
                || is_planted
            {
                count += usize::from(self.apply_status(attempt, update)?);
            }
        }
        Ok(count)
    }

    /// Creates a recall file for an attempt.
    pub(super) fn recall(&mut self, mut attempt: Attempt, reason: String) -> Applied<bool> {
        let terms = self.terms(&attempt.rail)?.clone();
        let name = &attempt.code;
        let file = attempt
            .file
            .filter(|_| (Status::Sent..=Status::Settled).contains(&attempt.status));
        if attempt
            .more
            .recall
            .is_some_and(|state| state != RecallState::Rejected)
        {
            return Ok(false);
        }
        if attempt.status < Status::Batched {
            return Err(conflict(format!(
                "{name} has not been sent: cancel it instead"
            )));
        }
        if terms.scheme.is_ach() {
            return Err(conflict(
                "ACH does not support recalls: ask the bank for a reversal, and `resolve` the payout as returned",
            ));
        }
        let Some(file) = file else {
            return Err(conflict(format!(
                "{name} is {} and is not in a file that was sent to a bank",
                attempt.status
            )));
        };
        let file = store::file(self.tables(), file)?;
        let mut recall = FileRow {
            format: Format::Camt056,
            recalls: Some((attempt.id, reason)),
            ..self.new_file(&terms, file.leaving, 1, attempt.amount)
        };
        recall.insert(self.change)?;
        attempt.more.recall = Some(RecallState::Requested);
        attempt.update(self.change)?;
        Ok(true)
    }
}
