//! The invariants of attempts, their ledger entries, and files.
//!
//! They constrain each transition, not the existing rows, so neither a bank response nor a row written by an older
//! version can violate them.

use super::matching::sum;
use crate::{
    store::{Attempt, Step},
    types::{FileState, Status},
};

/// Asserts that an attempt's status transition is allowed. Transitions made in SQL have their precondition in the
/// `WHERE` clause instead.
pub fn assert_transition(attempt: &Attempt, to: Status) {
    use Status::*;

    let from = attempt.status;
    let is_allowed = match to {
        _ if to == from => true,
        Created | Batched => false,
        AwaitingApproval => from == Approved,
        Approved => from == AwaitingApproval && attempt.needs == 0,
        // After a restore, the bank may report an attempt that the tables show as unsent.
        Sent => from < Sent,
        Accepted => from == Sent,
        // The bank may pay an attempt that had already ended as unpaid.
        Settled => from >= Sent,
        Returned => from == Settled,
        Failed => !from.is_unpaid(),
        Cancelled => from < Batched,
        Rerouted => matches!(from, Failed | Returned),
    };
    assert!(
        is_allowed,
        "an attempt's status follows the allowed transitions: {} went from {from} to {to}, with {} approvals missing",
        attempt.end_to_end(),
        attempt.needs
    );
}

/// Asserts that a ledger entry fits the attempt's status before the transition. This ensures that a reservation is
/// closed only once, and that only paid funds are returned.
pub fn assert_step(attempt: &Attempt, step: Step) {
    let status = attempt.status;
    let is_allowed = match step {
        Step::Reserve => status == Status::Created,
        Step::Post | Step::Fee => matches!(status, Status::Sent | Status::Accepted),
        Step::Void => status < Status::Settled,
        Step::Return | Step::FeeBack | Step::Withdrawal => status == Status::Settled,
        Step::Late => status.is_unpaid(),
        Step::Line | Step::Assignment | Step::Charge | Step::Opening => false,
        Step::Unbook | Step::Rebook => false,
    };
    assert!(
        is_allowed,
        "a ledger entry fits its attempt's status: `{}` for {}, which is {status}",
        step.name(),
        attempt.end_to_end()
    );
}

/// Asserts that a statement line equals its matched attempts plus the bank's charges.
pub fn assert_line(id: &str, amount: i64, attempts: &[Attempt], charges: i64) {
    let total = sum(attempts);
    assert!(
        total * amount.signum() - charges == amount,
        "a matched line equals its attempts and the bank's charges: {id} is {amount}, attempts {total}, charges {charges}"
    );
}

/// Asserts that a file's state transition is allowed. It moves backward only when an operator reports the file as lost.
pub fn assert_file_transition(id: &str, from: FileState, to: FileState) {
    use FileState::*;

    let is_allowed = match to {
        _ if to == from => true,
        Cut => matches!(from, Staged | HandedOver),
        Staged => matches!(from, Cut | Written),
        Written | HandedOver | Withdrawn => from != Withdrawn,
    };
    assert!(
        is_allowed,
        "a file's state follows the allowed transitions: {id} went from {from:?} to {to:?}"
    );
}
