//! Experiments, used through the binary. The Python scripts beside this file have the cases.

mod combine;

use holdfast_fixtures::{Scripts, public};

const SCRIPTS: Scripts = Scripts {
    package: env!("CARGO_MANIFEST_DIR"),
    clients: "HOLDFAST_SQL_CLIENTS",
};

#[test]
fn fixtures_give_the_expected_analysis_with_and_without_a_server() {
    if let Some(data) = public("experiments") {
        SCRIPTS.run("cases.Given", &[], &[], Some(data));
    }
}

#[test]
fn experiments_go_from_plan_to_shipping() {
    SCRIPTS.run("cases.Life", &[], &[], None);
}

#[test]
fn report_page_works_in_a_browser() {
    SCRIPTS.run(
        "cases.Browser",
        &["HOLDFAST_PLAYWRIGHT"],
        &["chromium", "node"],
        None,
    );
}

#[test]
fn rollouts_are_ramped_and_stay_shipped() {
    SCRIPTS.run("rollout_cases.Rollouts", &[], &[], None);
}

#[test]
fn a_teams_own_data_is_analysed() {
    SCRIPTS.run("rollout_cases.OwnData", &[], &[], None);
}
