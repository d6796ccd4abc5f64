//! Recognises a line as the sum of lines that another file has reported, as camt.053 does after camt.054.
//!
//! The parts are booked and the sum is discarded, since only the parts can be matched.

use super::ApplyContext;
use crate::{
    Account, AccountRef, Imported, Row, State, column,
    command::FileBatch,
    entries::book_line,
    json,
    line::{self, format_bit},
};
use holdfast_statement::Line;
use holdfast_tables::{SqlError, params, rejection::Applied};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A stored batch.
#[derive(Serialize, Deserialize)]
struct Batch {
    /// The row ids of the parts.
    lines: Vec<i64>,
    /// The bank's reference for the whole booking.
    reference: Option<String>,
    /// One bit for each format that has reported the sum.
    sum_formats: i64,
}

impl Batch {
    fn has_reference_of(&self, line: &Line) -> bool {
        self.reference.is_some() && self.reference == line.reference
    }
}

/// Returns whether a line may still give way to its parts.
fn is_replaceable(row: &Row) -> bool {
    let is_open = matches!(row.state, State::Unmatched | State::Contradictory);
    // A fee is matched automatically, like a line with a rule.
    let is_fee = row.line().is_charge
        && !row.is_manual
        && !row.is_frozen
        && (row.matched.as_ref()).is_some_and(|matched| matched.items.is_empty());
    (is_open || is_fee || row.rule.is_some()) && row.counterpart.is_none()
}

fn formats(row: &Row) -> i64 {
    (row.reports.iter()).fold(0, |bits, report| bits | format_bit(report.format))
}

impl ApplyContext<'_, '_> {
    /// Stores the batches of a file, and replaces the sums that earlier files have reported.
    pub(super) fn record_batches(
        &mut self,
        account_ref: &AccountRef,
        file: i64,
        batches: Vec<FileBatch>,
    ) -> Applied<Vec<Imported>> {
        let mut account = self.open_account(account_ref)?;
        self.change.concerns(format!("bank account {}", account.id));
        // A statement's sum must not confirm parts from an untrusted source.
        if account_ref.is_restricted && !account.owner.is_empty() {
            return Ok(Vec::new());
        }

        for batch in batches {
            let Some((day, amount)) = self.store_batch(&account, file, batch)? else {
                continue;
            };
            let sql = "SELECT place, body FROM bank_lines INDEXED BY bank_lines_by_amount
                       WHERE account = ?1 AND amount = ?2 AND day = ?3 ORDER BY place";
            let values = [account.row_id, amount, day];
            for mut sum in self.tables().all(sql, values, line::from_row)? {
                if self.replace_by_parts(&mut account, &mut sum, &BTreeSet::new())? {
                    book_line(self.change, &mut account, &mut sum)?;
                }
            }
        }
        self.book_opening(&mut account)?;
        account.save(self.change)?;
        Ok(Vec::new())
    }

    /// Stores a batch unless it is known. Returns its day and its amount.
    fn store_batch(
        &self,
        account: &Account,
        file: i64,
        batch: FileBatch,
    ) -> Result<Option<(i64, i64)>, SqlError> {
        let mut parts: Vec<(i64, i64, i64)> = Vec::new();
        for position in batch.positions {
            let sql = "SELECT l.place, l.day, l.amount FROM bank_positions p JOIN bank_lines l ON l.place = p.line
                       WHERE p.file = ?1 AND p.position = ?2 AND l.account = ?3";
            let values = params![file, position, account.row_id];
            let Some(part) = self.tables().first(sql, values, |row| row.try_into())? else {
                return Ok(None);
            };
            parts.push(part);
        }

        let Some(&(id, day, _)) = parts.iter().min() else {
            return Ok(None);
        };
        let amount = (parts.iter()).fold(0_i64, |sum, (_, _, amount)| sum.saturating_add(*amount));
        let batch = Batch {
            lines: parts.iter().map(|(line, ..)| *line).collect(),
            reference: batch.reference,
            sum_formats: 0,
        };
        let sql = "INSERT OR IGNORE INTO bank_batches VALUES (?1, ?2, ?3, ?4, ?5)";
        let values = params![id, account.row_id, day, amount, json(&batch)];
        self.change.execute(sql, values)?;
        Ok(Some((day, amount)))
    }

    /// Discards a line if it is the sum of a batch, and books the parts once a statement has shown that sum. Returns
    /// whether the line has changed; the caller then books and stores it.
    ///
    /// `loaded` has the row ids of the lines that the caller is about to store, which must not change here.
    pub(super) fn replace_by_parts(
        &mut self,
        account: &mut Account,
        sum: &mut Row,
        loaded: &BTreeSet<i64>,
    ) -> Result<bool, SqlError> {
        if sum.batch.is_none() && !is_replaceable(sum) {
            return Ok(false);
        }
        let Some((id, mut batch)) = self.batch_of(sum, loaded)? else {
            return Ok(false);
        };

        batch.sum_formats |= formats(sum);
        let sql = "UPDATE bank_batches SET body = ?2 WHERE id = ?1";
        self.change.execute(sql, params![id, json(&batch)])?;
        sum.batch = Some(id);
        sum.state = State::Discarded;
        sum.service.clear();
        sum.matched = None;
        sum.review = None;
        sum.rule = None;

        if !sum.is_provisional() {
            for part in batch.lines.iter().filter(|part| !loaded.contains(part)) {
                self.confirm_part(account, *part)?;
            }
        }
        Ok(true)
    }

    /// Finds the batch of a line's day and amount that the line stands for.
    fn batch_of(
        &self,
        sum: &Row,
        loaded: &BTreeSet<i64>,
    ) -> Result<Option<(i64, Batch)>, SqlError> {
        let read = |row: &holdfast_tables::Row<'_>| Ok((row.get(0)?, column(row, 1)?));
        if let Some(id) = sum.batch {
            let sql = "SELECT id, body FROM bank_batches WHERE id = ?1";
            return self.tables().first(sql, [id], read);
        }

        let line = sum.line();
        let sql = "SELECT id, body FROM bank_batches WHERE account = ?1 AND amount = ?2 AND day = ?3 ORDER BY id";
        let values = [sum.account, line.amount, line.date.number()];
        let mut batches: Vec<(i64, Batch)> = self.tables().all(sql, values, read)?;
        batches.sort_by_key(|(_, batch)| !batch.has_reference_of(line));

        // A line that names a counterparty is a payment of its own, unless the bank's reference says otherwise.
        let is_anonymous = line.name.is_none() && line.account.is_none();
        for (id, batch) in batches {
            if !is_anonymous && !batch.has_reference_of(line) {
                continue;
            }

            // One format reports a booking once: as its sum, or as its parts.
            let mut is_free = batch.sum_formats & formats(sum) == 0;
            for part in &batch.lines {
                is_free = is_free && !loaded.contains(part) && {
                    let part = line::row(self.tables(), *part)?;
                    let is_counted =
                        !matches!(part.state, State::PossibleDuplicate | State::Discarded);
                    is_counted && formats(&part) & formats(sum) == 0
                };
            }
            if is_free {
                return Ok(Some((id, batch)));
            }
        }
        Ok(None)
    }

    /// Books a part as if a statement had shown it.
    fn confirm_part(&mut self, account: &mut Account, id: i64) -> Result<(), SqlError> {
        let mut part = line::row(self.tables(), id)?;
        if !part.is_provisional() {
            return Ok(());
        }

        part.reports[0].is_provisional = false;
        if part.needs_final_match() {
            self.match_rows(account, vec![&mut part])?;
        }
        book_line(self.change, account, &mut part)
    }
}
