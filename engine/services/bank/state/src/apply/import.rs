//! Pairs the lines of a file with those that the bank book has, and stores the rest.

use super::{ApplyContext, MAX_SHIFT};
use crate::{
    Account, AccountRef, Balance, Imported, Row, State,
    command::Report,
    duplicates::{Features, Similarity},
    entries::book_line,
    line::{self, format_bit},
    participant::{Match, OldBooking, Review},
};
use holdfast_planted::planted;
use holdfast_tables::{SqlError, params, rejection::Applied};
use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};
use xxhash_rust::xxh3::xxh3_128;

/// A stored line that no position of the file stands for yet.
struct Candidate {
    row_id: i64,
    reports: Vec<Features>,
}

/// The stored line that a position of the file resembles.
#[derive(Clone, Copy)]
enum Pairing {
    /// An earlier import of the same file has recorded it.
    Recorded(i64),
    Same(i64),
    Doubtful(i64),
}

/// A line of the file on its way into the bank book.
struct Incoming {
    position: Option<u32>,
    row: Row,
    is_changed: bool,
    needs_matching: bool,
}

impl ApplyContext<'_, '_> {
    pub(super) fn import(
        &mut self,
        account_ref: &AccountRef,
        mut file: i64,
        lines: Vec<(u32, Report)>,
        balances: &[[Option<Balance>; 2]],
    ) -> Applied<Vec<Imported>> {
        let mut account = self.open_account(account_ref)?;
        let is_restricted = account_ref.is_restricted && !account.owner.is_empty();
        let mut pairings = self.pair(&account, file, &lines)?;
        if planted!("bank-line-again") || planted!("statement-line-again") || planted!("line-again")
        {
            file = self.change.index().cast_signed();
            pairings.fill(None);
        }

        let mut counts = BTreeMap::new();
        let mut incoming = Vec::new();
        for ((position, mut report), pairing) in lines.into_iter().zip(pairings) {
            report.is_restricted = is_restricted;
            report.is_provisional |= is_restricted;
            let position = (!matches!(pairing, Some(Pairing::Recorded(_)))).then_some(position);
            let mut line = match pairing {
                Some(Pairing::Recorded(row_id) | Pairing::Same(row_id)) => {
                    self.confirm(&account, row_id, report)?
                }
                Some(Pairing::Doubtful(_)) | None => {
                    let id = self.next_id(&account, &report, &mut counts)?;
                    let row = Row::new(id, &account, file, report);
                    self.admit(&account, row, pairing)?
                }
            };
            line.position = position;
            incoming.push(line);
        }

        let mut results = self.store(&mut account, file, incoming)?;
        for balances in balances.iter().filter(|_| !is_restricted) {
            results.push(Imported {
                is_changed: self.take_balances(&mut account, *balances)?,
                ..Imported::CHANGE
            });
        }
        self.book_opening(&mut account)?;
        account.save(self.change)?;
        self.change.concerns(format!("bank account {}", account.id));
        Ok(results)
    }

    /// Pairs positions with stored lines one to one, best pairs first.
    fn pair(
        &self,
        account: &Account,
        file: i64,
        lines: &[(u32, Report)],
    ) -> Result<Vec<Option<Pairing>>, SqlError> {
        let mut pairings = Vec::new();
        let mut groups = BTreeMap::<i64, Vec<usize>>::new();
        for (index, (position, report)) in lines.iter().enumerate() {
            let sql = "SELECT line FROM bank_positions WHERE file = ?1 AND position = ?2";
            let recorded = (self.tables()).first(sql, params![file, position], |row| row.get(0))?;
            pairings.push(recorded.map(Pairing::Recorded));
            if recorded.is_none() {
                groups.entry(report.line.amount).or_default().push(index);
            }
        }

        for indexes in groups.values() {
            let reports = Vec::from_iter(indexes.iter().map(|index| &lines[*index].1));
            let mut candidates = self.candidates(account, file, &reports)?;
            if candidates.is_empty() {
                continue;
            }

            let features = Vec::from_iter(reports.into_iter().map(Features::of));
            for level in [
                Similarity::Identical,
                Similarity::Similar,
                Similarity::Doubtful,
            ] {
                for (index, features) in indexes.iter().zip(&features) {
                    if pairings[*index].is_some() {
                        continue;
                    }
                    let fits = |known: &Candidate| features.compare_with(&known.reports) == level;
                    let found = candidates.iter().position(fits);
                    pairings[*index] = found.map(|found| match candidates.remove(found).row_id {
                        row_id if level == Similarity::Doubtful => Pairing::Doubtful(row_id),
                        row_id => Pairing::Same(row_id),
                    });
                }
            }
        }
        Ok(pairings)
    }

    /// Reads the stored lines that some of these reports, which have one amount and format, may repeat.
    fn candidates(
        &self,
        account: &Account,
        file: i64,
        reports: &[&Report],
    ) -> Result<Vec<Candidate>, SqlError> {
        let days = reports.iter().map(|report| report.line.date.number());
        let sql = "SELECT place, body FROM bank_lines l INDEXED BY bank_lines_by_amount
                   WHERE account = ?1 AND amount = ?2 AND day BETWEEN ?3 - ?5 AND ?4 + ?5 AND file <> ?6
                     AND (day BETWEEN ?3 AND ?4 OR formats & ?7 = 0)
                     AND NOT EXISTS (SELECT 1 FROM bank_positions p WHERE p.file = ?6 AND p.line = l.place)
                   ORDER BY day NOT BETWEEN ?3 AND ?4, place";
        let values = params![
            account.row_id,
            reports[0].line.amount,
            days.clone().min(),
            days.max(),
            MAX_SHIFT,
            file,
            format_bit(reports[0].format)
        ];
        self.tables().all(sql, values, |row| {
            let row = line::from_row(row)?;
            Ok(Candidate {
                row_id: row.row_id,
                reports: row.reports.iter().map(Features::of).collect(),
            })
        })
    }

    /// Derives the id of a new line from its rank among those of its day and amount, so that a line which is imported
    /// again after a restore gets the same ledger entry. The day comes first, to keep the index compact.
    fn next_id(
        &self,
        account: &Account,
        report: &Report,
        counts: &mut BTreeMap<(i64, i64), i64>,
    ) -> Result<String, SqlError> {
        let day = report.line.date.number();
        let amount = report.line.amount;
        let count = match counts.entry((day, amount)) {
            Entry::Occupied(count) => count.into_mut(),
            Entry::Vacant(count) => {
                let sql = "SELECT count(*) FROM bank_lines WHERE account = ?1 AND amount = ?2 AND day = ?3";
                let values = [account.row_id, amount, day];
                count.insert(self.tables().one(sql, values, |row| row.get(0))?)
            }
        };
        loop {
            *count += 1;
            let hash = xxh3_128(format!("{} {day} {amount} {count}", account.row_id).as_bytes());
            let id = format!("{:04X}{:020X}", day.max(0), hash >> 48);
            // A statement may have moved an earlier line to another day.
            let sql = "SELECT 1 FROM bank_lines WHERE id = ?1";
            if self.tables().first(sql, [&id], |_| Ok(()))?.is_none() {
                return Ok(id);
            }
        }
    }

    /// Adds a report to a stored line. A statement supersedes a notification.
    fn confirm(
        &mut self,
        account: &Account,
        row_id: i64,
        report: Report,
    ) -> Result<Incoming, SqlError> {
        let mut row = line::row(self.tables(), row_id)?;
        let rank = |report: &Report| (!report.is_provisional, !report.is_restricted);
        let is_better = rank(&report) > rank(&row.reports[0]);
        let is_new_format = row.reports.iter().all(|old| old.format != report.format);
        if is_better {
            row.reports.retain(|old| old.format != report.format);
            row.reports.insert(0, report);
            self.take_over(account, &mut row)?;
        } else if is_new_format {
            complete(&mut row.reports[0], &report);
            row.reports.push(report);
        }

        let needs_matching = if is_better {
            row.needs_final_match()
        } else {
            is_new_format && row.is_undecided()
        };
        Ok(Incoming {
            position: None,
            row,
            is_changed: is_better || is_new_format,
            needs_matching,
        })
    }

    /// Decides whether a line that the bank book lacks is matched, or held as a possible duplicate.
    fn admit(
        &mut self,
        account: &Account,
        mut row: Row,
        pairing: Option<Pairing>,
    ) -> Result<Incoming, SqlError> {
        let original = if self.take_over(account, &mut row)? {
            None
        } else if let Some(Pairing::Doubtful(row_id)) = pairing {
            Some(format!("line {}", line::row(self.tables(), row_id)?.id))
        } else {
            may_predate_book(account, &row.reports[0])
                .then(|| "a line that was imported before the upgrade".to_owned())
        };
        if let Some(original) = original {
            let review = Review {
                reason: format!(
                    "it may repeat {original}. If so, run `engine bank discard`, and otherwise `engine bank match`"
                ),
                candidates: Vec::new(),
            };
            row.set_open(State::PossibleDuplicate, "", review);
        }
        Ok(Incoming {
            position: None,
            needs_matching: row.state == State::Unmatched,
            is_changed: true,
            row,
        })
    }

    /// Takes over a line that the account's owner booked before data version 20. Returns whether there is one.
    fn take_over(&mut self, account: &Account, row: &mut Row) -> Result<bool, SqlError> {
        let mut participants = self.participants.iter();
        let owner = participants.find(|participant| participant.name() == account.owner);
        let Some(owner) = owner.filter(|_| row.booked.is_none() && !row.reports[0].is_restricted)
        else {
            return Ok(false);
        };
        let booking = self.delegate(&**owner, account, |change, _| {
            owner.hand_over(change, row.line())
        });
        let Some(booking) = booking? else {
            return Ok(false);
        };

        row.reports[0].is_provisional = false;
        row.booked = Some(Vec::new());
        row.is_frozen = booking == OldBooking::Closed;
        if row.is_frozen && row.state != State::Matched {
            row.set_match(owner.name(), Match::default());
        }
        if let Some(id) = row.line().legacy_id.clone().filter(|_| row.row_id == 0) {
            row.id = id;
        }
        Ok(true)
    }

    /// Matches, books and stores the lines, in order.
    fn store(
        &mut self,
        account: &mut Account,
        file: i64,
        mut incoming: Vec<Incoming>,
    ) -> Result<Vec<Imported>, SqlError> {
        let mut results = Vec::new();
        let loaded = BTreeSet::from_iter(incoming.iter().map(|line| line.row.row_id));
        // A reversal looks for its original in the tables, so it is a run of its own.
        let is_plain = |line: &Incoming| line.row.line().returned.is_none();
        for run in incoming.chunk_by_mut(|current, next| is_plain(current) && is_plain(next)) {
            let unmatched = run.iter_mut().filter(|line| line.needs_matching);
            self.match_rows(account, unmatched.map(|line| &mut line.row).collect())?;

            for line in run {
                let is_new = line.row.row_id == 0 && line.row.booked.is_none();
                if line.is_changed {
                    if !self.is_legacy {
                        self.replace_by_parts(account, &mut line.row, &loaded)?;
                    }
                    // Only the lookup above needs it.
                    line.row.reports[0].line.legacy_id = None;
                    book_line(self.change, account, &mut line.row)?;
                }
                if let Some(position) = line.position {
                    let sql = "INSERT INTO bank_positions VALUES (?1, ?2, ?3)";
                    self.change
                        .execute(sql, params![file, position, line.row.row_id])?;
                }
                results.push(Imported {
                    is_new,
                    is_changed: line.is_changed,
                    ..super::changed(&line.row)
                });
            }
        }
        Ok(results)
    }
}

/// Copies the details that the authoritative report of a line lacks from another format's.
fn complete(first: &mut Report, other: &Report) {
    if other.is_restricted && !first.is_restricted {
        return;
    }

    let line = &mut first.line;
    let other = &other.line;
    line.name = line.name.take().or_else(|| other.name.clone());
    line.account = line.account.take().or_else(|| other.account.clone());
    if line.text.is_empty() {
        line.text.clone_from(&other.text);
    }
    if line.end_to_end.is_empty() {
        line.end_to_end.clone_from(&other.end_to_end);
    }
}

/// Returns whether the account's owner may have booked a line before data version 20, under an id that depended on the
/// file.
fn may_predate_book(account: &Account, report: &Report) -> bool {
    let line = &report.line;
    let has_stable_id =
        line.legacy_id.is_some() && (line.reference.is_some() || !line.end_to_end.is_empty());
    account.old_closing.is_some_and(|closing| {
        let follows = (report.balances).is_some_and(|balances| balances.start == closing.amount);
        !has_stable_id && (line.date < closing.date || line.date == closing.date && !follows)
    })
}
