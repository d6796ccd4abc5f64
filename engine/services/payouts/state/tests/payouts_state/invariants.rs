//! Each invariant panics when it is violated.

use holdfast_payouts_state::{
    apply::invariants::{assert_file_transition, assert_line, assert_step, assert_transition},
    store::{Attempt, More, Step},
    types::{FileState, Status},
};

fn attempt(status: Status) -> Attempt {
    Attempt {
        id: 17,
        status,
        since: 0,
        rail: "sepa".to_owned(),
        amount: 100,
        fee: 0,
        needs: 1,
        earliest: 0,
        due: None,
        arrives: 0,
        file: None,
        trace: None,
        marks: 0,
        more: More::default(),
        code: "A".to_owned(),
        source: "liabilities:payouts:EUR".to_owned(),
    }
}

#[test]
#[should_panic(expected = "went from batched to cancelled")]
fn cancelling_a_batched_attempt_panics() {
    assert_transition(&attempt(Status::Batched), Status::Cancelled);
}

#[test]
#[should_panic(expected = "to approved, with 1 approvals missing")]
fn approving_without_all_approvals_panics() {
    assert_transition(&attempt(Status::AwaitingApproval), Status::Approved);
}

#[test]
#[should_panic(expected = "a ledger entry fits its attempt's status: `return`")]
fn booking_a_return_twice_panics() {
    assert_step(&attempt(Status::Returned), Step::Return);
}

#[test]
#[should_panic(expected = "L1 is -105, attempts 100, charges 4")]
fn a_line_with_an_unexplained_remainder_panics() {
    assert_line("L1", -105, &[attempt(Status::Sent)], 4);
}

#[test]
#[should_panic(expected = "HF1 went from HandedOver to Staged")]
fn staging_an_already_submitted_file_panics() {
    assert_file_transition("HF1", FileState::HandedOver, FileState::Staged);
}
