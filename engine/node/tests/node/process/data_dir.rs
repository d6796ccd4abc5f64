//! The data directory: its ownership, and what happens when it is corrupt.

use crate::process::engine::{ANY_PORTS, Engine, failed_start, run, succeed};
use holdfast_fixtures::skip;
use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::{MetadataExt, chown},
    path::{Path, PathBuf},
    process::Command,
};

#[test]
fn a_directory_of_another_cluster_or_node_is_rejected() {
    let directory = tempfile::tempdir().expect("a folder");
    Engine::start(directory.path()).stop();
    let before = contents(directory.path());
    let (code, stderr) = failed_start(directory.path(), &["--cluster-name", "other"]);
    assert_eq!(code, Some(1));
    assert!(
        stderr.contains("`holdfast`") && stderr.contains("`other`"),
        "{stderr}"
    );
    let peers = [
        "--id",
        "2",
        "--peer",
        "1=127.0.0.1:1",
        "--peer",
        "2=127.0.0.1:2",
    ];
    let (code, stderr) = failed_start(directory.path(), &peers);
    assert_eq!(code, Some(1));
    assert!(
        stderr.contains("belongs to node 1, not to node 2"),
        "{stderr}"
    );
    assert!(contents(directory.path()) == before, "nothing was touched");
}

/// The directory and its log determine the voters; the configuration gives their addresses.
#[test]
fn changing_configured_peers_does_not_change_the_voters() {
    let directory = tempfile::tempdir().expect("a folder");
    let engine = Engine::start(directory.path());
    engine.kv_out(&["put", "colour", "green"]);
    engine.stop();
    let more = ["--peer", "1=127.0.0.1:1", "--peer", "2=127.0.0.1:2"];
    let ports = ["--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"];
    let engine = Engine::start_with(directory.path(), &[&ports[..], &more].concat());
    assert_eq!(engine.kv_out(&["get", "colour"]), "green");
    engine.stop();
}

#[test]
fn mid_log_corruption_is_reported_and_nothing_is_deleted() {
    for stop in [Engine::stop as fn(Engine), Engine::kill] {
        let directory = tempfile::tempdir().expect("a folder");
        let engine = Engine::start(directory.path());
        for key in 0..20 {
            engine.kv_out(&["put", &format!("key-{key:02}"), &"v".repeat(200)]);
        }
        stop(engine);
        let log = directory.path().join("replica/log/0000000000000001.log");
        let mut bytes = fs::read(&log).expect("a log");
        let at = find(&bytes, b"key-07") + 20;
        for byte in &mut bytes[at..at + 8] {
            *byte ^= 0xff;
        }
        fs::write(&log, &bytes).expect("written");

        let (code, stderr) = failed_start(directory.path(), &[]);
        assert_eq!(code, Some(1), "{stderr}");
        // An election's empty entry comes first, then the puts: key-07 is the ninth record.
        assert!(
            stderr.contains("records 9 to 9 are corrupt"),
            "the record is named: {stderr}"
        );
        assert!(
            stderr.contains("0000000000000001.log"),
            "the file is named: {stderr}"
        );
        assert!(
            fs::read(&log).expect("a log") == bytes,
            "the log is as it was"
        );

        // The same bytes put right: all of it is there.
        for byte in &mut bytes[at..at + 8] {
            *byte ^= 0xff;
        }
        fs::write(&log, &bytes).expect("written");
        let engine = Engine::start(directory.path());
        assert_eq!(engine.kv_out(&["get", "key-19"]), "v".repeat(200));
        assert_eq!(engine.kv_out(&["list", "key-"]).lines().count(), 20);
    }
}

/// A corrupt replica file is reported and left unchanged: it may have the only copy of acknowledged writes.
#[test]
fn corrupt_snapshot_or_hard_state_is_reported_and_nothing_is_deleted() {
    for (name, word) in [("snapshot-", "snapshot"), ("hard-state", "hard state")] {
        let directory = tempfile::tempdir().expect("a folder");
        let config = directory.path().join("engine.toml");
        let data = directory.path().join("data");
        std::fs::write(&config, "[raft]\nsnapshot_entries = 10\nkeep_entries = 1\n")
            .expect("written");
        let arguments = ["--config", config.to_str().expect("text")];
        let ports = ["--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"];
        let start = || Engine::start_with(&data, &[&ports[..], &arguments].concat());
        let engine = start();
        for key in 0..25 {
            let key = format!("key-{key:02}");
            engine.kv_out(&["put", &key, "v", "--timeout", "60s"]);
        }
        engine.stop();
        let intact = contents(&data);
        let is_hit = |file: &Path| {
            let file = file.strip_prefix(data.join("replica")).unwrap_or(file);
            file.to_str().expect("text").starts_with(name)
        };
        let hit: Vec<&PathBuf> = intact.keys().filter(|file| is_hit(file)).collect();
        assert!(!hit.is_empty(), "{name} among {:?}", intact.keys());
        for file in &hit {
            let corrupted: Vec<u8> = intact[*file].iter().map(|byte| byte ^ 0x55).collect();
            fs::write(file, corrupted).expect("written");
        }
        let corrupted = contents(&data);
        let (code, stderr) = failed_start(&data, &arguments);
        assert_eq!(code, Some(1), "{stderr}");
        assert!(stderr.contains(word), "{name}: {stderr}");
        let after = contents(&data);
        assert!(
            after.keys().eq(corrupted.keys()),
            "{name}: {:?}",
            after.keys()
        );
        for file in hit {
            assert!(after[file] == corrupted[file], "it is left as it was");
            fs::write(file, &intact[file]).expect("written");
        }
        let engine = start();
        let listed = engine.kv_out(&["list", "--timeout", "60s"]);
        assert_eq!(listed.lines().count(), 25);
    }
}

#[test]
fn a_corrupt_identity_is_rejected() {
    let directory = tempfile::tempdir().expect("a folder");
    Engine::start(directory.path()).stop();
    let file = directory.path().join("identity");
    let text = fs::read_to_string(&file).expect("an identity");
    fs::write(&file, text.replace("node = 1", "node = 3")).expect("written");
    let (code, stderr) = failed_start(directory.path(), &[]);
    assert_eq!(code, Some(1));
    assert!(stderr.contains("identity is corrupt"), "{stderr}");
}

/// Asserts that the check and the start both reject a directory, and that the check prints `words` and advice.
#[track_caller]
fn assert_rejected(data: &Path, words: &str) {
    let (code, stderr) = run(&["serve", "--check", "--data", data.to_str().expect("text")]);
    assert_eq!(code, Some(2), "{words}: {stderr}");
    assert!(
        stderr.contains(words) && stderr.contains("engine restore"),
        "{stderr}"
    );
    assert_eq!(failed_start(data, &[]).0, Some(1), "{words}");
}

#[test]
fn a_lone_node_that_has_lost_its_replica_does_not_start_empty() {
    let directory = tempfile::tempdir().expect("a folder");
    let data = directory.path().join("data");
    let away = directory.path().join("away");
    let engine = Engine::start(&data);
    engine.kv_out(&["put", "a", "1"]);
    engine.kill();
    let replica = data.join("replica");
    fs::rename(&replica, &away).expect("moved");
    assert_rejected(&data, "its `replica` is missing");
    fs::create_dir(&replica).expect("made");
    assert_rejected(&data, "its `replica` is missing");
    fs::rename(&away, &replica).expect("moved back");
    assert_eq!(Engine::start(&data).kv_out(&["get", "a"]), "1");
}

#[test]
fn interrupted_first_start_is_not_treated_as_data_loss() {
    let directory = tempfile::tempdir().expect("a folder");
    let data = directory.path().to_str().expect("text");
    let occupied = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let occupied = occupied.local_addr().expect("an address").to_string();
    let (code, _) = run(&[
        "serve",
        "--data",
        data,
        "--listen",
        &occupied,
        "--peer-listen",
        "127.0.0.1:0",
    ]);
    assert_eq!(code, Some(1));
    fs::write(directory.path().join("tables.db"), "").expect("written");
    assert_eq!(run(&["serve", "--check", "--data", data]).0, Some(0));
    Engine::start(directory.path()).stop();
}

#[test]
fn serve_check_detects_each_missing_part_of_the_data_directory() {
    let directory = tempfile::tempdir().expect("a folder");
    let [old, backup, data, away] =
        ["old", "backup", "data", "away"].map(|name| directory.path().join(name));
    let [backup, path] = [&backup, &data].map(|path| path.to_str().expect("text"));
    let engine = Engine::start_with(&old, &ANY_PORTS);
    engine.out(&["keys", "create", "--scope", "kv:read"]);
    engine.out(&["backup", backup]);
    assert_eq!(run(&["restore", backup, "--data", path]).0, Some(0));
    let check = || run(&["serve", "--check", "--data", path]).0;
    assert_eq!(check(), Some(0), "the tables come at the first start");
    Engine::start(&data).stop();
    let is_snapshot = |file: &PathBuf| file.to_string_lossy().contains("replica/snapshot-");
    let snapshot = contents(&data).into_keys().find(is_snapshot);
    for (part, words) in [
        (data.join("replica/log"), "log is lost"),
        (data.join("replica/hard-state"), "vote are lost"),
        (snapshot.expect("a snapshot"), "no snapshot covers"),
        (data.join("replica"), "its `replica` is missing"),
        (data.join("tables.db"), "its `tables.db` is missing"),
    ] {
        fs::rename(&part, &away).expect("moved");
        assert_rejected(&data, words);
        fs::rename(&away, &part).expect("moved back");
        assert_eq!(check(), Some(0), "{words}");
    }
}

#[test]
fn recovery_as_root_preserves_file_ownership() {
    const OWNER: u32 = 4242;
    let directory = tempfile::tempdir().expect("a folder");
    let data = directory.path().to_str().expect("text");
    Engine::start(directory.path()).stop();
    if chown(directory.path(), Some(OWNER), None).is_err() {
        return skip("the owner of recovered files: only root can give a directory away");
    }
    succeed(Command::new("chown").args(["-R", &OWNER.to_string(), data]));
    // A volume may belong to root, and hold the files of a service.
    chown(directory.path(), Some(0), None).expect("given");
    for (more, code) in [(&[][..], 2), (&["--accept-loss"], 0)] {
        let (ended, words) = run(&[&["cluster", "recover", "--data", data], more].concat());
        assert_eq!(ended, Some(code), "{words}");
        for file in contents(directory.path()).keys() {
            assert_eq!(file.metadata().expect("there").uid(), OWNER, "{file:?}");
        }
    }
}

/// Every file under a directory and what is in it.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            files.extend(contents(&path));
        } else {
            let bytes = fs::read(&path).expect("a file");
            files.insert(path, bytes);
        }
    }
    files
}

fn find(haystack: &[u8], needle: &[u8]) -> usize {
    let at = haystack
        .windows(needle.len())
        .position(|window| window == needle);
    at.expect("the key is in the log")
}
