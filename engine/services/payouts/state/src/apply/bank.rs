//! The service's part in the bank book's commands.

use super::{ApplyContext, matching::Match as Found};
use crate::{
    Payouts,
    fact::Line,
    formats::statement::to_line,
    ids,
    rails::{MAX_RECORDS, Timetable},
    store::{self, Book, Mark, OpenLine, Statements, column, json, kind, line_state},
    types::{Account, Rail, Record},
};
use holdfast_bank_state::{
    account::Totals,
    participant::{Context, KnownAccount, Match, Offer, OldBooking, Participant, Verdict},
};
use holdfast_planted::planted;
use holdfast_statement::Format;
use holdfast_tables::{
    Change, Reader, SqlError, TableService,
    rejection::{Applied, conflict},
};
use std::collections::BTreeSet;

/// The maximum number of words of a line's text that are looked up as end-to-end ids.
const MAX_WORDS: usize = 100;

fn seconds(nanoseconds: u64) -> i64 {
    (nanoseconds / 1_000_000_000).cast_signed()
}

impl Payouts {
    /// Runs the service's part of a command, and stores what it has changed.
    fn with_context<T, E: From<SqlError>>(
        &self,
        change: &mut Change<'_>,
        bank: &Context<'_>,
        part: impl FnOnce(&mut ApplyContext<'_, '_>) -> Result<T, E>,
    ) -> Result<T, E> {
        // Without a timetable, a returned payout is not rerouted.
        let timetable = serde_json::from_str(bank.data).unwrap_or_default();
        let mut context = ApplyContext::new(change, seconds(bank.now), String::new(), timetable)?;
        let control = context.control;
        context.read_accounts()?;
        context.note_use(Account::KIND, &bank.account.id)?;

        let result = part(&mut context)?;
        if context.control != control {
            context.control.write(context.change)?;
        }
        Ok(result)
    }
}

impl Participant for Payouts {
    fn name(&self) -> &'static str {
        Payouts::SCHEMA.name
    }

    fn accounts(&self, tables: Reader<'_>) -> Result<Vec<KnownAccount>, SqlError> {
        let mut accounts = Vec::new();
        for account in store::records::<Account>(tables, "", MAX_RECORDS)? {
            let Some(currency) = account.currency else {
                continue;
            };
            let old: Option<Statements> = store::note(tables, kind::STATEMENTS, &account.id)?;
            accounts.push(KnownAccount {
                id: Some(account.id),
                number: account.iban.or(account.account_number),
                currency,
                totals: old.map(Totals::from),
                has_unbooked_history: false,
            });
        }
        Ok(accounts)
    }

    fn command_data(&self, tables: Reader<'_>, now: u64) -> Result<String, SqlError> {
        let rails = store::records::<Rail>(tables, "", MAX_RECORDS)?;
        Ok(json(&Timetable::of(
            rails.iter(),
            seconds(now),
            &BTreeSet::new(),
        )))
    }

    fn hand_over(
        &self,
        change: &mut Change<'_>,
        line: &holdfast_statement::Line,
    ) -> Result<Option<OldBooking>, SqlError> {
        let sql = "SELECT state, ifnull(body, 'null') FROM payouts_lines WHERE id = ?1";
        let read = |row: &holdfast_tables::Row<'_>| Ok((row.get(0)?, column(row, 1)?));
        let old: Option<(i64, Option<OpenLine>)> = change.first(sql, [&line.legacy_id], read)?;
        let Some((state, open)) = old else {
            return Ok(None);
        };
        if state == line_state::MATCHED {
            return Ok(Some(OldBooking::Closed));
        }

        change.execute("DELETE FROM payouts_lines WHERE id = ?1", [&line.legacy_id])?;
        let is_booked = open.is_some_and(|open| !open.line.is_notification);
        Ok(is_booked.then_some(OldBooking::Open))
    }

    fn match_lines(
        &self,
        change: &mut Change<'_>,
        bank: &Context<'_>,
        lines: &[Offer<'_>],
    ) -> Result<Vec<Verdict>, SqlError> {
        if bank.account.owner != self.name() {
            return Ok(vec![Verdict::Unrelated; lines.len()]);
        }
        let mut verdicts = self.with_context(change, bank, |context| {
            let verdicts = lines.iter().map(|offer| context.verdict(bank, offer));
            verdicts.collect::<Result<Vec<_>, SqlError>>()
        })?;
        if planted!("charges-not-split") {
            for verdict in &mut verdicts {
                if let Verdict::Matched(matched) = verdict
                    && let [(_, payouts), (_, charges)] = &mut matched.postings[..]
                {
                    *payouts += std::mem::take(charges);
                }
            }
        }
        Ok(verdicts)
    }

    fn assign(
        &self,
        change: &mut Change<'_>,
        bank: &Context<'_>,
        offer: &Offer<'_>,
        items: &[String],
    ) -> Applied<Match> {
        let account = &bank.account.id;
        let line = to_line(offer, account, bank.account.currency);
        self.with_context(change, bank, |context| {
            match context.named(account, &line, items)? {
                Found::Suspect(reason) => Err(conflict(format!(
                    "the line for {} does not match: {reason}",
                    line.currency.show(line.amount)
                ))),
                found => Ok(context.record_match(account, &line, found)?),
            }
        })
    }

    fn unmatch(
        &self,
        change: &mut Change<'_>,
        bank: &Context<'_>,
        offer: &Offer<'_>,
        matched: &Match,
    ) -> Applied {
        if matched.is_provisional {
            return Ok(());
        }

        let mark = if offer.line.amount < 0 {
            Mark::Debited
        } else {
            Mark::Credited
        };
        self.with_context(change, bank, |context| {
            for (end_to_end, _) in &matched.items {
                if let Some(mut attempt) =
                    store::attempt_by_end_to_end(context.tables(), end_to_end)?
                {
                    attempt.unmark(mark);
                    context.save(&mut attempt)?;
                }
            }
            Ok(())
        })
    }
}

impl ApplyContext<'_, '_> {
    fn verdict(&mut self, bank: &Context<'_>, offer: &Offer<'_>) -> Result<Verdict, SqlError> {
        let account = &bank.account.id;
        let mut line = to_line(offer, account, bank.account.currency);
        let is_camt = matches!(
            offer.format,
            Some(Format::Camt052 | Format::Camt053 | Format::Camt054)
        );
        if !is_camt && line.ends.is_empty() {
            line.ends = self.ids_in(&line.text)?;
        }

        // Only in camt does the lack of a payee suggest that a debit is a whole file.
        let is_bare_debit =
            line.ends.is_empty() && line.file.is_none() && line.amount < 0 && !line.is_charge;
        let mut found = if is_bare_debit && !is_camt {
            Found::Foreign
        } else {
            self.match_line(account, &line)?
        };
        if matches!(found, Found::Foreign) {
            found = self.match_ach_debit(account, &line)?;
        }

        Ok(match found {
            Found::Foreign => Verdict::Unrelated,
            Found::Suspect(reason) => {
                self.suspect(&line, offer.is_repeated)?;
                Verdict::Contradiction(reason)
            }
            found => Verdict::Matched(self.record_match(account, &line, found)?),
        })
    }

    /// Returns the words of a text that are the end-to-end ids of attempts.
    fn ids_in(&self, text: &str) -> Result<Vec<String>, SqlError> {
        let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
        let mut found = Vec::new();
        for word in words
            .filter(|word| ids::split_end_to_end(word).is_some())
            .take(MAX_WORDS)
        {
            let attempt = store::attempt_by_end_to_end(self.tables(), word)?;
            found.extend(attempt.map(|attempt| attempt.end_to_end()));
        }
        Ok(found)
    }

    /// Updates the attempts that a line matches, and returns its postings.
    fn record_match(
        &mut self,
        account: &str,
        line: &Line,
        found: Found,
    ) -> Result<Match, SqlError> {
        let fees = Book::BankFees.of(line.currency.code());
        let Found::Attempts(attempts, mut charges) = found else {
            return Ok(Match {
                postings: vec![(fees, line.amount)],
                description: "Bank charges".to_owned(),
                ..Match::default()
            });
        };
        if planted!("charges-ignored") {
            charges = 0;
        }

        let noun = if line.amount < 0 {
            "Payout"
        } else {
            "Return of payout"
        };
        let description = match &attempts[..] {
            [only] => {
                let spec = store::ordered(self.tables(), only.payout_row_id())?.spec;
                format!("{noun} {}", spec.id.as_ref().unwrap_or(&only.code))
            }
            [first, others @ ..] => format!("{noun} {} and {} more", first.code, others.len()),
            [] => noun.to_owned(),
        };
        let items = attempts.iter();
        let items =
            items.map(|attempt| (attempt.end_to_end(), attempt.amount * line.amount.signum()));
        let matched = Match {
            items: items.collect(),
            postings: vec![
                (Book::Transit.of(account), line.amount + charges),
                (fees, -charges),
            ],
            description,
            is_provisional: line.is_notification,
        };
        self.update_line_attempts(line, attempts, charges)?;
        Ok(matched)
    }
}
