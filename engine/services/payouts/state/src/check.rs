//! The final check before funds are sent. It runs when an attempt is created, when it is put into a file, and when that
//! file is handed over.
//!
//! This module is read-only. [`apply`](crate::apply) holds an attempt that fails the check until an operator approves
//! or cancels it.

use crate::{
    command::PayoutSpec,
    ids::{self, SPAN},
    interlock::ControlState,
    store::{self, Attempt, Ordered, kind},
    types::{Notice, Payee, Recipient, Status},
};
use holdfast_tables::{Reader, SqlError};
use serde::{Deserialize, Serialize};

/// Payouts that arrive fewer days apart than this are not treated as a recurring payment.
const MIN_RECURRENCE_DAYS: i64 = 5;
/// A reference with at least this many digits is treated as a bill number.
const MIN_BILL_DIGITS: usize = 4;

/// Words that mark the number in a reference as that of a bill.
const BILL_WORDS: [&str; 14] = [
    "invoice",
    "inv",
    "bill",
    "rechnung",
    "rechnungsnummer",
    "rechnungsnr",
    "rechn",
    "re",
    "rg",
    "facture",
    "factura",
    "fattura",
    "factuur",
    "faktura",
];
/// Other words that do not distinguish two references.
const FILLER_WORDS: [&str; 9] = [
    "no",
    "nr",
    "num",
    "number",
    "ref",
    "reference",
    "payment",
    "for",
    "your",
];

/// The reason why an attempt is held. An approval waives it for that attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Hold {
    /// Another attempt of the payout may have been paid.
    OutstandingDebit,
    /// The bank has reported the account as closed or wrong.
    BlockedAccount,
    /// The stored recipient no longer has the account.
    ChangedRecipient,
    /// Another payout pays the same bill.
    Duplicate,
    /// The ledger no longer has the reservation.
    NotReserved,
}

/// Returns the reasons why an attempt must not be sent, each with an explanation. The caller checks reservations, which
/// are in the ledger.
pub(crate) fn failures(
    tables: Reader<'_>,
    attempt: &Attempt,
    ordered: &Ordered,
) -> Result<Vec<(Hold, String)>, SqlError> {
    let payee = attempt.payee(ordered);
    let candidate = Candidate {
        id: attempt.id,
        arrives: attempt.arrives,
        payee,
        ordered,
    };
    let results = [
        (Hold::OutstandingDebit, outstanding_debit(tables, attempt)?),
        (Hold::BlockedAccount, blocked_account(tables, payee)?),
        (
            Hold::ChangedRecipient,
            changed_recipient(tables, &ordered.spec, payee)?,
        ),
        (Hold::Duplicate, duplicate(tables, &candidate)?),
    ];

    Ok(results
        .into_iter()
        .filter_map(|(hold, failure)| Some((hold, failure?)))
        .collect())
}

fn outstanding_debit(tables: Reader<'_>, attempt: &Attempt) -> Result<Option<String>, SqlError> {
    if attempt.id % SPAN == 1 {
        return Ok(None);
    }

    let attempts = store::attempts_of(tables, attempt.payout_row_id())?;
    let paid = attempts
        .iter()
        .find(|other| other.id != attempt.id && other.may_be_paid());
    Ok(paid.map(|other| {
        format!(
            "the bank has reported {} as paid, and that money has not come back",
            other.end_to_end()
        )
    }))
}

fn blocked_account(tables: Reader<'_>, payee: &Payee) -> Result<Option<String>, SqlError> {
    let account = payee.key();
    let blocked = store::record::<Notice>(tables, &account)?.and_then(|notice| notice.blocked);
    Ok(blocked.map(|reason| format!("the account {account} is blocked ({reason})")))
}

fn changed_recipient(
    tables: Reader<'_>,
    spec: &PayoutSpec,
    payee: &Payee,
) -> Result<Option<String>, SqlError> {
    let Some(id) = &spec.recipient else {
        return Ok(None);
    };
    let Some(recipient) = store::record::<Recipient>(tables, id)? else {
        return Ok(Some(format!("the recipient `{id}` was deleted")));
    };

    // A notification of change may have corrected the account in the same way.
    let current = recipient.payee().key();
    if current == payee.key() || current == store::corrected(tables, payee.clone())?.key() {
        return Ok(None);
    }
    Ok(Some(format!(
        "it is addressed to {}, but the recipient `{id}` now has the account {current}, which `cancel` and then `retry` would use",
        payee.key()
    )))
}

/// An existing or planned attempt, as input to the duplicate check.
pub struct Candidate<'a> {
    /// The attempt's id, or `i64::MAX` if it is only planned.
    pub id: i64,
    /// The expected day of arrival, in days since 1970.
    pub arrives: i64,
    /// The payee.
    pub payee: &'a Payee,
    /// The payout's order.
    pub ordered: &'a Ordered,
}

/// Returns the index keys for payouts with the same account, amount and reference. They are persisted, so they must not
/// change.
pub(crate) fn bill_keys(spec: &PayoutSpec, payee: &Payee, control: &ControlState) -> Vec<String> {
    let Some(reference) = &spec.reference else {
        return Vec::new();
    };
    let mut literal = reference.to_ascii_lowercase();
    literal.retain(|letter| letter.is_ascii_alphanumeric() || !letter.is_ascii());
    let number = bill_number(reference).filter(|number| control.is_upgraded && *number != literal);

    let key = |text: String| {
        ids::hashed(&[
            &payee.key(),
            &spec.amount.to_string(),
            spec.currency.code(),
            &text,
        ])
    };
    std::iter::once(literal).chain(number).map(key).collect()
}

/// Splits a reference into its numbers and its lower-case words.
fn tokens(reference: &str) -> Vec<String> {
    let letters: Vec<char> = reference.to_ascii_lowercase().chars().collect();
    // Unicode's classes change between versions of Rust, so only ASCII separates tokens.
    let words = letters.split(|letter| letter.is_ascii() && !letter.is_ascii_alphanumeric());
    words
        .flat_map(|word| {
            word.chunk_by(|left, right| left.is_ascii_digit() == right.is_ascii_digit())
        })
        .map(String::from_iter)
        .collect()
}

/// Returns a reference that has a number without its labels and leading zeros, such as `8390` for `Inv. no. 08390`.
pub fn bill_number(reference: &str) -> Option<String> {
    let is_label = |token: &&str| BILL_WORDS.contains(token) || FILLER_WORDS.contains(token);
    let tokens = tokens(reference);
    let rest: String = tokens
        .iter()
        .map(String::as_str)
        .filter(|token| !is_label(token))
        .collect();
    let number = rest.trim_start_matches('0');
    number
        .contains(|letter: char| letter.is_ascii_digit())
        .then(|| number.to_owned())
}

/// Returns true for a reference such as `Invoice 7`.
pub fn names_bill(reference: &str) -> bool {
    let has_label = tokens(reference)
        .iter()
        .any(|token| BILL_WORDS.contains(&token.as_str()));
    has_label && bill_number(reference).is_some()
}

/// Describes another payout for the same bill, if any. Of two unsent payouts, only the later one is the duplicate.
pub fn duplicate(
    tables: Reader<'_>,
    candidate: &Candidate<'_>,
) -> Result<Option<String>, SqlError> {
    let control = ControlState::read(tables)?;
    let own_row_id = candidate.id / SPAN;
    let mut row_ids: Vec<i64> = Vec::new();
    for key in bill_keys(&candidate.ordered.spec, candidate.payee, &control) {
        let mut indexed: Vec<i64> = store::note(tables, kind::BILL, &key)?.unwrap_or_default();
        indexed.retain(|row_id| !row_ids.contains(row_id));
        row_ids.extend(indexed);
    }

    for row_id in row_ids.into_iter().filter(|row_id| *row_id != own_row_id) {
        let attempts = store::attempts_of(tables, row_id)?;
        let Some(other) = attempts.iter().rfind(|other| other.may_be_paid()) else {
            continue;
        };
        let is_later = row_id > own_row_id;
        let is_approved_copy =
            candidate.id % SPAN == 1 && other.more.holds.contains(&Hold::Duplicate);
        if is_later && (other.status < Status::Batched || is_approved_copy) {
            continue;
        }

        let ordered = store::ordered(tables, row_id)?;
        let pair = if is_later {
            [candidate.ordered, &ordered]
        } else {
            [&ordered, candidate.ordered]
        };
        if is_same_bill(pair, (candidate.arrives - other.arrives).abs(), &control) {
            return Ok(Some(format!(
                "the payout `{}` ({}) has the same account, amount and reference",
                ordered.spec.id.unwrap_or_default(),
                other.status
            )));
        }
    }
    Ok(None)
}

/// Distinguishes a duplicate from a recurring payment such as rent, given two payouts with the same account, amount and
/// reference.
fn is_same_bill([first, second]: [&Ordered; 2], days_apart: i64, control: &ControlState) -> bool {
    let is_new_run =
        first.list.is_some() && second.spec.run.is_some() && second.spec.run != first.spec.run;
    if is_new_run {
        return false;
    }

    let reference = second.spec.reference.as_deref().unwrap_or_default();
    let is_labelled = |ordered: &Ordered| ordered.spec.reference.as_deref().is_some_and(names_bill);
    let signs = [
        reference.bytes().filter(u8::is_ascii_digit).count() >= MIN_BILL_DIGITS
            || control.is_upgraded && (is_labelled(first) || is_labelled(second)),
        days_apart < MIN_RECURRENCE_DAYS,
        first.list != second.list && (first.has_derived_id() || second.has_derived_id()),
    ];
    signs.into_iter().filter(|sign| *sign).count() >= 2
}
