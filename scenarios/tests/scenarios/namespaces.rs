//! Real engines on networks and disks of their own, as `cargo xtask chaos` runs them, for a few seconds.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a test starts programs"
)]

use holdfast_fixtures::skip;
use std::process::Command;

const NAMESPACES: [&str; 7] = [
    "--user",
    "--map-root-user",
    "--net",
    "--mount",
    "--pid",
    "--fork",
    "--kill-child",
];

#[test]
fn engines_pass_the_chaos_test_in_linux_namespaces() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(engine) = std::env::var_os("HOLDFAST_ENGINE") else {
        return skip("chaos: HOLDFAST_ENGINE does not name the engine");
    };
    let probe = Command::new("unshare")
        .args(NAMESPACES)
        .args(["ip", "link", "add", "probe", "type", "bridge"])
        .output();
    if !probe.is_ok_and(|output| output.status.success()) {
        return skip("chaos: nobody may make namespaces here, or `unshare` and `ip` are missing");
    }
    let directory = tempfile::tempdir().expect("a folder");
    let output = Command::new("unshare")
        .args(NAMESPACES)
        .arg(env!("CARGO_BIN_EXE_chaos"))
        .arg("--engine")
        .arg(engine)
        .arg("--folder")
        .arg(directory.path())
        .args(["--seconds", "8", "--nodes", "3", "--seed", "3"])
        .output()
        .expect("it starts");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success(),
        "{stdout}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert!(stdout.contains("chaos: PASSED"), "{stdout}");
    let counted = stdout.split("all faults healed: ").nth(1);
    assert!(
        counted.is_some_and(|counts| counts.starts_with(|c: char| c.is_ascii_digit())),
        "{stdout}"
    );
}
