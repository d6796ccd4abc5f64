//! The check before money leaves, and the work that the service does by itself: reserving, batching and handing over.

use super::{AttemptId, CONFLICT, Delivery, Hold, Model, Prediction, Status, StatusUpdate};
use crate::payouts::{
    calendar::{DAY, QUARTER_HOUR},
    catalog::{Party, Rail, Scheme},
};
use std::collections::BTreeSet;

impl Model {
    pub fn is_blocked(&self, payee: &Party) -> bool {
        self.notices
            .get(&payee.key())
            .is_some_and(|notice| notice.is_blocked)
    }

    pub fn corrected(&self, payee: Party) -> Party {
        self.notices
            .get(&payee.key())
            .map_or(payee, |notice| notice.correction.apply(payee))
    }

    /// Returns the other payouts that have the same amount and reference.
    pub fn lookalikes(&self, index: usize) -> Vec<usize> {
        let bill = |payout: usize| {
            let order = &self.payouts[payout].order;
            let reference = order
                .reference
                .as_ref()?
                .to_lowercase()
                .replace([' ', '-'], "");
            Some((order.amount, order.currency, reference))
        };
        let own = bill(index);
        let amount = self.payouts[index].order.amount;
        let others = (0..self.payouts.len())
            .filter(|other| *other != index && self.payouts[*other].order.amount == amount);
        others
            .filter(|other| own.is_some() && bill(*other) == own)
            .collect()
    }

    fn is_duplicate_of(&self, id: AttemptId, other: usize) -> bool {
        let attempts = &self.payouts[other].attempts;
        let has_same_account = attempts
            .iter()
            .any(|attempt| attempt.payee.key() == self[id].payee.key());
        let Some(paid) = attempts
            .iter()
            .rfind(|attempt| attempt.may_be_paid())
            .filter(|_| has_same_account)
        else {
            return false;
        };
        // The later of two payouts is the duplicate, unless it has left without anyone knowing of the earlier one.
        let is_known_copy = id.1 == 0 && paid.approval.holds.contains(&Hold::Duplicate);
        if other > id.0 && (paid.status < Status::Batched || is_known_copy) {
            return false;
        }

        let first = &self.payouts[other.min(id.0)].order;
        let second = &self.payouts[other.max(id.0)].order;
        if first.list.is_some() && second.run.is_some() && second.run != first.run {
            return false;
        }
        let digits = second
            .reference
            .iter()
            .flat_map(|text| text.matches(char::is_numeric));
        let conditions = [
            digits.count() >= 4,
            (self[id].slot.arrives - paid.slot.arrives).abs() < 5,
            first.list != second.list && (first.is_row_without_id() || second.is_row_without_id()),
        ];
        conditions.iter().filter(|holds| **holds).count() >= 2
    }

    /// Runs the check before money leaves. Returns whether the attempt is held.
    pub(super) fn check(&mut self, id: AttemptId) -> bool {
        let payee = self[id].payee;
        let is_current =
            |stored: &Party| [payee.key(), self.corrected(payee).key()].contains(&stored.key());
        let has_changed = |recipient| !self.recipients.get(recipient).is_some_and(is_current);
        let mut others = self.attempts(id.0).filter(|other| *other != id);
        let reasons = [
            (
                Hold::OtherAttemptPaid,
                others.any(|other| self[other].may_be_paid()),
            ),
            (
                Hold::NotReserved,
                self[id].status == Status::Batched && !self[id].is_reserved,
            ),
            (Hold::Blocked, self.is_blocked(&payee)),
            (
                Hold::RecipientChanged,
                self.order(id).recipient.is_some_and(has_changed),
            ),
            (
                Hold::Duplicate,
                self.lookalikes(id.0)
                    .iter()
                    .any(|other| self.is_duplicate_of(id, *other)),
            ),
        ];

        let attempt = &mut self[id];
        for (hold, applies) in reasons {
            if applies && attempt.approval.holds.insert(hold) {
                attempt.approval.is_on_hold = true;
                attempt.require_approval();
            }
        }
        attempt.approval.is_on_hold
    }

    /// Does all the work that is due.
    pub fn run_worker(&mut self) {
        for id in self.select(|attempt| attempt.status == Status::Created) {
            match (self[id].is_reserved, self[id].approval.missing) {
                (false, _) => self.end_locally(id, Status::Failed),
                (true, 0) => self[id].status = Status::Approved,
                (true, _) => self[id].status = Status::AwaitingApproval,
            }
        }
        if self.is_paused {
            return;
        }

        for rail in self.enabled_rails() {
            self.batch(rail, self.now);
        }
        if !self.is_outbox_down {
            self.deliver_files();
        }
        for id in self
            .select(|attempt| attempt.status.is_at_bank() && attempt.reports.deadline <= self.now)
        {
            if self.rail(id).scheme.is_ach() {
                self.report(id, StatusUpdate::Settled);
            }
        }
    }

    fn enabled_rails(&self) -> Vec<&'static str> {
        self.rails
            .values()
            .filter(|rail| rail.is_enabled)
            .map(|rail| rail.id)
            .collect()
    }

    /// Batches ahead of schedule. Returns the numbers of batched and of deferred payouts.
    pub fn send_now(&mut self, only: Option<&'static str>) -> Prediction<(usize, usize)> {
        let rails = only.map_or_else(|| self.enabled_rails(), |rail| vec![rail]);
        let mut totals = (0, 0);
        for rail in rails {
            if self.is_paused || !self.rails[rail].is_enabled {
                return Err(CONFLICT);
            }
            let (batched, deferred) = self.batch(rail, i64::MAX);
            totals = (totals.0 + batched, totals.1 + deferred);
        }
        Ok(totals)
    }

    fn batch(&mut self, rail: &'static str, until: i64) -> (usize, usize) {
        let mut due = self.select(|attempt| {
            attempt.status == Status::Approved
                && attempt.rail == rail
                && attempt.slot.departs <= until
        });
        if due.is_empty() {
            return (0, 0);
        }
        due.sort_by_key(|id| self[*id].slot.departs);

        let rail = self.rails[rail].clone();
        let (day, _) = rail.hours.cut_off(self.now);
        let next_day = rail.hours.next(rail.hours.end_of(day));
        let mut batched = 0;
        let mut deferred = 0;
        for id in due {
            let is_early = self.order(id).on.is_some_and(|on| on > day);
            if is_early && self[id].slot.departs > self.now {
                continue;
            }

            let total = self.sent.get(&(rail.id, day)).unwrap_or(&0) + self.order(id).amount;
            if is_early || rail.daily_limit.is_some_and(|limit| total > limit) {
                if self[id].slot.departs < next_day.departs {
                    self[id].slot = next_day;
                    deferred += 1;
                }
            } else if !self[id].is_reserved {
                self.end_locally(id, Status::Failed);
                self.expect_finding(self.end_to_end(id));
            } else if !self.check(id) {
                self.sent.insert((rail.id, day), total);
                self.add_to_file(id, &rail, day);
                batched += 1;
            }
        }
        (batched, deferred)
    }

    fn add_to_file(&mut self, id: AttemptId, rail: &Rail, day: i64) {
        if rail.scheme == Scheme::Test {
            return self.pay_on_test_rail(id);
        }

        let hours = &rail.hours;
        let arrives = hours.add_banking_days(day, hours.days);
        let deadline = match rail.scheme {
            Scheme::Ach | Scheme::AchSameDay => hours.end_of(arrives),
            Scheme::SepaInstant | Scheme::Instant => self.now + QUARTER_HOUR,
            _ => hours.end_of(hours.add_banking_days(arrives, 2)),
        };
        let (date, payee) = if rail.scheme.is_ach() {
            (arrives, self.corrected(self[id].payee))
        } else {
            (day, self[id].payee)
        };
        let timeout = deadline - self.now;

        let attempt = &mut self[id];
        attempt.status = Status::Batched;
        attempt.slot.arrives = arrives;
        attempt.delivery = Some(Delivery {
            file: None,
            trace: None,
            date,
            payee,
            timeout,
            is_handed_over: false,
        });
    }

    fn pay_on_test_rail(&mut self, id: AttemptId) {
        self[id].status = Status::Sent;
        self[id].reports.deadline = self.now + 5 * DAY;
        let update = match self.order(id).reference.as_deref().unwrap_or_default() {
            text if text.contains("test-fail") => StatusUpdate::Rejected(None),
            text if text.contains("test-return") => StatusUpdate::Returned(None),
            text if text.contains("test-silent") => StatusUpdate::Received,
            _ => StatusUpdate::Settled,
        };
        self.report(id, update);
    }

    /// Returns the files that have not been handed over or withdrawn.
    pub fn unsent_files(&self) -> Vec<String> {
        let batched = self.select(|attempt| attempt.status == Status::Batched);
        let files: BTreeSet<&str> = batched.iter().filter_map(|id| self[*id].file()).collect();
        files.into_iter().map(str::to_owned).collect()
    }

    fn deliver_files(&mut self) {
        for file in self.unsent_files() {
            let attempts = self.in_file(&file);
            if !attempts.iter().any(|id| self[*id].approval.is_on_hold) {
                self.hand_over_unless_on_hold(&attempts);
            }
        }
        // The names of the newest files are not known yet. Each rail has one.
        for rail in self.enabled_rails() {
            let new = self.select(|attempt| {
                attempt.status == Status::Batched
                    && attempt.file().is_none()
                    && attempt.rail == rail
            });
            self.hand_over_unless_on_hold(&new);
        }
    }

    /// Returns whether the attempts of a file were handed over.
    fn hand_over_unless_on_hold(&mut self, attempts: &[AttemptId]) -> bool {
        let on_hold = attempts.iter().filter(|id| self.check(**id)).count();
        if on_hold == 0 {
            self.hand_over(attempts);
        }
        on_hold == 0
    }

    pub fn hand_over(&mut self, attempts: &[AttemptId]) {
        let now = self.now;
        for id in attempts {
            let attempt = &mut self[*id];
            let delivery = attempt.delivery.as_mut().expect("it is in a file");
            delivery.is_handed_over = true;
            attempt.reports.deadline = now + delivery.timeout;
            attempt.status = Status::Sent;
        }
    }

    pub fn take(&mut self, file: &str) -> Prediction {
        let attempts = self.in_file(file);
        let is_waiting = attempts
            .iter()
            .all(|id| self[*id].status == Status::Batched);
        if self.is_paused || !is_waiting || !self.hand_over_unless_on_hold(&attempts) {
            return Err(CONFLICT);
        }
        Ok(())
    }

    /// Returns whether the bank has reported an attempt of the file as paid. ACH settles without such a report.
    pub fn is_known_to_be_paid(&self, file: &str) -> bool {
        self.in_file(file).into_iter().any(|id| {
            let reports = &self[id].reports;
            let is_assumed = self.rail(id).scheme.is_ach()
                && self[id].status == Status::Settled
                && !reports.is_debited
                && !reports.is_confirmed;
            reports.was_settled && !is_assumed
        })
    }

    pub fn withdraw(&mut self, file: &str) -> Prediction {
        if self.is_known_to_be_paid(file) {
            return Err(CONFLICT);
        }
        self.withdrawn.insert(file.to_owned());
        for id in self.in_file(file) {
            if !self[id].status.is_unpaid() {
                self.end_locally(id, Status::Failed);
            }
        }
        Ok(())
    }

    /// Moves the payouts that wait for a rail to its next departure, after a change of its terms.
    pub fn reschedule(&mut self, rail: &str) {
        let next = self.rails[rail].hours.next(self.now);
        for id in self.select(|attempt| attempt.rail == rail && attempt.status < Status::Batched) {
            let is_scheduled = self.order(id).on.is_some_and(|on| on > self.now / DAY);
            if self[id].slot.departs > self.now && !is_scheduled {
                self[id].slot = next;
            }
        }
    }

    /// Resumes after a restore: every payout that could have been sent since the backup awaits approval.
    pub fn resume_after_restore(&mut self) {
        self.is_paused = false;
        for id in self.select(|attempt| attempt.status == Status::Approved) {
            if self.order(id).on.is_none_or(|on| on <= self.now / DAY + 5) {
                self[id].require_approval();
                self.expect_finding("after the restored backup".to_owned());
            }
        }
    }
}

impl super::Attempt {
    pub(super) fn require_approval(&mut self) {
        self.approval.missing = self.approval.missing.max(1);
        self.approval.approved_by.clear();
        if self.status == Status::Approved {
            self.status = Status::AwaitingApproval;
        }
    }
}
