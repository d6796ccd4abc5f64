//! What earlier versions wrote and offered, as recorded beside the checkout: the data opens whole, and the changelog
//! announces every change of their interface.

use crate::process::engine::ENGINE;
use std::process::Command;

const CHANGELOG: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../CHANGELOG.md");
const MAX_ATTEMPTS: u32 = 3;

#[test]
fn compatibility_guarantees_of_released_versions_hold() {
    let Some(check) = holdfast_fixtures::public("released/check.py") else {
        return;
    };
    let mut attempts = 0;
    let (status, report) = loop {
        let mut command = Command::new("python3");
        command
            .arg(&check)
            .arg(ENGINE)
            .args(["--changelog", CHANGELOG]);
        let Ok(output) = command.output() else {
            return holdfast_fixtures::skip("promises of released versions: there is no python3");
        };
        attempts += 1;
        let report = String::from_utf8_lossy(&output.stdout).into_owned();
        // The script picks ephemeral ports, which a connection of another test can take before the node binds them.
        if !report.contains("Address already in use") || attempts == MAX_ATTEMPTS {
            break (output.status, report);
        }
    };
    assert!(status.success(), "{report}");
    assert!(
        report.contains("0 broken promises in versions 1, 16, 28, 32"),
        "{report}"
    );
}
