//! Stores and books statement lines as data version 19 did. These rules must not change.
//!
//! They replay old logs, and serve the lines that those have left open. The [bank book](super::bank) has all other lines.

use super::{ApplyContext, matching::Match, responses::Effect};
use crate::{
    fact::{Balances, Line},
    ids,
    store::{self, Book, OpenLine, Statements, Step, column, json, kind, line_state},
    types::{Account, Record},
};
use holdfast_bank_state::account::Balance;
use holdfast_money::Currency;
use holdfast_planted::planted;
use holdfast_tables::{
    SqlError, params,
    rejection::{Applied, conflict, invalid, not_found},
};

/// The number of unmatched lines of each kind that are retried after a bank response.
const MATCHED_AGAIN: i64 = 200;

impl ApplyContext<'_, '_> {
    /// Finds our account by the identifier that the bank uses for it.
    fn account_named(
        &mut self,
        name: &str,
        currency: Option<Currency>,
    ) -> Result<Option<(String, Currency)>, SqlError> {
        self.read_accounts()?;
        let is_it = |account: &&Account| {
            let number = account.iban.as_ref().or(account.account_number.as_ref());
            let is_named = number.is_some_and(|number| {
                number
                    .trim_start_matches('0')
                    .eq_ignore_ascii_case(name.trim_start_matches('0'))
            });
            is_named && (currency.is_none() || currency == account.currency)
        };
        let found = self.memo.accounts.iter().flatten().find(is_it);
        let found = found.and_then(|account| Some((account.id.clone(), account.currency?)));
        match &found {
            Some((id, _)) => self.note_use(Account::KIND, id)?,
            None => self.record_finding(format!("a statement is for the account {name}, which is none of ours. Add it with `set-account`, and read the file again"))?,
        }
        Ok(found)
    }

    fn statements(&mut self, account: &str) -> Result<&mut Statements, SqlError> {
        if !self.memo.statements.contains_key(account) {
            let known = store::note(self.tables(), kind::STATEMENTS, account)?;
            self.memo
                .statements
                .insert(account.to_owned(), known.unwrap_or_default());
        }
        Ok(self
            .memo
            .statements
            .get_mut(account)
            .expect("it was put there"))
    }

    pub(super) fn write_statements(&self) -> Result<(), SqlError> {
        let mut changed = self.memo.statements.iter();
        changed.try_for_each(|(account, statements)| {
            store::write_note(self.change, kind::STATEMENTS, account, statements)
        })
    }

    fn line(&self, id: &str) -> Result<Option<(i64, Option<OpenLine>)>, SqlError> {
        self.tables().first(
            "SELECT state, body FROM payouts_lines WHERE id = ?1",
            [id],
            |row| {
                let state = row.get(0)?;
                Ok((
                    state,
                    (state < line_state::MATCHED)
                        .then(|| column(row, 1))
                        .transpose()?,
                ))
            },
        )
    }

    fn write_line(&self, id: &str, state: i64, open: Option<&OpenLine>) -> Result<(), SqlError> {
        let values = params![id, state, open.map(json)];
        if self.change.execute(
            "INSERT OR IGNORE INTO payouts_lines (id, state, body) VALUES (?1, ?2, ?3)",
            values,
        )? == 0
        {
            self.change.execute(
                "UPDATE payouts_lines SET state = ?2, body = ?3 WHERE id = ?1",
                values,
            )?;
        }
        Ok(())
    }

    pub(super) fn take_line(&mut self, mut line: Line) -> Result<Effect, SqlError> {
        let Some((account, _)) = self.account_named(&line.account, Some(line.currency))? else {
            return Ok(Effect::Unmatched);
        };
        if planted!("line-again") {
            line.id = format!("{}-{}", line.id, self.change.index());
        }
        match self.line(&line.id)? {
            None => {}
            // A statement line replaces the corresponding notification line.
            Some((line_state::DISMISSED, _)) if !line.is_notification => {}
            Some((_, Some(open))) if open.line.is_notification && !line.is_notification => {}
            Some((_, open)) => {
                return Ok(if open.is_some() {
                    Effect::Unmatched
                } else {
                    Effect::Duplicate
                });
            }
        }
        let found = self.match_line(&account, &line)?;
        if !line.is_notification {
            let statements = self.statements(&account)?;
            statements.lines = statements.lines.saturating_add(line.amount);
        }
        let (state, reason) = match found {
            Match::Suspect(reason) => self
                .suspect(&line, false)
                .map(|()| (line_state::SUSPECT, reason))?,
            Match::Foreign => (line_state::FOREIGN, "it names no payout".to_owned()),
            found => {
                let is_new = self.settle_line(&account, &line, found, (Step::Line, Book::Bank))?;
                // A matched notification is not recorded, so that its statement line is still booked.
                if !line.is_notification {
                    self.write_line(&line.id, line_state::MATCHED, None)?;
                }
                return Ok((is_new || !line.is_notification).into());
            }
        };
        // The bank account must equal the statement even without a match, so the amount waits in suspense.
        self.book_line(
            &line,
            Step::Line,
            [&Book::Bank.of(&account), &Book::Suspense.of(&account)],
        )?;
        self.write_line(
            &line.id.clone(),
            state,
            Some(&OpenLine {
                account,
                line,
                reason,
            }),
        )?;
        Ok(Effect::Unmatched)
    }

    fn book_line(&self, line: &Line, step: Step, accounts: [&str; 2]) -> Result<(), SqlError> {
        // The statement repeats a notification's line, and booking both would count it twice.
        if line.is_notification {
            Ok(())
        } else {
            self.shift(&line.id, step, accounts, (line.amount, line.currency))
        }
    }

    /// Books a matched line from the bank account or from suspense, and updates its attempts. Returns true if any
    /// attempt changed.
    fn settle_line(
        &mut self,
        account: &str,
        line: &Line,
        found: Match,
        (step, from): (Step, Book),
    ) -> Result<bool, SqlError> {
        let from = from.of(account);
        let transit = Book::Transit.of(account);
        let fees = Book::BankFees.of(line.currency.code());
        let Match::Attempts(attempts, charges) = found else {
            return self.book_line(line, step, [&from, &fees]).map(|()| false);
        };
        let is_new = self.update_line_attempts(line, attempts, charges)?;
        self.book_line(line, step, [&from, &transit])?;
        if !line.is_notification {
            self.shift(
                &line.id,
                Step::Charge,
                [&fees, &transit],
                (charges, line.currency),
            )?;
        }
        Ok(is_new)
    }

    fn close_line(&self, line: &Line) -> Result<(), SqlError> {
        self.write_line(
            &line.id,
            if line.is_notification {
                line_state::DISMISSED
            } else {
                line_state::MATCHED
            },
            None,
        )
    }

    /// Retries matching the latest unmatched lines. Returns the number matched.
    pub(super) fn match_again(&mut self) -> Result<usize, SqlError> {
        self.read_accounts()?;
        let mut count = 0;
        for state in [line_state::SUSPECT, line_state::FOREIGN] {
            let sql = "SELECT body FROM payouts_lines WHERE state < 2 AND state = ?1 ORDER BY place DESC LIMIT ?2";
            for OpenLine { account, line, .. } in
                self.tables()
                    .all(sql, [state, MATCHED_AGAIN], |row| column(row, 0))?
            {
                if let found @ (Match::Attempts(..) | Match::Charge) =
                    self.match_line(&account, &line)?
                {
                    self.settle_line(&account, &line, found, (Step::Assignment, Book::Suspense))?;
                    self.close_line(&line)?;
                    count += 1;
                }
            }
        }
        Ok(count)
    }

    pub(super) fn assign(
        &mut self,
        id: &str,
        to: &[String],
        ledger_account: Option<String>,
    ) -> Applied {
        self.change.concerns(id);
        let found = self
            .line(&id.to_ascii_uppercase())?
            .ok_or_else(|| not_found(format!("line `{id}` not found")))?;
        let OpenLine { account, line, .. } = found
            .1
            .ok_or_else(|| conflict("the line is already matched"))?;
        match (to, ledger_account) {
            ([], Some(target)) => self.book_line(
                &line,
                Step::Assignment,
                [&Book::Suspense.of(&account), &target],
            )?,
            ([_, ..], None) => match self.named(&account, &line, to)? {
                Match::Suspect(reason) => {
                    return Err(conflict(format!(
                        "the line for {} does not match: {reason}",
                        line.currency.show(line.amount)
                    )));
                }
                found => drop(self.settle_line(
                    &account,
                    &line,
                    found,
                    (Step::Assignment, Book::Suspense),
                )?),
            },
            _ => {
                return Err(invalid(
                    "assign a line either `to` payouts or a file, or to a `ledger_account`",
                ));
            }
        }
        Ok(self.close_line(&line)?)
    }

    /// Keeps the earliest opening balance and the latest closing balance. The former is booked against equity.
    pub(super) fn take_balances(&mut self, new: &Balances) -> Result<Effect, SqlError> {
        let Some((account, currency)) = self.account_named(&new.account, new.currency)? else {
            return Ok(Effect::Unmatched);
        };
        let known = *self.statements(&account)?;
        // Unnumbered statements of the same day are ordered by their balances.
        let is_before =
            |first: Balance, second: Balance, link: Option<Balance>, other: Balance| match (
                first.date,
                first.sequence,
            )
                .cmp(&(second.date, second.sequence))
            {
                std::cmp::Ordering::Equal => {
                    first.amount != second.amount
                        && link.is_some_and(|link| link.amount == other.amount)
                }
                order => order.is_lt(),
            };
        let opening = new.opening.filter(|opening| {
            known
                .opening
                .is_none_or(|first| is_before(*opening, first, new.closing, first))
        });
        let closing = new.closing.filter(|closing| {
            known
                .closing
                .is_none_or(|last| is_before(last, *closing, new.opening, last))
        });
        if let Some(opening) = opening {
            let subject = ids::hashed(&[&account, &json(&(known.opening, opening))]);
            // An earlier statement can arrive later. Only the difference to the opening balance already booked is
            // added.
            let change = opening.amount - known.opening.map_or(0, |first| first.amount);
            self.shift(
                &subject,
                Step::Opening,
                [&Book::Bank.of(&account), &Book::Opening.of(currency.code())],
                (change, currency),
            )?;
        }
        *self.statements(&account)? = Statements {
            opening: opening.or(known.opening),
            closing: closing.or(known.closing),
            ..known
        };
        Ok(opening.or(closing).is_some().into())
    }
}
