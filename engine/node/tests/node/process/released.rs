//! What earlier versions wrote and offered, as recorded beside the checkout: the data opens whole, and nothing that they had
//! is gone.

use crate::process::engine::ENGINE;
use std::process::Command;

#[test]
fn promises_of_released_versions_still_hold() {
    // It guards stored data, so `--since` never leaves it out.
    if holdfast_fixtures::suite_left_out("released") {
        return;
    }
    let Some(check) = holdfast_fixtures::public("released/check.py") else {
        return;
    };
    let Ok(output) = Command::new("python3").arg(check).arg(ENGINE).output() else {
        return holdfast_fixtures::skip("promises of released versions: there is no python3");
    };
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{report}");
    assert!(
        report.contains("0 broken promises in versions 1, 16, 28"),
        "{report}"
    );
}
