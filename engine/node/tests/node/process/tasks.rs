//! `engine status` shows the results of background tasks.

use crate::process::engine::{ANY_PORTS, Engine, wait_for, within};
use std::fs;

#[test]
fn a_failing_task_is_listed_until_it_recovers() {
    let directory = tempfile::tempdir().expect("a folder");
    let inbox = within(&directory, "inbox");
    fs::write(&inbox, "not a directory").expect("written");
    let setting = format!("--set=payouts.inbox={inbox}");
    let options = [&ANY_PORTS[..], &["--set=ledger.enabled=true", &setting]].concat();
    let node = Engine::start_with(&directory.path().join("data"), &options);

    let account = ["--name=Shop", "--iban=DE89370400440532013000"];
    node.out(&[&["payouts", "set-account", "main"], &account[..]].concat());
    let row = |name: &str, arguments: &[&str]| {
        let table = node.out(arguments);
        let row = table.lines().find(|line| line.starts_with(name));
        row.unwrap_or_default().to_owned()
    };
    wait_for("the failure", || {
        row("payouts-inbox/default", &["status"]).contains("in a row")
    });
    assert_eq!(row("kv-compaction", &["status"]), "");
    assert!(row("kv-compaction", &["status", "--tasks"]).ends_with("ok"));

    let status = node.status();
    let tasks = status["tasks"].as_array().expect("tasks");
    assert!(tasks.iter().any(|task| task["name"] == "ledger-expiry"));

    fs::remove_file(&inbox).expect("removed");
    fs::create_dir(&inbox).expect("created");
    wait_for("the recovery", || {
        row("payouts-inbox/default", &["status", "--tasks"]).ends_with("ok")
    });
}
