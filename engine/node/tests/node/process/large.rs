//! A key-value store that has outgrown its memory.

use crate::process::{
    bounds::import,
    engine::{ANY_PORTS, ENGINE, Engine, failed_start, succeed, wait_for, within},
};
use std::{fs, path::Path, process::Command};

/// With their values, they weigh more than a restore holds in memory.
const KEYS: usize = 32_000;
const SETTINGS: [&str; 3] = [
    "--set=kv.memory_bytes=8MiB",
    "--set=kv.history_bytes=0",
    "--set=kv.history_versions=0",
];

fn start(data: &Path) -> Engine {
    Engine::start_with(data, &[&ANY_PORTS[..], &SETTINGS].concat())
}

#[test]
fn file_backed_store_survives_kill_restore_and_compaction() {
    let directory = tempfile::tempdir().expect("a folder");
    let data = directory.path().join("data");
    let backup = within(&directory, "backup");
    let node = start(&data);
    let pair = |n| (format!("{}/{n:05}", n % 4), format!("{n:2000}"));
    import(&node, &directory, (0..KEYS).map(pair));
    assert!(node.metric("holdfast_kv_file_bytes") > 30e6);
    let all = node.kv_out(&["export"]);
    assert_eq!(all.lines().count(), KEYS);
    node.kill();
    let node = start(&data);
    assert!(node.kv_out(&["export"]) == all);

    node.out(&["backup", &backup]);
    let restored = within(&directory, "restored");
    succeed(Command::new(ENGINE).args(["restore", &backup, "--data", &restored]));
    let copy = start(Path::new(&restored));
    assert!(copy.metric("holdfast_kv_file_bytes") > 60e6);
    assert!(copy.kv_out(&["export"]) == all);
    copy.stop();

    for prefix in ["0/", "1/", "2/"] {
        node.kv_out(&["delete", prefix, "--prefix"]);
    }
    let revision = node.metric("holdfast_kv_revision").to_string();
    node.kv_out(&["compact", &revision]);
    wait_for("smaller files", || {
        node.metric("holdfast_kv_file_bytes") < 25e6
    });
    wait_for("removed files to be closed", || {
        let open = fs::read_dir(format!("/proc/{}/fd", node.process())).into_iter();
        let mut paths = open
            .flatten()
            .flatten()
            .flat_map(|entry| fs::read_link(entry.path()));
        !paths.any(|path| path.to_string_lossy().ends_with(".history (deleted)"))
    });
    let left = node.kv_out(&["export"]);
    assert!(left.lines().count() == KEYS / 4 && all.ends_with(&left));
    let too_long = node.kv(&["get", &"k".repeat(70_000)]);
    assert_eq!(too_long.status.code(), Some(1), "{too_long:?}");
    node.stop();

    for file in fs::read_dir(data.join("replica/state")).expect("a folder") {
        let path = file.expect("a file").path();
        if path.extension().is_some_and(|kind| kind == "keys") {
            fs::remove_file(path).expect("removed");
        }
    }
    let (_, stderr) = failed_start(&data, &[]);
    assert!(stderr.contains("is missing the .keys file"), "{stderr}");
}

#[test]
fn a_compaction_that_finds_a_corrupt_file_raises_an_alarm() {
    let directory = tempfile::tempdir().expect("a folder");
    let data = directory.path().join("data");
    let node = start(&data);
    let pair = |n| (format!("{}/{n:05}", n % 4), format!("{n:2000}"));
    import(&node, &directory, (0..12_000).map(pair));
    for prefix in ["0/", "1/", "2/"] {
        node.kv_out(&["delete", prefix, "--prefix"]);
    }
    let revision = node.metric("holdfast_kv_revision").to_string();
    node.stop();

    for file in fs::read_dir(data.join("replica/state")).expect("a folder") {
        let path = file.expect("a file").path();
        let mut bytes = fs::read(&path).expect("read");
        if path.extension().is_some_and(|kind| kind == "history") && bytes.len() > 1 << 20 {
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
            fs::write(path, bytes).expect("written");
        }
    }
    let node = start(&data);
    node.kv_out(&["compact", &revision]);
    wait_for("the alarm", || {
        node.alarms().iter().any(|alarm| alarm == "corrupt")
    });
    node.kv_out(&["put", "new", "value"]);
    node.kill();
}
