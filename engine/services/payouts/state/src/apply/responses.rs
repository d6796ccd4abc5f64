//! Applies facts from bank responses to the attempts that they refer to.

use super::{ApplyContext, MAX_FINDINGS, dates::BankDay, matching::max_charges};
use crate::{
    command::Done,
    fact::{About, AchEntry, BankStatus, Cause, Fact},
    formats::UNIDENTIFIED_REMEDY,
    ids, select_attempts,
    store::{self, Attempt, FileRow, Mark, json},
    types::{ImportedResponse, Notice, Payee, Reason, RecallState, Record, Status},
};
use holdfast_money::Currency;
use holdfast_planted::planted;
use holdfast_tables::{SqlError, params, rejection::Applied};

/// The effect of a fact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    New,
    Duplicate,
    Unmatched,
}

/// The reason why a fact matches no attempt, with a description of the payment that the bank refers to.
#[derive(Debug, thiserror::Error)]
enum Mismatch {
    #[error("{0} with another amount than the payout has. It was not used")]
    Amount(String),
    #[error("{0}, which is no payout of this node")]
    Unknown(String),
}

impl From<bool> for Effect {
    fn from(is_new: bool) -> Effect {
        if is_new {
            Effect::New
        } else {
            Effect::Duplicate
        }
    }
}

/// The file that a fact comes from.
#[derive(Clone, Copy)]
pub(super) struct Source<'a> {
    pub name: &'a str,
    /// The hash of its content.
    pub id: &'a str,
}

impl ApplyContext<'_, '_> {
    /// Records a finding about a file from a bank. Banks reuse names, so the same text about another file is a new
    /// finding.
    fn find_in(&mut self, source: Source<'_>, text: String) -> Result<(), SqlError> {
        if !self.control.is_upgraded {
            return self.record_finding(text);
        }
        // A rejection is exempt from the limit, because its payout would otherwise seem to be on its way.
        if self.findings < MAX_FINDINGS || text.ends_with(UNIDENTIFIED_REMEDY) {
            self.insert_finding(&ids::hashed(&[source.id, &text]), &text)?;
        }
        Ok(())
    }

    /// Applies facts. In the result, `left` counts the unmatched ones.
    pub(super) fn take_facts(&mut self, source: Source<'_>, facts: Vec<Fact>) -> Applied<Done> {
        self.change.concerns(source.name);
        let mut done = Done::default();
        for fact in facts {
            let findings = self.findings;
            let effect = self.take_fact(source, fact)?;
            done.count += u32::from(effect == Effect::New);
            done.left += u32::from(effect == Effect::Unmatched || self.findings > findings);
        }
        self.write_statements()?;
        Ok(done)
    }

    fn take_fact(&mut self, source: Source<'_>, fact: Fact) -> Result<Effect, SqlError> {
        let name = source.name;
        let about = match fact {
            Fact::Line(line) => return self.take_line(line),
            Fact::Balances(balances) => return self.take_balances(&balances),
            Fact::File { id, status: update } => {
                return self.apply_file_status(source, &id, &update);
            }
            Fact::Odd(text) => {
                return self
                    .find_in(source, format!("{name}: {text}"))
                    .map(|()| Effect::Unmatched);
            }
            Fact::Attempt { ref about, .. }
            | Fact::Corrected { ref about, .. }
            | Fact::Recall { ref about, .. } => about,
        };
        let attempt = match self.attempt_about(about)? {
            Ok(attempt) => attempt,
            Err(reason) => {
                self.note_forgotten(about)?;
                let mut text = format!("{name} tells of {reason}");
                if let Fact::Attempt {
                    status: BankStatus::Rejected(rejection) | BankStatus::Returned(rejection),
                    ..
                } = &fact
                    && self.control.is_upgraded
                {
                    text += &format!(
                        ". The bank rejects or returns it ({}). {UNIDENTIFIED_REMEDY}",
                        rejection.reason
                    );
                }
                return self.find_in(source, text).map(|()| Effect::Unmatched);
            }
        };
        // An ACH rejection has no standard code for a duplicate, so it may concern only the second copy of a file.
        if let Fact::Attempt {
            status: BankStatus::Rejected(rejection),
            ..
        } = &fact
            && self.control.is_upgraded
            && about.ach.is_some()
            && attempt.status < Status::Settled
            && let Some(file) = attempt.file
            && store::file(self.tables(), file)?.round > 0
        {
            let text = format!(
                "{name} rejects {} ({}), whose file was sent again, so the bank may still pay the first copy. \
                 {UNIDENTIFIED_REMEDY}",
                attempt.end_to_end(),
                rejection.reason
            );
            return self.find_in(source, text).map(|()| Effect::Unmatched);
        }
        if let Some((amount, currency)) = about.returned
            && self.control.has_checks
            && currency == self.terms(&attempt.rail)?.currency
            && attempt.amount.saturating_sub(amount) > max_charges(attempt.amount, currency)
        {
            return self.take_partial_return(attempt, amount, currency);
        }
        // Money comes back neither before it has left nor after the report.
        let day = match about.returned_on {
            Some(date) => {
                let earliest = self.expected_day(&attempt)?;
                Some(BankDay::Credit(
                    date.number().max(earliest).min(self.today()),
                ))
            }
            None => None,
        };
        Ok(match fact {
            Fact::Attempt { status: update, .. } => self
                .dated(day, |context| context.apply_status(attempt, &update))?
                .into(),
            Fact::Corrected {
                corrected, other, ..
            } => self.correct(attempt, corrected, other)?.into(),
            Fact::Recall { state, reason, .. } => self.note_recall(attempt, state, &reason)?.into(),
            _ => unreachable!("the other variants do not refer to an attempt"),
        })
    }

    /// Keeps an attempt settled after a partial return, so that its source cannot draw the whole amount again.
    fn take_partial_return(
        &mut self,
        attempt: Attempt,
        amount: i64,
        currency: Currency,
    ) -> Result<Effect, SqlError> {
        self.record_finding(format!(
            "only {} of the {} of {} comes back, so it counts as paid. When a statement shows the credit, \
             `engine payouts assign LINE --ledger-account {}` books it to the source",
            currency.show(amount),
            currency.show(attempt.amount),
            attempt.end_to_end(),
            attempt.source
        ))?;
        self.apply_status(attempt, &BankStatus::Settled)?;
        Ok(Effect::Unmatched)
    }

    /// Finds the attempt that a bank refers to, or describes the references if none matches.
    fn attempt_about(&self, about: &About) -> Result<Result<Attempt, Mismatch>, SqlError> {
        let (found, name) = match about {
            About {
                ach: Some(entry), ..
            } => (
                self.attempt_of_entry(entry, about.amount)?,
                format!("the ACH entry {:015}", entry.trace),
            ),
            About {
                end_to_end: Some(end),
                ..
            } => (
                store::attempt_by_end_to_end(self.tables(), end)?,
                format!("the payment {end}"),
            ),
            About { file: Some(id), .. } => {
                // The file identifies the payment only if it has no other.
                let file = store::file_by_id(self.tables(), id)?.filter(|file| file.payouts == 1);
                let only = match file {
                    Some(FileRow {
                        recalls: Some((attempt, _)),
                        ..
                    }) => store::attempt(self.tables(), attempt)?,
                    Some(file) => self.attempts_in(&file)?.pop(),
                    None => None,
                };
                (only, format!("a payment in {id} without its end-to-end id"))
            }
            _ => (None, "a payment without references".to_owned()),
        };
        Ok(match found {
            Some(attempt) if about.amount.is_some_and(|amount| amount != attempt.amount) => {
                Err(Mismatch::Amount(name))
            }
            found => found.ok_or(Mismatch::Unknown(name)),
        })
    }

    /// Finds an attempt by the id in its ACH entry. Banks need not echo that id, so the trace number is the fallback.
    /// Trace numbers wrap after ten million entries, so the account must match too.
    fn attempt_of_entry(
        &self,
        entry: &AchEntry,
        amount: Option<i64>,
    ) -> Result<Option<Attempt>, SqlError> {
        if planted!("return-by-amount") {
            return self.tables().first(
                select_attempts!("WHERE a.trace IS NOT NULL AND a.amount = ?1 ORDER BY a.id"),
                [amount],
                Attempt::from_row,
            );
        }
        let named = ids::attempt_of_ach_id(&entry.id)
            .map(|id| store::attempt(self.tables(), id))
            .transpose()?
            .flatten();
        // The id decodes to a row id, which a restore may have reused for another payout. The whole id must match.
        if let Some(attempt) = named.filter(|attempt| {
            ids::ach_id(&attempt.code, attempt.id).eq_ignore_ascii_case(&entry.id)
        }) {
            return Ok(Some(attempt));
        }
        let sql = select_attempts!("WHERE a.trace = ?1 ORDER BY a.id DESC LIMIT 10");
        for attempt in
            self.tables()
                .all(sql, [(entry.trace % 10_000_000) as i64], Attempt::from_row)?
        {
            let actual_payee = attempt
                .payee(&store::ordered(self.tables(), attempt.payout_row_id())?)
                .clone();
            let is_same = |payee: &Payee| {
                let number = payee.account_number.as_deref().unwrap_or_default();
                number
                    .trim_start_matches('0')
                    .eq_ignore_ascii_case(entry.account.trim().trim_start_matches('0'))
            };
            if is_same(&actual_payee) || is_same(&store::corrected(self.tables(), actual_payee)?) {
                return Ok(Some(attempt));
            }
        }
        Ok(None)
    }

    fn apply_file_status(
        &mut self,
        source: Source<'_>,
        id: &str,
        update: &BankStatus,
    ) -> Result<Effect, SqlError> {
        let text = match (store::file_by_id(self.tables(), id)?, update) {
            (None, BankStatus::Rejected(rejection)) => {
                let mut text = format!(
                    "{} rejects the message {id}, which is no file of this node ({})",
                    source.name, rejection.reason
                );
                if self.control.is_upgraded {
                    text += &format!(". {UNIDENTIFIED_REMEDY}");
                }
                return self.find_in(source, text).map(|()| Effect::Unmatched);
            }
            // A bank may forward an order under its own id.
            (None, _) => return Ok(Effect::Duplicate),
            (Some(file), BankStatus::Rejected(rejection)) if file.recalls.is_some() => {
                format!("the bank rejects the recall {id} ({})", rejection.reason)
            }
            (Some(file), BankStatus::Rejected(rejection))
                if rejection.cause == Cause::Duplicate && !planted!("duplicate-fails") =>
            {
                // The bank rejects only the second copy, which proves that it has the first. Failing the payouts would
                // invite a retry that pays them twice.
                self.update_file_attempts(&file, &BankStatus::Received)?;
                format!(
                    "the bank has had the file {id} twice ({}). Make sure that it pays the first one",
                    rejection.reason
                )
            }
            // The rejection may apply to a second copy, while the bank pays the rest of the first.
            (Some(file), BankStatus::Rejected(rejection))
                if self.control.has_checks
                    && self
                        .attempts_in(&file)?
                        .iter()
                        .any(|attempt| attempt.is(Mark::Posted)) =>
            {
                format!(
                    "the bank rejects the file {id} ({}), and has reported payouts of it as paid. Ask the bank, and \
                     `engine payouts resolve` those that it does not pay",
                    rejection.reason
                )
            }
            (Some(file), _) => return Ok((self.update_file_attempts(&file, update)? > 0).into()),
        };
        self.record_finding(text).map(|()| Effect::Unmatched)
    }

    /// Stores a notification of change, to be applied to later files for this account.
    fn correct(
        &mut self,
        attempt: Attempt,
        corrected: Payee,
        other: Option<String>,
    ) -> Result<bool, SqlError> {
        let id = attempt
            .payee(&store::ordered(self.tables(), attempt.payout_row_id())?)
            .key();
        if let Some(other) = other {
            self.record_finding(format!(
                "the bank of {} wants a change that is not made by itself: {other}",
                attempt.end_to_end()
            ))?;
        }
        let known: Notice = store::record(self.tables(), &id)?.unwrap_or_default();
        let merged = known.corrected.clone().unwrap_or_default().with(corrected);
        let notice = Notice {
            id,
            corrected: (merged != Payee::default()).then_some(merged),
            ..known.clone()
        };
        let is_new = notice.corrected != known.corrected;
        if is_new {
            store::write_note(self.change, Notice::KIND, &notice.id, &notice)?;
        }
        Ok(self.apply_status(attempt, &BankStatus::Received)? || is_new)
    }

    fn note_recall(
        &mut self,
        mut attempt: Attempt,
        state: RecallState,
        reason: &Reason,
    ) -> Result<bool, SqlError> {
        let is_new = match (attempt.more.recall, state) {
            // Responses arrive in any order, so a late one must not undo a decision, and an accepted recall is final.
            (Some(_), RecallState::Requested) | (Some(RecallState::Accepted), _) => false,
            (known, state) => known != Some(state),
        };
        if is_new {
            attempt.more.recall = Some(state);
            if state == RecallState::Rejected
                && attempt.status <= Status::Settled
                && !attempt.is(Mark::Explained)
            {
                attempt.more.reason = Some(Reason {
                    text: format!("the recall was refused: {}", reason.text),
                    ..reason.clone()
                });
            }
            attempt.update(self.change)?;
        }
        Ok(is_new)
    }

    /// Records a bank response file, and retries the unmatched lines that it may have explained.
    pub(super) fn record_response(&mut self, response: &ImportedResponse) -> Applied<Done> {
        self.change.concerns(&response.name);
        let source = Source {
            name: &response.name,
            id: &response.id,
        };
        for fault in &response.faults {
            self.find_in(source, format!("{}: {fault}", response.name))?;
        }
        let sql = "INSERT OR IGNORE INTO payouts_answers (id, body) VALUES (?1, ?2)";
        self.change
            .execute(sql, params![response.id, json(response)])?;
        Ok(Done::counted(self.match_again()?))
    }
}
