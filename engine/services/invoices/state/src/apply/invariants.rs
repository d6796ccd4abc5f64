//! The invariants of invoices and their tasks.
//!
//! They constrain state changes, not existing rows, so a row written by an older version cannot violate them.

use crate::types::{Status, Summary, TaskState};

/// Checks a change of an invoice before it is written.
pub fn assert_change(before: &Summary, after: &Summary) {
    let is_allowed = match before.status {
        Status::Draft => after.status != Status::Void,
        Status::Void | Status::Issued => after.status == before.status,
        _ => !matches!(after.status, Status::Draft | Status::Issued),
    };
    assert!(
        is_allowed,
        "an invoice's status follows the allowed transitions: {} went from {:?} to {:?}",
        after.id, before.status, after.status
    );

    if before.status != Status::Draft {
        let payable = if after.status == Status::Void && before.status != Status::Void {
            0
        } else {
            before.payable
        };
        assert_eq!(
            (&after.number, after.currency, after.total, after.payable),
            (&before.number, before.currency, before.total, payable),
            "a final invoice keeps its number, currency and amounts: {}",
            after.id
        );
    }

    assert!(
        after.paid >= before.paid && after.refunded >= before.refunded,
        "the sums of payments and refunds never decrease: {} went from {:?} to {:?}",
        after.id,
        (before.paid, before.refunded),
        (after.paid, after.refunded)
    );
    assert_eq!(
        after.open + after.written_off - after.overpaid,
        after.payable - after.paid + after.refunded - after.credited,
        "open + written off - overpaid = payable - paid + refunded - credited: {}",
        after.id
    );
}

/// Checks that an invoice's content may be replaced. This resets its summary to that of a draft, without an event.
pub fn assert_replaceable(summary: &Summary) {
    assert!(
        summary.status == Status::Draft,
        "a final invoice never becomes a draft: {} is {:?}",
        summary.id,
        summary.status
    );
}

/// Checks that the counter of a number about to be issued exceeds the last one of its series.
pub fn assert_new_number(number: &str, count: i64, last: i64) {
    assert!(
        count > last,
        "a series issues each number once: {number} after count {last}"
    );
}

/// Checks a task's state transition. A completed task has had its effect, so it never runs again.
pub fn assert_task_transition(id: &str, from: TaskState, to: TaskState) {
    use TaskState::{AwaitingLedger, Done, Failed, Queued, Running, Waiting};

    let is_allowed = match to {
        Queued => from == Failed,
        Running => !from.has_ended(),
        Waiting | AwaitingLedger | Failed => from == Running,
        Done => matches!(from, Running | Waiting | Failed),
    };
    assert!(
        is_allowed,
        "a task's state follows the allowed transitions: {id} went from {from:?} to {to:?}"
    );
}
