//! Optional: other Gnutella programs with our nodes. No registry has them, so a variable names each; the README says how.

use holdfast_fixtures::{ENGINE, skip};
use std::process::Command;

/// Runs a class of `foreign.py` in a network that has only loopback.
fn run(class: &str, variable: &str) {
    if holdfast_fixtures::left_out() {
        return;
    }
    if let Some(unset) = [variable, ENGINE]
        .into_iter()
        .find(|name| std::env::var_os(name).is_none())
    {
        return skip(&format!(
            "gnutella, {class}: this test is optional, and {unset} is not set"
        ));
    }
    let output = Command::new("unshare")
        .args([
            "--user",
            "--map-root-user",
            "--net",
            "python3",
            "-B",
            "-m",
            "unittest",
            &format!("foreign.{class}"),
        ])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests"))
        .env(
            "PYTHONPATH",
            concat!(env!("CARGO_MANIFEST_DIR"), "/../../../fixtures/python"),
        )
        .env("DATA", "")
        .output()
        .expect("`unshare` runs");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn gtk_gnutella_connects_responds_and_uploads() {
    run("GtkGnutella", "HOLDFAST_GTK_GNUTELLA");
}

#[test]
fn gnutella_bun_searches_and_downloads_in_both_directions() {
    run("GnutellaBun", "HOLDFAST_GNUTELLA_BUN");
}
