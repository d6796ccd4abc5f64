//! Runs the seed inputs of every target, and the inputs that once crashed it.
#![allow(clippy::disallowed_methods, reason = "a test reads its fixtures")]

use holdfast_fuzz::TARGETS;
use std::{fs, panic::catch_unwind, path::Path};

#[test]
fn corpus_does_not_panic_and_every_target_has_a_valid_seed() {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fixtures/fuzz/parsers");
    assert_eq!(fs::read_dir(&fixtures).unwrap().count(), TARGETS.len());

    let mut failures = Vec::new();
    for (name, target) in TARGETS {
        let mut accepted = 0;
        for entry in fs::read_dir(fixtures.join(name)).unwrap() {
            let entry = entry.unwrap();
            let input = fs::read(entry.path()).unwrap();
            match catch_unwind(|| target(&input)) {
                Ok(result) => accepted += usize::from(result.is_some()),
                Err(_) => failures.push(format!("{name}: {} panics", entry.file_name().display())),
            }
        }
        if accepted == 0 {
            failures.push(format!("{name}: no seed is valid"));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}
