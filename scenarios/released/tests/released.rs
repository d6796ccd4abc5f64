//! Programs that were written against released versions still compile and work.

use holdfast_fixtures::public;
use std::process::Command;

// The program of version 1 consists of tests.
include!(concat!(env!("OUT_DIR"), "/version_1.rs"));

#[test]
#[allow(clippy::disallowed_methods, reason = "the program is a file")]
fn the_program_of_version_1_is_compiled_unchanged() {
    let Some(program) = public("released/1/program.rs") else {
        return;
    };
    let compiled = include_str!(concat!(env!("OUT_DIR"), "/version_1.rs"));
    assert!(compiled.contains(&std::fs::read_to_string(program).unwrap()));
}

#[test]
fn the_program_of_version_16_finds_its_bug() {
    if public("released/16/program.rs").is_none() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_released-16"))
        .current_dir(&directory)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("atomicity"),
        "{output:?}"
    );
}
