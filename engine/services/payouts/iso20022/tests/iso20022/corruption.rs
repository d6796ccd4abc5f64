//! Corrupt and oversized input.

use crate::{fault, items, statements::statement, writing::order};
use holdfast_iso20022::{Service, fields, read, write_order};
use proptest::{
    prelude::*,
    sample::Index,
    test_runner::{Config, RngSeed},
};

#[test]
fn file_truncated_at_any_offset_is_rejected() {
    let complete = statement().into_bytes();
    assert!((0..complete.len()).all(|end| read(&complete[..end]).is_err()));
}

#[test]
fn sizes_are_bounded_but_the_number_of_payments_is_not() {
    assert!(fault(&"<a>".repeat(100)).contains("more than 48 levels"));
    assert!(fault(&format!("<a>{}</a>", "<b/>".repeat(3_000))).contains("more than 2000 children"));
    assert!(fault(&format!("<a>{}</a>", "x".repeat(70_000))).contains("more than 65536 bytes"));
    let large = statement().replacen(
        "<TxDtls>",
        &format!("{}<TxDtls>", "<TxDtls/>".repeat(3_000)),
        1,
    );
    assert_eq!(items!(Statements, large)[0].entries[0].details.len(), 3_002);
}

proptest! {
    #![proptest_config(Config { cases: 2_000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn corrupt_input_parses_or_is_rejected_with_a_line_number(
        source in 0..2,
        edits in prop::collection::vec((any::<Index>(), any::<Index>(), any::<u8>(), 0..3), 1..4),
    ) {
        let mut bytes = match source {
            0 => statement().into_bytes(),
            _ => write_order(&order(Service::Sepa)),
        };
        for (at, from, byte, edit) in edits {
            let at = at.index(bytes.len());
            let from = from.index(bytes.len());
            match edit {
                0 => bytes[at] = byte,
                1 => bytes[at] = bytes[from],
                _ => drop(bytes.drain(at..bytes.len().min(at + usize::from(byte)))),
            }
        }
        match read(&bytes) {
            Ok(_) => prop_assert!(fields(&bytes).is_ok()),
            Err(fault) => {
                let lines = bytes.split(|byte| matches!(byte, b'\n' | b'\r')).count();
                prop_assert!((1..=lines).contains(&fault.line) && !fault.rule.is_empty());
            }
        }
    }
}
