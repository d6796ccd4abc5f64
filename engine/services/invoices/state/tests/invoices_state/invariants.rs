//! Each invariant panics when it is violated.

use holdfast_invoices_state::{
    apply::{
        Cause,
        invariants::{
            assert_change, assert_new_number, assert_replaceable, assert_task_transition,
        },
    },
    types::{Status, Summary, TaskState},
};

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
