//! Offers lines to the participants, and pairs reversals with their originals.

use super::{ApplyContext, changed};
use crate::{
    Account, Imported, Row, State, account,
    entries::book_line,
    line::{self, total},
    participant::{Match, Offer, Participant, Review, Verdict},
    rules::{self, RuleSet},
    text::{folded_key, key},
};
use holdfast_money::Currency;
use holdfast_statement::Line;
use holdfast_tables::{SqlError, params, rejection::Applied};
use std::collections::BTreeSet;

/// The number of days for which a payment can be reversed: 13 months, as for an unauthorised direct debit.
const REVERSAL_DAYS: i64 = 400;
/// The number of lines of a reversal's amount that are compared with it, latest first.
const MAX_ORIGINALS: i64 = 5_000;
/// The number of open lines of each state that a participant is offered again.
const MAX_REMATCHED: i64 = 200;

/// Counts the details that a reversal shares with an earlier line, besides the amount.
fn agreement(reversal: &Line, original: &Line) -> usize {
    let is_same = |left: Option<&String>, other: Option<&String>, key: fn(&str) -> String| {
        left.zip(other).map(|(left, other)| key(left) == key(other))
    };
    let end_to_end = is_same(
        reversal.end_to_end.first(),
        original.end_to_end.first(),
        key,
    );
    let account = is_same(reversal.account.as_ref(), original.account.as_ref(), key);
    let name = is_same(reversal.name.as_ref(), original.name.as_ref(), folded_key);
    if end_to_end == Some(false) || account.or(name) == Some(false) {
        return 0;
    }

    let text = folded_key(&original.text);
    let has_text = !text.is_empty() && folded_key(&reversal.text).contains(&text);
    let has_number = has_text && text.contains(char::is_numeric);
    let signs = [
        end_to_end == Some(true),
        account.or(name) == Some(true),
        has_number,
    ];
    signs.into_iter().filter(|agrees| *agrees).count()
}

fn negated(postings: &[(String, i64)]) -> Vec<(String, i64)> {
    let postings = postings.iter();
    postings
        .map(|(name, credit)| (name.clone(), -credit))
        .collect()
}

/// Assigns a fee of the bank, or a line on whose ledger account all matching rules agree.
fn apply_rules(rules: &RuleSet, currency: Currency, row: &mut Row) {
    let (name, description, rule) = if row.line().is_charge {
        let name = format!("expenses:bank-fees:{currency}");
        (name, "Bank charges".to_owned(), None)
    } else {
        let matching = rules.matching(row.line(), currency);
        let Some((first, others)) = matching.split_first() else {
            return;
        };
        let mut others = others.iter();
        if let Some(other) = others.find(|other| other.ledger_account != first.ledger_account) {
            let reason = format!(
                "rule `{}` assigns it to {}, but rule `{}` to {}",
                first.id, first.ledger_account, other.id, other.ledger_account
            );
            let candidates = Vec::new();
            let service = std::mem::take(&mut row.service);
            return row.set_open(State::Unmatched, &service, Review { reason, candidates });
        }
        let description = format!("Rule {}", first.id);
        (
            first.ledger_account.clone(),
            description,
            Some(first.id.clone()),
        )
    };

    let matched = Match {
        items: Vec::new(),
        postings: vec![(name, row.line().amount)],
        description,
        // The statement may say more about the line than its notification.
        is_provisional: row.is_provisional(),
    };
    row.set_match("", matched);
    row.rule = rule;
}

impl ApplyContext<'_, '_> {
    /// Matches lines, or gives the reason why they wait for review. The caller books and stores them.
    pub(super) fn match_rows(
        &mut self,
        account: &mut Account,
        rows: Vec<&mut Row>,
    ) -> Result<(), SqlError> {
        let mut open = Vec::new();
        for row in rows {
            let review = Review {
                reason: "it matches no invoice or payout".to_owned(),
                candidates: Vec::new(),
            };
            row.set_open(State::Unmatched, "", review);
            if !self.match_reversal(account, row)? {
                open.push(row);
            }
        }

        let mut claimed = BTreeSet::new();
        for participant in self.participants {
            claimed.extend(self.offer(&**participant, account, &mut open, false)?);
            open.retain(|row| row.state == State::Unmatched);
        }

        // A line that may be a participant's payment needs an operator, whatever the rules say.
        open.retain(|row| !claimed.contains(&row.id));
        if !self.is_legacy && !open.is_empty() {
            let rules = RuleSet::new(rules::all(self.tables())?);
            for row in open {
                apply_rules(&rules, account.currency, row);
            }
        }
        Ok(())
    }

    /// Offers lines to a participant. Returns the ids of those that it wants reviewed because they may be its own.
    fn offer(
        &mut self,
        participant: &dyn Participant,
        account: &Account,
        rows: &mut [&mut Row],
        is_repeated: bool,
    ) -> Result<Vec<String>, SqlError> {
        let service = participant.name();
        let is_allowed =
            |row: &&mut &mut Row| !row.reports[0].is_restricted || account.owner != service;
        let rows = Vec::from_iter(rows.iter_mut().filter(is_allowed));
        if rows.is_empty() {
            return Ok(Vec::new());
        }

        let offers = Vec::from_iter(rows.iter().map(|row| Offer {
            is_repeated,
            ..row.offer()
        }));
        let verdicts = self.delegate(participant, account, |change, context| {
            participant.match_lines(change, context, &offers)
        })?;
        assert_eq!(verdicts.len(), rows.len(), "each line has a verdict");

        let mut claimed = Vec::new();
        for (row, verdict) in rows.into_iter().zip(verdicts) {
            match verdict {
                Verdict::Matched(matched) => row.set_match(service, matched),
                Verdict::Review(review) => {
                    claimed.push(row.id.clone());
                    row.set_open(State::Unmatched, service, review);
                }
                Verdict::Suggestion(review) => row.set_open(State::Unmatched, service, review),
                Verdict::Contradiction(reason) => {
                    let candidates = Vec::new();
                    row.set_open(State::Contradictory, service, Review { reason, candidates });
                }
                Verdict::Unrelated => {}
            }
        }
        Ok(claimed)
    }

    /// Undoes the effect of the line that a reversal refers to. Returns whether it has found that line.
    fn match_reversal(&mut self, account: &mut Account, row: &mut Row) -> Result<bool, SqlError> {
        let Some(mut original) = self.original_of(row)? else {
            return Ok(false);
        };

        let description = format!("Reversal of line {}", original.id);
        match &original.matched {
            None => {
                // Both stay in the suspense account, where they cancel out.
                let offset = |description| Match {
                    description,
                    ..Match::default()
                };
                original.set_match("", offset(format!("Reversed by line {}", row.id)));
                row.set_match("", offset(description));
            }
            Some(matched) if matched.items.is_empty() => {
                let reversed = Match {
                    postings: negated(&matched.postings),
                    description,
                    ..Match::default()
                };
                row.set_match("", reversed);
            }
            Some(matched) => {
                let mut participants = self.participants.iter();
                let Some(owner) = participants.find(|owner| owner.name() == original.service)
                else {
                    return Ok(false);
                };
                let split = negated(&original.split);
                let line = &row.part(row.line().amount - total(&split));
                let offer = Offer {
                    line,
                    ..row.offer()
                };
                let reversed = self.delegate(&**owner, account, |change, context| {
                    owner.reverse(change, context, &offer, matched)
                });
                let Some(reversed) = reversed? else {
                    return Ok(false);
                };
                row.set_split(owner.name(), reversed, split);
            }
        }

        row.counterpart = Some(original.id.clone());
        original.counterpart = Some(row.id.clone());
        book_line(self.change, account, &mut original)?;
        Ok(true)
    }

    /// Finds the line that a debit reverses, if it agrees with that line better than with any other.
    ///
    /// A credit that is marked as a return may be a payout's, whose debit has not been matched yet.
    fn original_of(&self, reversal: &Row) -> Result<Option<Row>, SqlError> {
        let line = reversal.line();
        if line.returned.is_none() || line.amount > 0 {
            return Ok(None);
        }

        let sql = "SELECT place, body FROM bank_lines INDEXED BY bank_lines_by_amount
                   WHERE account = ?1 AND amount = ?2 AND day BETWEEN ?3 - ?4 AND ?3 AND state IN (?6, ?7)
                   ORDER BY day DESC, file DESC, formats DESC, place DESC LIMIT ?5";
        let day = line.date.number();
        let values = params![
            reversal.account,
            -line.amount,
            day,
            REVERSAL_DAYS,
            MAX_ORIGINALS,
            State::Unmatched as i64,
            State::Matched as i64
        ];
        let rows = self.tables().all(sql, values, line::from_row)?;
        if rows.len() as i64 == MAX_ORIGINALS && line.end_to_end.is_empty() {
            return Ok(None);
        }

        let rows = rows.into_iter();
        let mut scored: Vec<(usize, Row)> = rows
            .filter(|row| row.counterpart.is_none() && !row.is_frozen)
            .map(|row| (agreement(line, row.line()), row))
            .filter(|(score, _)| *score > 0)
            .collect();
        scored.sort_by_key(|(score, _)| *score);
        let best = scored.pop();
        let best = best.filter(|(best, _)| scored.last().is_none_or(|(next, _)| next < best));
        Ok(best.map(|(_, row)| row))
    }

    /// Matches waiting lines again, after the rules have changed.
    pub(super) fn rematch_waiting(&mut self, lines: &[i64]) -> Applied<Vec<Imported>> {
        let mut results = Vec::new();
        for id in lines {
            let mut row = line::row(self.tables(), *id)?;
            if row.is_undecided() {
                let mut account = row.account(self.tables())?;
                self.match_rows(&mut account, vec![&mut row])?;
                book_line(self.change, &mut account, &mut row)?;
                account.save(self.change)?;
                results.push(changed(&row));
            }
        }
        Ok(results)
    }

    /// Offers a participant the latest open lines of its accounts again, since other files may have explained them.
    pub(super) fn rematch_recent(&mut self, service: &str) -> Applied<Vec<Imported>> {
        let participant = self.participant(service)?;
        let mut results = Vec::new();
        for mut account in account::all(self.tables())? {
            if account.owner != service {
                continue;
            }

            let mut rows = Vec::new();
            for state in [State::Contradictory, State::Unmatched] {
                let sql = "SELECT place, body FROM bank_lines INDEXED BY bank_lines_by_state
                           WHERE state = ?1 AND account = ?2 ORDER BY place DESC LIMIT ?3";
                let values = [state as i64, account.row_id, MAX_REMATCHED];
                rows.extend(self.tables().all(sql, values, line::from_row)?);
            }
            rows.retain(|row| !row.is_manual);
            self.offer(participant, &account, &mut Vec::from_iter(&mut rows), true)?;

            for row in rows.iter_mut().filter(|row| row.state == State::Matched) {
                book_line(self.change, &mut account, row)?;
                results.push(changed(row));
            }
            account.save(self.change)?;
        }
        Ok(results)
    }
}
