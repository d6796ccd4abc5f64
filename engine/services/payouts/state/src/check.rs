//! The final check before funds are sent. It runs when an attempt is created, when it is put into a file, and when that
//! file is handed over.
//!
//! This module is read-only. [`apply`](crate::apply) holds an attempt that fails the check until an operator approves
//! or cancels it.

use crate::{
    command::PayoutSpec,
    ids::{self, SPAN},
    store::{self, Attempt, Ordered, kind},
    types::{Notice, Payee, Recipient, Status},
};
use holdfast_tables::{Reader, SqlError};
use serde::{Deserialize, Serialize};

/// Payouts that arrive fewer days apart than this are not treated as a recurring payment.
const MIN_RECURRENCE_DAYS: i64 = 5;
/// A reference with at least this many digits is treated as a bill number.
const MIN_BILL_DIGITS: usize = 4;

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

    let attempts = store::attempts_of(tables, attempt.place())?;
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
    pub arrives: i64,
    pub payee: &'a Payee,
    pub ordered: &'a Ordered,
}

/// Returns the index key for payouts with the same account, amount and reference. It is persisted, so it must not
/// change.
pub(crate) fn bill_key(spec: &PayoutSpec, payee: &Payee) -> Option<String> {
    let mut reference = spec.reference.as_ref()?.to_ascii_lowercase();
    reference.retain(|letter| letter.is_ascii_alphanumeric() || !letter.is_ascii());
    Some(ids::hashed(&[
        &payee.key(),
        &spec.amount.to_string(),
        spec.currency.code(),
        &reference,
    ]))
}

/// Describes another payout for the same bill, if any. Of two unsent payouts, only the later one is the duplicate.
pub fn duplicate(
    tables: Reader<'_>,
    candidate: &Candidate<'_>,
) -> Result<Option<String>, SqlError> {
    let Some(key) = bill_key(&candidate.ordered.spec, candidate.payee) else {
        return Ok(None);
    };
    let own_place = candidate.id / SPAN;
    let places: Vec<i64> = store::note(tables, kind::BILL, &key)?.unwrap_or_default();

    for place in places.into_iter().filter(|place| *place != own_place) {
        let attempts = store::attempts_of(tables, place)?;
        let Some(other) = attempts.iter().rfind(|other| other.may_be_paid()) else {
            continue;
        };
        let is_later = place > own_place;
        let is_approved_copy =
            candidate.id % SPAN == 1 && other.more.holds.contains(&Hold::Duplicate);
        if is_later && (other.status < Status::Batched || is_approved_copy) {
            continue;
        }

        let ordered = store::ordered(tables, place)?;
        let pair = if is_later {
            [candidate.ordered, &ordered]
        } else {
            [&ordered, candidate.ordered]
        };
        if is_same_bill(pair, (candidate.arrives - other.arrives).abs()) {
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
fn is_same_bill([first, second]: [&Ordered; 2], days_apart: i64) -> bool {
    let is_new_run =
        first.list.is_some() && second.spec.run.is_some() && second.spec.run != first.spec.run;
    if is_new_run {
        return false;
    }

    let reference = second.spec.reference.as_deref().unwrap_or_default();
    let signs = [
        reference.bytes().filter(u8::is_ascii_digit).count() >= MIN_BILL_DIGITS,
        days_apart < MIN_RECURRENCE_DAYS,
        first.list != second.list && (first.has_derived_id() || second.has_derived_id()),
    ];
    signs.into_iter().filter(|sign| *sign).count() >= 2
}
