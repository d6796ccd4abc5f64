//! Creates accounts, migrates their history, and books their opening balances.

use super::ApplyContext;
use crate::{
    Account, AccountRef, Balance, Imported, Row, State,
    account::{self, Directory},
    command::Report,
    entries::book_account,
    participant::{OldLine, Verdict},
};
use holdfast_money::{Currency, Date};
use holdfast_tables::{
    SqlError,
    rejection::{Applied, conflict, invalid},
};
use std::{cmp::Ordering, collections::BTreeMap};

/// Orders the balances of two statements. Unnumbered statements of one day are equal.
fn order(first: Balance, second: Balance) -> Ordering {
    let sequences = first.sequence.zip(second.sequence);
    let by_sequence = sequences.map_or(Ordering::Equal, |(first, second)| first.cmp(&second));
    first.date.cmp(&second.date).then(by_sequence)
}

/// Returns the candidates for the first or the last balance. `ordering` is the order in which `new` replaces `known`.
fn candidates(
    known: Option<Balance>,
    new: Option<Balance>,
    ordering: Ordering,
) -> Vec<Option<Balance>> {
    match known.zip(new).map(|(known, new)| order(new, known)) {
        None => vec![known.or(new)],
        Some(Ordering::Equal) => vec![known, new],
        Some(order) if order == ordering => vec![new],
        Some(_) => vec![known],
    }
}

impl ApplyContext<'_, '_> {
    fn directory(&self) -> Result<Directory, SqlError> {
        Directory::read(self.tables(), self.participants)
    }

    /// Finds the account of a statement, and stores it if it is new.
    pub(super) fn open_account(&mut self, account_ref: &AccountRef) -> Applied<Account> {
        let mut account = self.directory()?.resolve(account_ref)?;
        self.store_account(&mut account)?;
        Ok(account)
    }

    /// Stores an account. If a participant has given it a new id, its balances move to the new ledger accounts.
    fn store_account(&mut self, account: &mut Account) -> Result<(), SqlError> {
        if account.row_id != 0 {
            let old = account::at(self.tables(), account.row_id)?;
            if old.id != account.id {
                self.move_balances(&old, account)?;
            }
        }
        account.save(self.change)
    }

    fn move_balances(&mut self, old: &Account, new: &mut Account) -> Result<(), SqlError> {
        let sql = "SELECT ifnull(sum(amount), 0) FROM bank_lines
                   WHERE account = ?1 AND is_booked AND state IN (?2, ?3)";
        let values = [
            old.row_id,
            State::Unmatched as i64,
            State::Contradictory as i64,
        ];
        let suspense: i64 = self.tables().one(sql, values, |row| row.get(0))?;
        let opening = old.booked_opening.map_or(0, |(_, amount)| amount);
        let balance = opening.saturating_add(old.totals.lines);
        let postings = [
            (old.ledger_account(), -balance),
            (new.ledger_account(), balance),
            (old.suspense_account(), suspense),
            (new.suspense_account(), -suspense),
        ];

        let sql = "SELECT max(day) FROM bank_lines WHERE account = ?1 AND is_booked";
        let last: Option<i64> = self.tables().one(sql, [old.row_id], |row| row.get(0))?;
        let opened = old.booked_opening.map(|(date, _)| date);
        let Some(date) = last.map(date_of).or(opened) else {
            return Ok(());
        };
        let description = format!("Bank account {} is now {}", old.id, new.id);
        book_account(self.change, new, date, description, postings)
    }

    pub(super) fn set_account(
        &mut self,
        id: &str,
        number: Option<String>,
        currency: Option<Currency>,
        layout: BTreeMap<String, String>,
    ) -> Applied<Vec<Imported>> {
        self.change.concerns(format!("bank account {id}"));
        let directory = self.directory()?;
        let mut account = match (directory.by_id(id), currency) {
            (Some(account), _) => account,
            (None, Some(currency)) => {
                directory.check_capacity()?;
                Account::new(id.to_owned(), None, currency)
            }
            (None, None) => return Err(invalid("a new account needs a `currency`")),
        };
        if currency.is_some_and(|currency| currency != account.currency) {
            return Err(conflict(format!(
                "account `{id}` is in {}, which cannot change",
                account.currency
            )));
        }

        if let Some(number) = number.filter(|number| !account.has_number(number)) {
            if !account.owner.is_empty() {
                return Err(conflict(format!(
                    "set the number of account `{id}` with `engine {} set-account`",
                    account.owner
                )));
            }
            let others = directory.in_currency(account.currency);
            if let Some(other) = others.iter().find(|other| other.has_number(&number)) {
                return Err(conflict(format!(
                    "account `{}` already has the number {number}",
                    other.id
                )));
            }
            account.number = Some(number);
        }
        account.layout.extend(layout);
        account.layout.retain(|_, value| !value.is_empty());

        self.store_account(&mut account)?;
        Ok(vec![Imported::CHANGE])
    }

    pub(super) fn prepare(&mut self, accounts: &[AccountRef]) -> Applied<Vec<Imported>> {
        let mut opened = Vec::new();
        for account_ref in accounts {
            opened.push(self.open_account(account_ref)?);
        }

        for account in &opened {
            for participant in self.participants {
                let step = self.delegate(&**participant, account, |change, _| {
                    participant.migrate(change, account)
                });
                if let Some(lines) = step? {
                    self.adopt(account, participant.name(), lines)?;
                    return Ok(vec![Imported::CHANGE]);
                }
            }
        }
        Ok(Vec::new())
    }

    /// Stores a participant's old lines. They are booked on the bank account once a statement shows them again.
    fn adopt(&self, account: &Account, service: &str, lines: Vec<OldLine>) -> Result<(), SqlError> {
        for old in lines {
            let report = Report {
                format: None,
                line: old.line,
                is_provisional: true,
                is_restricted: true,
                balances: None,
            };
            let mut row = Row::new(old.id, account, 0, report);
            match old.verdict {
                Verdict::Matched(matched) => row.set_match(service, matched),
                Verdict::Review(review) | Verdict::Suggestion(review) => {
                    row.set_open(State::Unmatched, service, review)
                }
                Verdict::Contradiction(_) | Verdict::Unrelated => {
                    row.set_dismissed(service);
                }
            }
            row.save(self.change)?;
        }
        Ok(())
    }

    /// Keeps the earliest opening balance and the latest closing balance. Returns whether either has changed.
    ///
    /// Among the unnumbered statements of one day, it prefers the balances that the lines explain, and then those of
    /// statements that continue each other.
    pub(super) fn take_balances(
        &self,
        account: &mut Account,
        [opening, closing]: [Option<Balance>; 2],
    ) -> Result<bool, SqlError> {
        let known = account.totals;
        let amount = |balance: Option<Balance>| balance.map(|balance| balance.amount);
        let is_next = amount(opening) == amount(known.closing);
        let is_previous = !is_next && amount(closing) == amount(known.opening);
        let mut choices = Vec::new();
        for first in candidates(known.opening, opening, Ordering::Less) {
            let lasts = candidates(known.closing, closing, Ordering::Greater);
            choices.extend(lasts.into_iter().map(|last| (first, last)));
        }

        let mut best = (u8::MAX, choices[0]);
        for &choice @ (first, last) in choices.iter().filter(|_| choices.len() > 1) {
            (account.totals.opening, account.totals.closing) = choice;
            let has_gap = account.covered_totals(self.tables())?.gap() != 0;
            let rank = 4 * u8::from(has_gap)
                + u8::from((first != known.opening) != is_previous)
                + u8::from((last != known.closing) != is_next);
            if rank < best.0 {
                best = (rank, choice);
            }
        }
        (account.totals.opening, account.totals.closing) = best.1;
        Ok(best.1 != (known.opening, known.closing))
    }

    /// Books the balance that the account had before its first line, against equity.
    pub(super) fn book_opening(&self, account: &mut Account) -> Result<(), SqlError> {
        let Some(opening) = account.totals.opening.filter(|_| !account.skips_opening) else {
            return Ok(());
        };

        // Files without balances may have lines from before the earliest statement.
        let tables = self.tables();
        let earlier = account.sum(tables, i64::MIN, opening.date.number() - 1)?;
        let sql = "SELECT min(day) FROM bank_lines WHERE account = ?1 AND is_booked";
        let first: Option<i64> = tables.one(sql, [account.row_id], |row| row.get(0))?;
        let date = first.map_or(opening.date, |day| date_of(day).min(opening.date));
        let desired = (date, opening.amount.saturating_sub(earlier));
        if account.booked_opening == Some(desired) {
            return Ok(());
        }

        let reversal = account.booked_opening.replace(desired);
        let reversal = reversal.map(|(date, amount)| (date, -amount, "Superseded opening balance"));
        for (date, amount, text) in
            reversal
                .into_iter()
                .chain([(desired.0, desired.1, "Opening balance")])
        {
            let equity = format!("equity:opening-balances:{}", account.currency);
            let postings = [(account.ledger_account(), amount), (equity, -amount)];
            let description = format!("{text} of bank account {}", account.id);
            book_account(self.change, account, date, description, postings)?;
        }
        Ok(())
    }
}

fn date_of(day: i64) -> Date {
    Date::new(1970, 1, 1).expect("a valid date").plus(day)
}
