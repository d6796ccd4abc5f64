//! The key-value store stays within its bounds.

use crate::process::engine::{ANY_PORTS, Engine, run, wait_for, within};
use std::{fmt::Write, fs};

pub fn import(
    node: &Engine,
    directory: &tempfile::TempDir,
    pairs: impl Iterator<Item = (String, String)>,
) {
    let file = within(directory, "keys");
    let mut lines = String::new();
    for (key, value) in pairs {
        writeln!(lines, r#"{{"key":"{key}","value":"{value}"}}"#).expect("it is a string");
    }
    fs::write(&file, lines).expect("written");
    node.out(&["kv", "import", &file]);
}

#[test]
fn a_key_that_is_rewritten_keeps_a_bounded_history() {
    let directory = tempfile::tempdir().expect("a folder");
    let node = Engine::start(&directory.path().join("data"));
    import(
        &node,
        &directory,
        (0..500).map(|n| ("state".to_owned(), format!("{n:50000}{n:50000}"))),
    );
    let limit = f64::from(32 << 20);
    wait_for("a compaction", || {
        node.metric("holdfast_kv_history_bytes") <= limit
    });
    assert!(node.metric("holdfast_kv_history_bytes") > limit * 0.8);
    assert!(
        !node
            .kv(&["get", "state", "--revision", "2"])
            .status
            .success()
    );
    assert!(
        node.kv_out(&["get", "state", "--revision", "400"])
            .ends_with("398")
    );
}

#[test]
fn full_store_recovers_after_a_delete_or_a_quota_increase() {
    let directory = tempfile::tempdir().expect("a folder");
    let file = within(&directory, "node.toml");
    fs::write(&file, "[kv]\nquota_bytes = \"10kB\"\n").expect("written");
    let node = Engine::start_with(
        &directory.path().join("data"),
        &[&ANY_PORTS[..], &["--config", &file]].concat(),
    );
    node.out(&["kv", "put", "a", &"x".repeat(8_000)]);
    assert_eq!(node.alarms(), ["quota-near"]);
    let fill = || node.kv_out(&["put", "b", &"x".repeat(2_000)]);
    fill();
    let rejected = node.kv(&["put", "c", "1"]);
    assert_eq!(rejected.status.code(), Some(1));
    assert!(
        String::from_utf8_lossy(&rejected.stderr).contains("raise kv.quota_bytes"),
        "{rejected:?}"
    );
    assert!(node.out(&["status"]).contains("alarm quota on node 1"));
    assert_eq!(node.metric("holdfast_alarm{name=\"quota\"}"), 1.0);
    assert_eq!(node.status()["revision"], 3);
    node.kv_out(&["put", "b", &"y".repeat(2_000)]);
    assert_eq!(
        run(&["status", "--healthy", "--endpoint", &node.address]).0,
        Some(1)
    );
    node.kv_out(&["delete", "b"]);
    fill();
    fs::write(
        &file,
        "[kv]\nquota_bytes = \"1MB\"\n[limits]\nwatches = 7\n",
    )
    .expect("written");
    node.signal("-HUP");
    wait_for("the new quota", || node.alarms().is_empty());
    node.kv_out(&["put", "c", "1"]);
    node.signal("-TERM");
    let (_, log) = node.wait();
    assert!(
        log.contains("need a restart") && log.contains("limits"),
        "{log}"
    );
}

#[test]
fn a_large_prefix_is_deleted_in_batches() {
    let directory = tempfile::tempdir().expect("a folder");
    let node = Engine::start(&directory.path().join("data"));
    let old_keys = (0..100_001).map(|n| format!("old/{n:07}"));
    let long = (0..1_500).map(|n| format!("long/{n:04000}"));
    let keys = old_keys
        .chain(long)
        .chain(["old".to_owned(), "old0".to_owned()]);
    import(&node, &directory, keys.map(|key| (key, String::new())));
    assert!(
        node.out(&["kv", "del", "old/", "--prefix"])
            .starts_with("deleted 100001,")
    );
    assert!(
        node.out(&["kv", "rm", "long/", "--prefix"])
            .starts_with("deleted 1500,")
    );
    assert_eq!(node.kv_out(&["get", "", "--prefix"]), "old\t\nold0\t\n");
}

#[test]
fn import_respects_lowered_size_limits() {
    let directory = tempfile::tempdir().expect("a folder");
    let limits = [
        "--set=limits.command_bytes=128KiB",
        "--set=limits.value_bytes=64KiB",
    ];
    let node = Engine::start_with(
        &directory.path().join("data"),
        &[&ANY_PORTS[..], &limits].concat(),
    );
    import(
        &node,
        &directory,
        (0..2_000).map(|n| (format!("{n:04}"), format!("{n:500}"))),
    );
    assert_eq!(node.status()["keys"], 2_000);
}

#[test]
fn an_export_of_etcd_without_values_is_imported_only_on_request() {
    let directory = tempfile::tempdir().expect("a folder");
    let node = Engine::start(&directory.path().join("data"));
    let file = within(&directory, "keys");
    node.kv_out(&["put", "a", "1"]);
    fs::write(
        &file,
        r#"{"header":{},"kvs":[{"key":"YQ=="},{"key":"Yg=="}]}"#,
    )
    .expect("written");
    let rejected = node.kv(&["import", &file]);
    assert!(
        String::from_utf8_lossy(&rejected.stderr).contains("--keys-only"),
        "{rejected:?}"
    );
    assert_eq!(node.kv_out(&["get", "", "--prefix"]), "a\t1\n");
    node.kv_out(&["import", &file, "--empty-values"]);
    assert_eq!(node.kv_out(&["get", "", "--prefix"]), "a\t\nb\t\n");
    fs::write(
        &file,
        r#"{"header":{},"kvs":[{"key":"YQ=="},{"key":"Yg==","value":"Mg=="}]}"#,
    )
    .expect("written");
    node.kv_out(&["import", &file]);
}
