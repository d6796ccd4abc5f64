//! The model of blobs in the scenario `discovery`.

use holdfast_product_scenario::discovery::ledger::{LINGERS, Ledger};
use std::time::Duration;

#[test]
fn acknowledged_put_must_be_present_until_a_removal_starts() {
    let at = Duration::from_secs;
    let mut ledger = Ledger::default();
    let put = ledger.puts(1, 2);
    assert!(!ledger.is_certain(1, 2));
    ledger.stored(put, at(1));
    assert!(ledger.is_certain(1, 2) && !ledger.is_certain(0, 2));
    let read = ledger.looks(1, 2);
    assert!(ledger.must_be_there(read));
    // A put that overlaps with a removal decides nothing.
    let put = ledger.puts(1, 2);
    ledger.removes(1, 2);
    ledger.stored(put, at(2));
    assert!(!ledger.must_be_there(read) && !ledger.is_certain(1, 2));
    ledger.removed(1, 2, true, at(3));
    let put = ledger.puts(1, 2);
    ledger.stored(put, at(4));
    assert_eq!(ledger.holders(2), [1]);
    // One that was not answered may come late.
    ledger.removes(1, 2);
    ledger.removed(1, 2, false, at(5));
    let put = ledger.puts(1, 2);
    ledger.stored(put, at(6));
    assert!(!ledger.is_certain(1, 2));
    let put = ledger.puts(1, 2);
    ledger.stored(put, at(5) + LINGERS);
    assert!(ledger.is_certain(1, 2));
    ledger.corrupted(1, 2);
    assert!(!ledger.is_certain(1, 2) && ledger.was_put(1, 2));
}
