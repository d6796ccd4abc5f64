//! The comparison of public Rust items, on small crates.

use std::process::Command;

#[test]
fn incompatible_changes_are_reported_and_moves_are_not() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let mut python = Command::new("python3");
    python.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/conformance"));
    let Ok(output) = python
        .args(["-B", "-m", "unittest", "test_public_api"])
        .output()
    else {
        return xtask::test::skip("the comparison of public items: python3 is not installed");
    };
    let text = String::from_utf8_lossy(&output.stderr);
    // rustdoc's JSON format changes between toolchains.
    if let Some(mismatch) = text
        .lines()
        .find(|line| line.contains("ValueError: format version"))
    {
        return xtask::test::skip(mismatch);
    }
    assert!(output.status.success(), "{text}");
}
