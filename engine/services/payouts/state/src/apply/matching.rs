//! Matches statement lines to attempts. Only unambiguous matches are applied; the rest need manual review.

use super::ApplyContext;
use crate::{
    fact::{About, Line},
    select_attempts,
    store::{self, Attempt, FileRow, Mark, Statements},
    types::{Account, FileState, Status},
};
use holdfast_money::Currency;
use holdfast_tables::SqlError;
use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

/// The maximum bank charges tolerated on one payment, in major currency units.
const MAX_CHARGES: i64 = 100;
/// The window, in days around a file's date, in which a line without references may be its debit.
const DAYS_AROUND: RangeInclusive<i64> = -2..=3;
/// The number of recent files, and of returns, compared with such a line.
const LOOKED_AT: i64 = 200;

/// The words with which banks describe the debit for a file that its customer has originated.
const SETTLEMENT_WORDS: [&str; 10] = [
    "SETTLEMENT",
    "SETTLE",
    "SETT",
    "OFFSET",
    "ORIGINATION",
    "ORIGINATED",
    "BATCH",
    "FILE",
    "PREFUND",
    "PREFUNDING",
];
/// Other words in such a description. They name no counterparty.
const NEUTRAL_WORDS: [&str; 16] = [
    "ACH",
    "PPD",
    "CCD",
    "DEBIT",
    "CREDIT",
    "CREDITS",
    "PAYMENT",
    "PAYMENTS",
    "WITHDRAWAL",
    "ELECTRONIC",
    "CORPORATE",
    "SAME",
    "DAY",
    "REF",
    "CO",
    "ID",
];
/// The length of the company name in an ACH batch.
const ACH_NAME_LENGTH: usize = 16;

/// Per-command cache of data already read or written.
#[derive(Default)]
pub(super) struct Memo {
    pub used: BTreeSet<String>,
    pub accounts: Option<Vec<Account>>,
    pub statements: BTreeMap<String, Statements>,
    /// The row id of a file, and the day on which the bank was to pay it.
    pub expected_day: Cell<Option<(i64, i64)>>,
    /// The latest files awaiting their debit, and the totals that a bank may book for each.
    files: Option<Vec<FileRow>>,
    sums: BTreeMap<i64, Vec<i64>>,
}

pub(super) enum Match {
    /// The matched attempts, and the charges that the bank deducted.
    Attempts(Vec<Attempt>, i64),
    /// The line is a bank charge.
    Charge,
    /// The line refers to a payout or file but does not match it, for the given reason.
    Suspect(String),
    Foreign,
}

/// Returns the subsets of a file that a bank may book as one line: with or without rejected attempts, and for ACH each
/// batch separately.
fn parts<'a>(file: &FileRow, attempts: &'a [Attempt]) -> Vec<Vec<&'a Attempt>> {
    let classes: &[Option<bool>] = if file.scheme.is_ach() {
        &[None, Some(false), Some(true)]
    } else {
        &[None]
    };
    let mut all = Vec::new();
    for class in classes {
        let open = attempts.iter().filter(|attempt| {
            !attempt.is(Mark::Debited)
                && class.is_none_or(|class| class == attempt.is(Mark::Company))
        });
        all.push(
            open.clone()
                .filter(|attempt| !attempt.status.is_unpaid() || attempt.is(Mark::Posted))
                .collect(),
        );
        all.push(open.collect());
    }
    all
}

pub(super) fn sum<'a>(attempts: impl IntoIterator<Item = &'a Attempt>) -> i64 {
    attempts
        .into_iter()
        .fold(0, |sum, attempt| sum.saturating_add(attempt.amount))
}

impl ApplyContext<'_, '_> {
    pub(super) fn match_line(&mut self, account: &str, line: &Line) -> Result<Match, SqlError> {
        let mut named = Vec::new();
        for end in &line.ends {
            match store::attempt_by_end_to_end(self.tables(), end)? {
                Some(attempt) => named.push(attempt),
                None => self.note_forgotten(&About {
                    end_to_end: Some(end.clone()),
                    ..About::default()
                })?,
            }
        }
        // A payout to another of our accounts is an unrelated credit on that account.
        named.retain(|attempt| {
            self.terms(&attempt.rail)
                .is_ok_and(|terms| terms.account.id == account)
        });
        let file = line
            .file
            .as_ref()
            .map(|id| store::file_by_id(self.tables(), id))
            .transpose()?
            .flatten();
        let is_ours = |name: &String| {
            self.memo.accounts.iter().flatten().any(|own| {
                own.name
                    .as_ref()
                    .is_some_and(|own| own.eq_ignore_ascii_case(name))
            })
        };
        let has_no_payee = line.ends.is_empty()
            && line.other_account.is_none()
            && line.name.as_ref().is_none_or(is_ours);
        let is_return = line.returned.is_some()
            || line.amount > 0 && line.text.to_ascii_uppercase().contains("RETURN");
        let file = file.filter(|file| file.account.id == account && line.amount < 0);
        if line.is_charge && line.amount < 0 && sum(&named) > -line.amount {
            // The charge for a payment may arrive as a separate line with the payment's references.
            Ok(Match::Charge)
        } else if line.amount > 0
            && !is_return
            && named.iter().any(|attempt| !attempt.status.is_unpaid())
        {
            // Incoming payments carry their senders' end-to-end ids, which may collide with ours.
            Ok(Match::Foreign)
        } else if !named.is_empty() {
            Ok(fit(named, line))
        } else if line.is_charge {
            Ok(Match::Charge)
        } else if let Some(file) = file
            && line.ends.is_empty()
        {
            self.match_file(&file, line)
        } else if has_no_payee && line.amount < 0 {
            self.match_sum(account, line, |_| true)
        } else if line.amount > 0 && is_return {
            self.match_returns(account, line)
        } else {
            Ok(Match::Foreign)
        }
    }

    /// Matches a line that covers a whole file.
    pub(super) fn match_file(&mut self, file: &FileRow, line: &Line) -> Result<Match, SqlError> {
        let attempts = self.attempts_in(file)?;
        let parts = parts(file, &attempts);
        if let Some(part) = parts
            .iter()
            .find(|part| sum(part.iter().copied()) == -line.amount)
        {
            return Ok(Match::Attempts(part.iter().copied().cloned().collect(), 0));
        }
        Ok(match sum(parts[0].iter().copied()) {
            // The statement arrived before this notification.
            0 if line.is_notification => Match::Attempts(Vec::new(), 0),
            open => Match::Suspect(format!(
                "it is for the file {}, of which {} is to be debited",
                file.id,
                file.currency.show(open)
            )),
        })
    }

    /// Matches a debit to an ACH file by its total, if the bank's text describes it as the settlement of our own file.
    pub(super) fn match_ach_debit(
        &mut self,
        account: &str,
        line: &Line,
    ) -> Result<Match, SqlError> {
        if !self.control.is_upgraded || line.amount >= 0 || line.is_charge {
            return Ok(Match::Foreign);
        }
        self.match_sum(account, line, |file| {
            file.scheme.is_ach()
                && is_ach_settlement(line, &file.account, file.description.as_deref())
        })
    }

    /// Matches a line without references to a file, if exactly one eligible file in the date window has that total.
    fn match_sum(
        &mut self,
        account: &str,
        line: &Line,
        is_eligible: impl Fn(&FileRow) -> bool,
    ) -> Result<Match, SqlError> {
        let sql = "SELECT place, body FROM payouts_files WHERE awaits_debit = 1 ORDER BY place DESC LIMIT ?1";
        let files = match self.memo.files.take() {
            Some(files) => files,
            None => self.tables().all(sql, [LOOKED_AT], FileRow::from_row)?,
        };
        let is_near = |file: &&FileRow| {
            let has_left = matches!(file.state, FileState::Staged | FileState::HandedOver);
            has_left
                && file.account.id == account
                && file.total >= -line.amount
                && DAYS_AROUND.contains(&(line.date.number() - file.date().number()))
                && is_eligible(file)
        };
        let mut fitting = Vec::new();
        for file in files.iter().filter(is_near) {
            if !self.memo.sums.contains_key(&file.row_id) {
                let attempts = self.attempts_in(file)?;
                let sums: Vec<i64> = parts(file, &attempts).into_iter().map(sum).collect();
                if sums[0] == 0 {
                    self.change.execute(
                        "UPDATE payouts_files SET awaits_debit = 0 WHERE place = ?1",
                        [file.row_id],
                    )?;
                }
                self.memo.sums.insert(file.row_id, sums);
            }
            if self.memo.sums[&file.row_id].contains(&-line.amount) {
                fitting.push(file.clone());
            }
        }
        self.memo.files = Some(files);
        // With two candidates, a guess could settle the wrong file.
        let [file] = &fitting[..] else {
            return Ok(Match::Foreign);
        };
        // The match marks attempts as debited, so the cached sums would be wrong for the next line.
        self.memo.sums.remove(&file.row_id);
        Ok(match self.match_file(file, line)? {
            Match::Suspect(_) => Match::Foreign,
            found => found,
        })
    }

    /// Matches a credit to one or all ACH returns not yet seen on a statement. Returns of equal amount are
    /// interchangeable.
    fn match_returns(&self, account: &str, line: &Line) -> Result<Match, SqlError> {
        let mut owed = Vec::new();
        for terms in self
            .planner
            .rails
            .values()
            .filter(|terms| terms.account.id == account && terms.scheme.is_ach())
        {
            let sql = select_attempts!(
                "WHERE a.status = ?1 AND a.rail = ?2 AND a.due IS NOT NULL AND a.marks & ?4 = 0 ORDER BY a.due DESC, a.id DESC LIMIT ?3"
            );
            owed.extend(self.tables().all(
                sql,
                (
                    Status::Returned as i64,
                    &terms.rail.id,
                    LOOKED_AT,
                    Mark::Credited as i64,
                ),
                Attempt::from_row,
            )?);
        }
        Ok(
            match owed.iter().rfind(|attempt| attempt.amount == line.amount) {
                Some(matched) => Match::Attempts(vec![matched.clone()], 0),
                None if sum(&owed) == line.amount => Match::Attempts(owed, 0),
                None => Match::Foreign,
            },
        )
    }
}

fn words(text: &str) -> Vec<String> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric());
    words
        .filter(|word| !word.is_empty())
        .map(str::to_ascii_uppercase)
        .collect()
}

/// Returns true if a line's text describes the debit for one of the account's own ACH files.
///
/// Most formats have no field for the payee, so the amount alone could also be that of a check or of a supplier's direct
/// debit. The latter may contain our name too, as the receiver.
fn is_ach_settlement(line: &Line, account: &Account, description: Option<&str>) -> bool {
    let text = words(&format!(
        "{} {}",
        line.name.as_deref().unwrap_or_default(),
        line.text
    ));
    if account
        .company_id
        .as_ref()
        .is_some_and(|id| text.contains(id))
    {
        return true;
    }

    let name = account.name.as_deref().unwrap_or_default();
    let short_name = words(&String::from_iter(name.chars().take(ACH_NAME_LENGTH)));
    let own = [
        words(name),
        short_name.clone(),
        words(description.unwrap_or_default()),
    ]
    .concat();
    let is_settlement_word = |word: &String| SETTLEMENT_WORDS.contains(&word.as_str());
    let is_expected = |word: &String| {
        is_settlement_word(word)
            || NEUTRAL_WORDS.contains(&word.as_str())
            || own.contains(word)
            || word.contains(|letter: char| letter.is_ascii_digit())
    };
    let has_name = !short_name.is_empty() && text.concat().contains(&short_name.concat());
    let is_settlement =
        text.iter().any(|word| word == "ACH") && text.iter().any(is_settlement_word);
    line.other_account.is_none() && text.iter().all(is_expected) && (has_name || is_settlement)
}

/// Returns the maximum bank charges tolerated on a payment.
pub(super) fn max_charges(amount: i64, currency: Currency) -> i64 {
    (MAX_CHARGES * 10_i64.pow(currency.exponent())).min(amount / 2)
}

/// Checks whether a line matches these attempts.
pub(super) fn fit(mut attempts: Vec<Attempt>, line: &Line) -> Match {
    // A line may name an attempt twice, and its amount must count once.
    attempts.sort_by_key(|attempt| attempt.id);
    attempts.dedup_by_key(|attempt| attempt.id);
    let (mark, verb) = if line.amount < 0 {
        (Mark::Debited, "debited")
    } else {
        (Mark::Credited, "credited")
    };
    if let Some(twice) = attempts
        .iter()
        .find(|attempt| attempt.is(mark) && !line.is_notification)
    {
        return Match::Suspect(format!("{} was {verb} before", twice.end_to_end()));
    }
    let total = sum(&attempts);
    let charges = total * line.amount.signum() - line.amount;
    let limit = max_charges(total, line.currency);
    // A difference counts as charges only for a single payment. In a sum, it could hide a missing or an extra payout.
    let may_keep = attempts.len() == 1 && (line.amount < 0 || line.returned.is_some());
    if charges == 0 || may_keep && (0..=limit).contains(&charges) {
        Match::Attempts(attempts, charges)
    } else {
        Match::Suspect(format!("its payouts come to {}", line.currency.show(total)))
    }
}
