//! Finds candidate payouts and files for an unmatched statement line.

use holdfast_payouts_state::{
    fact::Line,
    interlock::DAY,
    rails,
    store::{self, FileRow, Mark, OpenLine},
    types::{Amount, BankLine, Candidate},
};
use holdfast_tables::{Reader, SqlError, params};
use holdfast_text::words;
use std::{cmp::Reverse, collections::BTreeMap};

/// Limits: attempts compared by amount per status and rail, attempts then loaded, and candidates returned.
const COMPARED: i64 = 20_000;
const READ: usize = 30;
const RETURNED: usize = 5;
/// The minimum score of a candidate.
const LIKELY: u32 = 2;

/// An attempt that may still appear on a statement.
struct Open {
    id: i64,
    amount: i64,
    marks: i64,
    since: i64,
}

/// Converts the lines to their API form and adds their candidates.
pub(super) fn add(tables: Reader<'_>, lines: Vec<OpenLine>) -> Result<Vec<BankLine>, SqlError> {
    let mut open = BTreeMap::<String, Vec<Open>>::new();
    for terms in rails::read(tables)?
        .into_values()
        .filter(|terms| lines.iter().any(|line| line.account == terms.account.id))
    {
        let sql = "SELECT id, amount, marks, since FROM payouts_attempts WHERE status = ?1 AND rail = ?2 AND due IS NOT NULL ORDER BY due DESC LIMIT ?3";
        let all = open.entry(terms.account.id).or_default();
        for status in 4..=10 {
            let row = |row: &holdfast_tables::Row<'_>| {
                Ok(Open {
                    id: row.get(0)?,
                    amount: row.get(1)?,
                    marks: row.get(2)?,
                    since: row.get(3)?,
                })
            };
            all.extend(tables.all(sql, params![status, terms.rail.id, COMPARED], row)?);
        }
    }
    let files = tables.all("SELECT place, body FROM payouts_files WHERE awaits_debit = 1 ORDER BY place DESC LIMIT 200", [], FileRow::from_row)?;
    let view = |OpenLine {
                    account,
                    line,
                    reason,
                }: OpenLine| {
        let mut scored = of_attempts(tables, &line, open.get(&account).map_or(&[], Vec::as_slice))?;
        scored.extend(
            files
                .iter()
                .filter(|file| file.account.id == account)
                .filter_map(|file| of_file(file, &line)),
        );
        scored.sort_by_key(|(score, _)| Reverse(*score));
        let likely = scored.into_iter().filter(|(score, _)| *score >= LIKELY);
        Ok(BankLine {
            candidates: likely
                .take(RETURNED)
                .map(|(_, candidate)| candidate)
                .collect(),
            text: line
                .ends
                .iter()
                .take(RETURNED)
                .chain([&line.text])
                .cloned()
                .collect::<Vec<_>>()
                .join(" ")
                .trim()
                .to_owned(),
            id: line.id,
            date: line.date,
            amount: Amount::of(line.amount, line.currency),
            currency: line.currency,
            name: line.name,
            is_notification: line.is_notification,
            account,
            reason,
        })
    };
    lines.into_iter().map(view).collect()
}

fn scored(id: String, amount: Amount, signs: &[(bool, u32, &str)]) -> (u32, Candidate) {
    let present = signs.iter().filter(|(is_present, ..)| *is_present);
    (
        present.clone().map(|(_, score, _)| score).sum(),
        Candidate {
            id,
            amount,
            agrees: present.map(|(.., words)| (*words).to_owned()).collect(),
        },
    )
}

fn of_attempts(
    tables: Reader<'_>,
    line: &Line,
    open: &[Open],
) -> Result<Vec<(u32, Candidate)>, SqlError> {
    let size = line.amount.abs();
    let mark = if line.amount < 0 {
        Mark::Debited
    } else {
        Mark::Credited
    };
    let mut near: Vec<&Open> = open
        .iter()
        .filter(|entry| entry.marks & mark as i64 == 0)
        .collect();
    if near.len() > READ {
        near.select_nth_unstable_by_key(READ, |entry| {
            (
                (entry.amount - size).abs(),
                (entry.since / DAY - line.date.number()).abs(),
                entry.id,
            )
        });
        near.truncate(READ);
    }
    let mut ids: Vec<i64> = near.iter().map(|entry| entry.id).collect();
    for end in line
        .ends
        .iter()
        .map(String::as_str)
        .chain(line.text.split_whitespace())
        .take(READ)
    {
        ids.extend(store::attempt_by_end_to_end(tables, end)?.map(|entry| entry.id));
    }
    ids.sort_unstable();
    ids.dedup();
    let line_words = words(&format!(
        "{} {} {}",
        line.name.as_deref().unwrap_or_default(),
        line.text,
        line.ends.first().map_or("", String::as_str)
    ));
    let is_mentioned = |text: Option<&str>| {
        text.map(words)
            .is_some_and(|all| !all.is_empty() && all.iter().all(|word| line_words.contains(word)))
    };
    let mut all = Vec::new();
    for entry in ids
        .into_iter()
        .filter_map(|id| store::attempt(tables, id).transpose())
    {
        let entry = entry?;
        let ordered = store::ordered(tables, entry.payout_row_id())?;
        let payee = entry.payee(&ordered);
        let end = entry.end_to_end();
        let signs = [
            (
                line.ends.contains(&end) || is_mentioned(Some(&end)),
                5,
                "id",
            ),
            (entry.amount == size, 2, "amount"),
            (
                entry.amount != size && (entry.amount - size).abs() <= size / 20,
                1,
                "nearly the amount",
            ),
            (
                line.other_account.is_some()
                    && [&payee.iban, &payee.account_number].contains(&&line.other_account),
                3,
                "account",
            ),
            (is_mentioned(payee.name.as_deref()), 2, "name"),
            (
                is_mentioned(ordered.spec.reference.as_deref()),
                2,
                "reference",
            ),
        ];
        all.push(scored(end, Amount::of(entry.amount, line.currency), &signs));
    }
    Ok(all)
}

fn of_file(file: &FileRow, line: &Line) -> Option<(u32, Candidate)> {
    let signs = [
        (
            line.file
                .as_ref()
                .is_some_and(|id| id.eq_ignore_ascii_case(&file.id)),
            5,
            "id",
        ),
        (file.total == -line.amount, 2, "amount"),
        (
            file.total != -line.amount && (file.total + line.amount).abs() <= file.total / 5,
            1,
            "nearly the amount",
        ),
        (
            (line.date.number() - file.date().number()).abs() <= 1,
            1,
            "day",
        ),
    ];
    (line.amount < 0).then(|| {
        scored(
            file.id.clone(),
            Amount::of(file.total, file.currency),
            &signs,
        )
    })
}
