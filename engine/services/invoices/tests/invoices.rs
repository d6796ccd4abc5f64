//! Invoices, used through the binary and judged by the tools of others. The Python scripts beside this file have the cases.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "these tests run real programs"
)]

use holdfast_fixtures::{ENGINE, public, skip};
use std::{env, path::PathBuf, process::Command};

const CLIENTS: &str = "HOLDFAST_INVOICE_CLIENTS";

/// Runs the cases of one class in a script, if these variables are set and these programs are there.
fn run(cases: &str, variables: &[&str], programs: &[&str], data: Option<PathBuf>) {
    let path = env::var_os("PATH").unwrap_or_default();
    let unset = [ENGINE, CLIENTS]
        .iter()
        .chain(variables)
        .find(|name| env::var_os(name).is_none());
    let absent = programs
        .iter()
        .find(|name| !env::split_paths(&path).any(|folder| folder.join(name).is_file()));
    if let Some(missing) = unset.or(absent) {
        return skip(&format!("invoices, {cases}: {missing} is missing"));
    }
    let output =
        Command::new(PathBuf::from(env::var_os(CLIENTS).expect("it is set")).join("bin/python3"))
            .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests"))
            .args(["-B", "-m", "unittest", cases])
            .env("DATA", data.unwrap_or_default())
            .output()
            .expect("Python runs");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn invoices_go_from_draft_to_paid() {
    run("life.Life", &[], &[], None);
}

#[test]
fn subscriptions_are_billed_and_prorated() {
    run("life.Subscriptions", &[], &[], None);
}

#[test]
fn the_commands_of_the_manual_work() {
    run("life.Manual", &[], &[], None);
}

#[test]
fn documents_pass_the_official_rules() {
    if let Some(data) = public("en16931").and(public("factur-x")) {
        run(
            "documents.Documents",
            &["HOLDFAST_SAXON"],
            &["qpdf", "pdfdetach"],
            data.parent().map(PathBuf::from),
        );
    }
}

#[test]
fn mail_webhooks_and_stripe_work_with_the_programs_of_others() {
    run("outside.Outside", &[], &[], None);
}

#[test]
fn the_page_is_used_in_a_browser() {
    run(
        "outside.Browser",
        &["HOLDFAST_PLAYWRIGHT"],
        &["chromium", "node"],
        None,
    );
}
