//! Client commands on payouts.

use super::{ApplyContext, BATCH_SIZE};
use crate::{
    command::{Done, OVERRULES_SINCE, PayoutSpec, Targets},
    fact::{BankStatus, Rejection},
    ids::{self, SPAN},
    plan::Plan,
    select_attempts,
    store::{self, Attempt, Book, Mark, More, Ordered, Step, json, kind},
    types::{Account, Outcome, Rail, Reason, Record, Status},
};
use holdfast_money::Date;
use holdfast_planted::planted;
use holdfast_tables::{
    SqlError, params,
    rejection::{Applied, conflict, not_found, separated},
};

/// The actor on a node without API keys.
const ANONYMOUS: &str = "anonymous";

impl ApplyContext<'_, '_> {
    pub(super) fn create(
        &mut self,
        specs: Vec<PayoutSpec>,
        list: Option<(String, usize)>,
    ) -> Applied<Done> {
        self.check_clock()?;
        match &list {
            Some((list, 0)) => store::delete_note(self.change, kind::UNFINISHED, list).map(drop)?,
            Some((list, left)) => {
                store::write_note(self.change, kind::UNFINISHED, list, &(self.now, left))?
            }
            None => {}
        }
        let list = list.as_ref().map(|(list, _)| list.as_str());
        self.control.seen.get_or_insert(self.now);
        let mut done = Done::default();
        for mut spec in specs {
            // Before planning, so that a retry succeeds even if the payout could no longer be planned.
            if let Some(row_id) = self.planner.known(&spec)? {
                done.row_id = row_id;
                continue;
            }
            let plan = self.planner.plan(&spec)?;
            let id = spec
                .id
                .get_or_insert_with(|| format!("PO-{}", ids::letters(self.change.new_id())));
            self.change.concerns(list.unwrap_or(id));
            let code = ids::code(id);
            let source = spec
                .source
                .clone()
                .unwrap_or_else(|| Book::Owed.of(spec.currency.code()));
            spec.payee = plan.payee.clone();
            let ordered = Ordered {
                spec,
                maker: self.actor.clone(),
                list: None,
            };
            let sql =
                "INSERT INTO payouts_orders (code, list, source, body) VALUES (?1, ?2, ?3, ?4)";
            done.row_id = self
                .change
                .insert(sql, params![code, list, source, json(&ordered)])?;
            self.begin(done.row_id * SPAN + 1, (code, source), &ordered.spec, plan)?;
            done.count += 1;
        }
        Ok(done)
    }

    /// Creates attempt `id` for the order with the given code and source, and requests its reservation.
    pub(super) fn begin(
        &mut self,
        id: i64,
        (code, source): (String, String),
        spec: &PayoutSpec,
        mut plan: Plan,
    ) -> Result<(), SqlError> {
        if cfg!(debug_assertions) && id % SPAN > 1 {
            let earlier = store::attempts_of(self.tables(), id / SPAN)?;
            debug_assert!(
                earlier.iter().all(|attempt| attempt.status.is_unpaid()),
                "a new attempt follows only unpaid ones: attempt {id} of {code}"
            );
        }

        let maker = (plan.needs > 0).then(|| self.actor.clone());
        if self.was_forgotten(&code, id, spec.amount)? {
            plan.needs = plan.needs.max(1);
        }
        let is_company = plan.payee.company == Some(true);
        let mut attempt = Attempt {
            id,
            status: if planted!("sent-unreserved") && plan.needs == 0 {
                Status::Approved
            } else {
                Status::Created
            },
            since: self.now,
            amount: spec.amount,
            fee: plan.fee,
            needs: plan.needs,
            earliest: spec.on.map_or(0, Date::number),
            // With a suspect clock, the planned departure could be years away.
            due: Some(if self.now == self.clock {
                plan.slot.departs
            } else {
                self.now
            }),
            arrives: plan.slot.arrives.number(),
            file: None,
            trace: None,
            marks: Mark::Counts as i64,
            more: More {
                payee: (plan.payee != spec.payee).then_some(plan.payee),
                maker,
                rules: plan.rules,
                ..More::default()
            },
            rail: plan.rail,
            code,
            source,
        };
        if is_company {
            attempt.mark(Mark::Company);
        }
        let account = self.terms(&attempt.rail)?.account.id.clone();
        self.note_use(Rail::KIND, &attempt.rail)?;
        self.note_use(Account::KIND, &account)?;
        attempt.insert(self.change)?;
        self.check_new(&mut attempt)?;
        self.book(&attempt, Step::Reserve)
    }

    /// Finds a payout and applies `act` to its current attempt. `act` returns whether it changed anything.
    pub(super) fn with(
        &mut self,
        payout: &str,
        act: impl FnOnce(&mut Self, Attempt) -> Applied<bool>,
    ) -> Applied<Done> {
        let attempt = store::find(self.tables(), payout)?;
        self.change.concerns(payout);
        Ok(Done {
            row_id: attempt.payout_row_id(),
            count: act(self, attempt)?.into(),
            left: 0,
        })
    }

    /// Applies `act` to a payout or to one chunk of a list. `act` must not write anything before it fails.
    pub(super) fn for_each_payout(
        &mut self,
        targets: Targets,
        act: fn(&mut Self, Attempt) -> Applied<bool>,
    ) -> Applied<Done> {
        let (list, after) = match targets {
            Targets::Payout(payout) => return self.with(&payout, act),
            Targets::List { list, after } => (list.to_ascii_uppercase(), after),
        };
        let sql = "SELECT place FROM payouts_orders WHERE list = ?1 AND place > ?2 ORDER BY place LIMIT ?3";
        let row_ids: Vec<i64> =
            self.tables()
                .all(sql, params![list, after, BATCH_SIZE as i64], |row| {
                    row.get(0)
                })?;
        if row_ids.is_empty() && after == 0 {
            return Err(not_found(format!("list `{list}` not found")));
        }
        self.change.concerns(list);
        let mut done = Done::default();
        let mut rejection = None;
        for row_id in row_ids {
            let counts =
                select_attempts!("WHERE a.id BETWEEN ?1 * 16 AND ?1 * 16 + 15 AND a.marks & ?2");
            let attempt =
                self.tables()
                    .one(counts, [row_id, Mark::Counts as i64], Attempt::from_row)?;
            done.row_id = row_id;
            match separated(act(self, attempt))? {
                Ok(has_changed) => done.count += u32::from(has_changed),
                Err(reason) => (done.left, rejection) = (done.left + 1, rejection.or(Some(reason))),
            }
        }
        // If nothing changed, the error is more useful than a count of 0.
        match rejection {
            Some(reason) if done.count == 0 && after == 0 && (done.left as usize) < BATCH_SIZE => {
                Err(conflict(reason.words()))
            }
            _ => Ok(done),
        }
    }

    /// Approves a payout as part of a list. A held payout must be approved individually.
    pub(super) fn approve_in_list(&mut self, attempt: Attempt) -> Applied<bool> {
        if attempt.is(Mark::OnHold) && attempt.needs > 0 {
            return Err(conflict(crate::view::describe_hold(
                self.tables(),
                &attempt,
            )?));
        }
        self.approve(attempt)
    }

    pub(super) fn approve(&mut self, mut attempt: Attempt) -> Applied<bool> {
        self.check_clock()?;
        let actor = &self.actor;
        let name = &attempt.code;
        // A retry does not count as a second approval. Anonymous callers cannot be told apart, so they get the error
        // below.
        if attempt.more.approvals.contains(actor) && (actor != ANONYMOUS || attempt.needs == 0) {
            return Ok(false);
        }
        if attempt.status.is_unpaid() {
            return Err(conflict(format!("{name} is {}", attempt.status)));
        }
        let is_on_hold_in_file = attempt.status == Status::Batched && attempt.is(Mark::OnHold);
        if attempt.needs == 0 || attempt.status > Status::AwaitingApproval && !is_on_hold_in_file {
            return Ok(false);
        }
        let mut rules = self
            .planner
            .rules
            .iter()
            .filter(|rule| attempt.more.rules.contains(&rule.id));
        let closed = rules.find(|rule| {
            rule.approvers
                .as_ref()
                .is_some_and(|all| !all.is_empty() && !all.contains(actor))
        });
        if let Some(rule) = closed {
            return Err(conflict(format!(
                "API key {actor} is not an approver for rule `{}`",
                rule.id
            )));
        }
        if attempt.more.approvals.contains(actor) {
            return Err(conflict(format!(
                "{name} needs a different approver, and approvers can be distinguished only by API key"
            )));
        }
        if attempt.more.maker.as_ref() == Some(actor)
            && actor != ANONYMOUS
            && !planted!("maker-approves")
        {
            return Err(conflict(format!(
                "API key {actor} created {name}, so a different key must approve it"
            )));
        }
        attempt.more.approvals.push(actor.clone());
        attempt.needs -= 1;
        if attempt.needs == 0 {
            self.release(&mut attempt)?;
        }
        let slot = self.planner.timetable.slot(&attempt.rail, 0);
        // The planned departure may have passed while the payout waited for its approvals.
        if let Some(slot) = slot.filter(|slot| {
            attempt.needs == 0 && !is_on_hold_in_file && Some(slot.departs) > attempt.due
        }) {
            attempt.due = Some(slot.departs);
            attempt.arrives = slot.arrives.number();
        }
        // An attempt in `Created` still lacks its reservation. `booked` advances it once the ledger confirms that.
        if attempt.needs == 0 && attempt.status == Status::AwaitingApproval {
            self.set_status(&mut attempt, Status::Approved);
        }
        attempt.update(self.change)?;
        Ok(true)
    }

    pub(super) fn cancel(&mut self, mut attempt: Attempt) -> Applied<bool> {
        let name = attempt.code.clone();
        match attempt.status {
            Status::Cancelled => return Ok(false),
            Status::Batched | Status::Sent if planted!("cancelled-in-file") => {}
            // The set of payouts in a file is fixed, and its bytes may already be on their way.
            Status::Batched => {
                return Err(conflict(format!(
                    "{name} is already in a payment file. Use `engine payouts resolve-file` to withdraw the whole file"
                )));
            }
            status if status.is_unpaid() => {
                return Err(conflict(format!("{name} is already {status}")));
            }
            status if status > Status::Batched => {
                return Err(conflict(format!(
                    "{name} is {status}, so it can only be recalled"
                )));
            }
            _ => {}
        }
        self.end_and_void(&mut attempt, Status::Cancelled, None)?;
        Ok(true)
    }

    pub(super) fn retry(&mut self, mut last: Attempt, rail: Option<String>) -> Applied<bool> {
        self.check_clock()?;
        let name = &last.code;
        let attempts = store::attempts_of(self.tables(), last.payout_row_id())?;
        // All attempts count, not only the last: the bank may have paid an earlier one after it had ended.
        if let Some(open) = attempts.iter().find(|attempt| !attempt.status.is_unpaid()) {
            return Err(conflict(format!(
                "{name} is {}, so another attempt could pay it twice",
                open.status
            )));
        }
        if let Some(end) = attempts
            .iter()
            .find(|attempt| attempt.is_in_doubt())
            .map(Attempt::end_to_end)
        {
            return Err(conflict(format!(
                "the bank also reports {end} as paid, so another attempt could pay it twice. Ask the bank, and `resolve` {end}"
            )));
        }
        let number = attempts.len() as i64 + 1;
        // An attempt's id is its payout's row id times `SPAN`, plus its number. This one would be in the next payout's
        // range.
        if number == SPAN {
            return Err(conflict(format!(
                "{name} has reached the limit of {} attempts: create a new payout",
                attempts.len()
            )));
        }
        let spec = store::ordered(self.tables(), last.payout_row_id())?.spec;
        let again = PayoutSpec {
            rail: rail.or(spec.rail.clone()),
            arrive_by: None,
            ..spec.clone()
        };
        let plan = self.planner.plan(&again)?;
        // Exactly one attempt of a payout is current, and `begin` marks the new one.
        last.unmark(Mark::Counts);
        last.update(self.change)?;
        self.begin(
            last.payout_row_id() * SPAN + number,
            (last.code, last.source),
            &spec,
            plan,
        )?;
        Ok(true)
    }

    /// Applies a bank outcome reported by an operator.
    pub(super) fn resolve(
        &mut self,
        mut attempt: Attempt,
        outcome: Outcome,
        note: String,
        overrules_debits: bool,
    ) -> Applied<bool> {
        let reason = Reason::words(format!("resolved by {}: {note}", self.actor));
        if attempt.status.is_unpaid() && attempt.is_in_doubt() {
            if overrules_debits && attempt.is(Mark::Suspect) {
                self.change.require_version(OVERRULES_SINCE)?;
                attempt.mark(Mark::Overruled);
            }
            return self.end_doubt(attempt, outcome);
        }
        if attempt.more.rejection.is_some() {
            return Ok(self.end_dispute(attempt, outcome, reason)?);
        }
        let name = &attempt.code;
        let status = attempt.status;
        let is_at_bank = matches!(status, Status::Sent | Status::Accepted);
        match (outcome, status) {
            (Outcome::Settled, Status::Settled)
            | (Outcome::Failed, Status::Failed)
            | (Outcome::Returned, Status::Returned) => Ok(false),
            // After a restore, the bank may have paid an attempt that the tables show as unsent.
            (Outcome::Settled, _)
                if is_at_bank
                    || status == Status::AwaitingApproval && self.control.was_restored =>
            {
                Ok(self.apply_status(attempt, &BankStatus::Settled)?)
            }
            (Outcome::Returned, _) if is_at_bank || status == Status::Settled => Ok(self
                .apply_status(
                    attempt,
                    &BankStatus::Returned(Rejection {
                        reason,
                        ..Rejection::default()
                    }),
                )?),
            (Outcome::Failed, _) if is_at_bank => Ok(self
                .end_and_void(&mut attempt, Status::Failed, Some(reason))
                .map(|()| true)?),
            (Outcome::Failed, Status::Settled) => Err(conflict(format!(
                "{name} is settled: if the funds came back, resolve it as `returned`"
            ))),
            _ => Err(conflict(format!(
                "{name} is {status} and is not awaiting a bank response"
            ))),
        }
    }

    /// Applies an operator's decision to an attempt with conflicting bank reports.
    fn end_doubt(&mut self, mut attempt: Attempt, outcome: Outcome) -> Applied<bool> {
        attempt.unmark(Mark::Suspect);
        match outcome {
            Outcome::Settled if attempt.is(Mark::Posted) => {
                return Err(conflict(format!(
                    "{} was already returned once: leave the payout unchanged, and `assign` the line to its source account",
                    attempt.end_to_end()
                )));
            }
            Outcome::Settled => self.revive(&mut attempt)?,
            _ => attempt.mark(Mark::CameBack),
        }
        self.save(&mut attempt)?;
        Ok(true)
    }
}
