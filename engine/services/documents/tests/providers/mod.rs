//! The providers of Hocuspocus and y-sweet, and Tiptap in a browser, unchanged. The scripts start their own nodes.

use holdfast_fixtures::{ENGINE, skip};
use std::{env, process::Command};

fn run(script: &str, variables: &[&str], programs: &[&str]) {
    if holdfast_fixtures::left_out() {
        return;
    }
    let path = env::var_os("PATH").unwrap_or_default();
    let variables = [ENGINE, "HOLDFAST_PROVIDERS"]
        .into_iter()
        .chain(variables.iter().copied());
    let unset = variables
        .into_iter()
        .find(|name| env::var_os(name).is_none());
    let absent = programs
        .iter()
        .copied()
        .find(|name| !env::split_paths(&path).any(|directory| directory.join(name).is_file()));
    if let Some(missing) = unset.or(absent) {
        return skip(&format!("documents, {script}: {missing} is missing"));
    }

    let script = format!("{}/tests/providers/{script}", env!("CARGO_MANIFEST_DIR"));
    let output = Command::new("node")
        .arg(script)
        .output()
        .expect("Node.js runs");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn providers_sync_with_tokens_and_feed_versions_webhook_and_search() {
    run("providers.mjs", &[], &[]);
}

#[test]
fn tiptap_editors_keep_saved_edits_through_a_partition_and_a_crash() {
    run("tiptap.mjs", &["HOLDFAST_PLAYWRIGHT"], &["chromium"]);
}

#[test]
fn hocuspocus_4_client_behaves_as_with_the_reference_server() {
    run("hocuspocus.mjs", &["HOLDFAST_HOCUSPOCUS"], &[]);
}
