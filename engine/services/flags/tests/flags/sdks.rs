//! Browser SDKs, usage counts and confirmations. `flag_sdks.py` has the cases.

use holdfast_fixtures::Scripts;

const SCRIPTS: Scripts = Scripts {
    package: env!("CARGO_MANIFEST_DIR"),
    clients: "HOLDFAST_OPENFEATURE",
};

#[test]
fn changes_are_confirmed_and_evaluations_counted() {
    SCRIPTS.run("flag_sdks.Workflow", &[], &[], None);
}

#[test]
fn browser_sdks_work_with_a_public_key() {
    SCRIPTS.run(
        "flag_sdks.Sdks",
        &["HOLDFAST_FLAGS_BROWSER"],
        &["node"],
        None,
    );
}

#[test]
fn a_page_and_the_console_work_in_chromium() {
    SCRIPTS.run(
        "flag_sdks.Chromium",
        &["HOLDFAST_FLAGS_BROWSER", "HOLDFAST_PLAYWRIGHT"],
        &["chromium", "node"],
        None,
    );
}
