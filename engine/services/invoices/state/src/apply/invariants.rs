//! The invariants of invoices and their tasks.
//!
//! They constrain state changes, not existing rows, so a row written by an older version cannot violate them.

use crate::types::{Status, Summary, TaskState};

/// Checks a change of an invoice before it is written.
pub(super) fn assert_change(before: &Summary, after: &Summary) {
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
pub(super) fn assert_replaceable(summary: &Summary) {
    assert!(
        summary.status == Status::Draft,
        "a final invoice never becomes a draft: {} is {:?}",
        summary.id,
        summary.status
    );
}

/// Checks that the counter of a number about to be issued exceeds the last one of its series.
pub(super) fn assert_new_number(number: &str, count: i64, last: i64) {
    assert!(
        count > last,
        "a series issues each number once: {number} after count {last}"
    );
}

/// Checks a task's state transition. A completed task has had its effect, so it never runs again.
pub(super) fn assert_task_transition(id: &str, from: TaskState, to: TaskState) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::entries::Cause;

    /// Returns an invoice over 100, of which 30 is paid.
    fn invoice() -> Summary {
        let json = r#"{
            "id": "a", "number": "INV-1", "kind": "invoice", "status": "partly-paid", "version": 2,
            "customer": "c", "customer_name": "C", "issue_date": "2027-01-04", "currency": "EUR", "decimals": 2,
            "total": 100, "payable": 100, "paid": 30, "refunded": 0, "credited": 0, "written_off": 0,
            "open": 70, "overpaid": 0, "reminders": 0
        }"#;
        serde_json::from_str(json).unwrap()
    }

    fn change(change: impl FnOnce(&mut Summary)) {
        let mut after = invoice();
        change(&mut after);
        assert_change(&invoice(), &after);
    }

    #[test]
    #[should_panic(expected = "a went from PartlyPaid to Draft")]
    fn a_final_invoice_that_becomes_a_draft_panics() {
        change(|invoice| invoice.status = Status::Draft);
    }

    #[test]
    #[should_panic(expected = "never becomes a draft: a is PartlyPaid")]
    fn replacing_a_final_invoice_panics() {
        assert_replaceable(&invoice());
    }

    #[test]
    #[should_panic(expected = "a final invoice keeps its number")]
    fn changing_an_invoice_number_panics() {
        change(|invoice| invoice.number = Some("INV-2".to_owned()));
    }

    #[test]
    #[should_panic(expected = "never decrease: a went from (30, 0) to (0, 0)")]
    fn a_lost_payment_panics() {
        change(|invoice| (invoice.paid, invoice.open) = (0, 100));
    }

    #[test]
    #[should_panic(expected = "open + written off - overpaid")]
    fn an_open_amount_that_ignores_a_payment_panics() {
        change(|invoice| invoice.paid = 100);
    }

    #[test]
    #[should_panic(expected = "debits equal credits")]
    fn an_unbalanced_entry_panics() {
        let invoice = invoice();
        let cause = Cause {
            date: invoice.issue_date,
            description: String::new(),
            postings: vec![("assets:bank:EUR".to_owned(), 70)],
        };
        cause.entry(&invoice, &invoice);
    }

    #[test]
    #[should_panic(expected = "a series issues each number once: INV-7 after count 7")]
    fn a_repeated_number_panics() {
        assert_new_number("INV-7", 7, 7);
    }

    #[test]
    #[should_panic(expected = "charge_1 went from Done to Running")]
    fn restarting_a_task_that_is_done_panics() {
        assert_task_transition("charge_1", TaskState::Done, TaskState::Running);
    }
}
