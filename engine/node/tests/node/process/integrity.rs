//! Corrupt files and outdated directories: detection, repair and `engine verify`.

use crate::process::{
    backup::{SERVICES, fill, query_services},
    cluster::write_files,
    engine::{ANY_PORTS, ENGINE, Engine, run, succeed, wait_for},
};
use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::Command,
};

const SETTINGS: &str = "[ledger]\nenabled = true\n[scrub]\ninterval = \"1s\"\n";

/// Flips a bit in the middle of a file.
fn flip_bit(path: &Path) {
    let mut bytes = fs::read(path).expect("a file");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 4;
    fs::write(path, bytes).expect("written");
}

fn verify(data: &Path) -> Option<i32> {
    run(&["verify", "--data", data.to_str().expect("text")]).0
}

/// Returns whether all nodes are ready, have no alarm about their data, and agree on it.
fn is_sound(nodes: &[Engine]) -> bool {
    let endpoints = nodes.iter().flat_map(|node| ["--endpoint", &node.address]);
    let arguments = ["status", "--digest", "--ready", "--timeout", "2s"];
    let (code, warnings) = run(&Vec::from_iter(arguments.into_iter().chain(endpoints)));
    code == Some(0) && !warnings.contains("not compared")
}

fn start_three(directory: &tempfile::TempDir) -> (Vec<PathBuf>, Vec<Engine>) {
    let files = write_files(directory.path(), 3, SETTINGS);
    let nodes = Vec::from_iter(files.iter().map(|file| Engine::start_file(file)));
    fill(&nodes[0], directory);
    wait_for("equal members", || is_sound(&nodes));
    (files, nodes)
}

#[test]
fn verify_finds_corruption_in_each_kind_of_file_of_a_stopped_node() {
    let directory = tempfile::tempdir().expect("a folder");
    let data = directory.path().join("data");
    let arguments = [ANY_PORTS, SERVICES].concat();
    let node = Engine::start_with(&data, &arguments);
    fill(&node, &directory);
    assert_eq!(verify(&data), Some(2), "the directory is in use");
    node.stop();
    // The second start moves the write-ahead log into the database.
    Engine::start_with(&data, &arguments).stop();
    assert_eq!(verify(&data), Some(0));

    for name in [
        "identity",
        "tables.db",
        "tables.db-checksums",
        "replica/hard-state",
        "groups/ledger/hard-state",
    ] {
        let path = data.join(name);
        let intact = fs::read(&path).expect("a file");
        let corrupt = Vec::from_iter(intact.iter().map(|byte| byte ^ 4));
        fs::write(&path, &corrupt).expect("written");
        assert_ne!(verify(&data), Some(0), "{name}");
        assert_eq!(fs::read(&path).expect("a file"), corrupt, "{name}");
        fs::write(&path, intact).expect("written");
    }
    fs::rename(data.join("groups/search"), directory.path().join("gone")).expect("moved");
    assert_eq!(verify(&data), Some(1));
}

#[test]
fn a_single_node_reports_a_missing_group_and_does_not_start_it_empty() {
    let directory = tempfile::tempdir().expect("a folder");
    let data = directory.path().join("data");
    let arguments = [ANY_PORTS, SERVICES].concat();
    let node = Engine::start_with(&data, &arguments);
    fill(&node, &directory);
    node.stop();
    fs::remove_dir_all(data.join("groups/ledger")).expect("removed");

    let node = Engine::start_with(&data, &arguments);
    wait_for("an alarm", || node.alarms().contains(&"corrupt".to_owned()));
    let alarms = node.status()["alarms"].to_string();
    assert!(alarms.contains("engine restore"), "{alarms}");
    let open = ["ledger", "open", "1", "--timeout", "1s", "--endpoint"];
    assert_ne!(run(&[&open[..], &[&node.address]].concat()).0, Some(0));
    assert_eq!(node.out(&["kv", "get", "a"]), "second");
}

#[test]
fn a_member_repairs_corrupt_tables_and_a_missing_group() {
    let directory = tempfile::tempdir().expect("a folder");
    let (files, mut nodes) = start_three(&directory);
    let expected = query_services(&nodes[0]);
    let data = directory.path().join("data-3");
    nodes.pop().expect("a node").stop();
    Engine::start_file(&files[2]).stop();

    flip_bit(&data.join("tables.db"));
    fs::remove_dir_all(data.join("groups/ledger")).expect("removed");
    nodes.push(Engine::start_file(&files[2]));
    wait_for("the quarantine", || {
        ["replica/tables.db", "groups/ledger/reason"]
            .iter()
            .all(|name| data.join("quarantine").join(name).exists())
    });
    wait_for("the repair", || is_sound(&nodes));
    assert_eq!(query_services(&nodes[2]), expected);
    nodes.pop().expect("a node").stop();
    assert_eq!(verify(&data), Some(0));
}

#[test]
fn a_running_member_repairs_each_service_without_closing_its_connections() {
    let directory = tempfile::tempdir().expect("a folder");
    let (_, nodes) = start_three(&directory);
    let expected = query_services(&nodes[0]);
    let data = directory.path().join("data-3");
    let mut connection = BufReader::new(TcpStream::connect(&nodes[2].address).expect("connected"));
    let mut assert_open = || {
        let request = b"HEAD /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n";
        connection.get_mut().write_all(request).expect("sent");
        let lines = connection.by_ref().lines().map(|line| line.expect("read"));
        let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
        assert!(!head.is_empty(), "the connection was closed");
    };

    for group in ["columns", "ledger", "search"] {
        let path = data.join("groups").join(group).join("hard-state");
        let length = fs::read(&path).expect("a file").len();
        fs::write(&path, vec![7; length]).expect("written");
        let reason = data.join("quarantine/groups").join(group).join("reason");
        wait_for("the repair", || {
            assert_open();
            reason.exists() && is_sound(&nodes)
        });
    }
    assert_open();
    assert_eq!(query_services(&nodes[2]), expected);
}

#[test]
fn member_with_a_rolled_back_directory_is_quarantined_and_resynced() {
    let directory = tempfile::tempdir().expect("a folder");
    let (files, mut nodes) = start_three(&directory);
    let data = directory.path().join("data-3");
    let image = directory.path().join("image");
    nodes.pop().expect("a node").stop();
    succeed(Command::new("cp").arg("-a").args([&data, &image]));

    nodes.push(Engine::start_file(&files[2]));
    nodes[2].out(&["kv", "put", "later", "acknowledged"]);
    wait_for("equal members", || is_sound(&nodes));
    nodes.pop().expect("a node").stop();
    fs::remove_dir_all(&data).expect("removed");
    fs::rename(&image, &data).expect("moved");

    nodes.push(Engine::start_file(&files[2]));
    let reason = data.join("quarantine/replica/reason");
    wait_for("the quarantine", || reason.exists());
    wait_for("the repair", || is_sound(&nodes));
    assert_eq!(nodes[2].out(&["kv", "get", "later"]), "acknowledged");
}

#[test]
fn a_node_that_restarts_empty_keeps_the_backups_of_its_lost_data() {
    let directory = tempfile::tempdir().expect("a directory");
    let backups = directory.path().join("backups");
    let settings = format!("[backup]\ndirectory = {backups:?}\ninterval = \"1s\"\nkeep = 1\n");
    let start = |name: &str| {
        let directory = directory.path().join(name);
        fs::create_dir(&directory).expect("created");
        Engine::start_file(&write_files(&directory, 1, &settings)[0])
    };
    let backups = backups.to_str().expect("text");
    let list = || {
        let output = Command::new(ENGINE)
            .args(["restore", backups, "--list"])
            .output();
        String::from_utf8(output.expect("it runs").stdout).expect("text")
    };
    let newest = ["restore", backups, "--newest", "--check"];

    let lost = start("lost");
    wait_for("a backup", || !list().is_empty());
    lost.stop();
    assert_eq!(run(&newest).0, Some(0));
    let before = list();

    let empty = start("empty");
    wait_for("the alarm", || empty.alarms() == ["backup"]);
    let first = list();
    wait_for("another backup", || list() != first);
    empty.stop();
    let after = list();
    assert!(
        before.lines().all(|line| after.contains(line)),
        "{before}\n{after}"
    );
    assert_eq!(run(&newest).0, Some(2));
}

#[test]
fn scheduled_backups_are_encrypted_and_only_the_newest_are_retained() {
    use age::secrecy::ExposeSecret;
    #[allow(deprecated, reason = "`age-keygen` creates X25519 keys by default")]
    let key = age::x25519::Identity::generate();
    let directory = tempfile::tempdir().expect("a folder");
    let [backups, identity] = ["backups", "key.txt"].map(|name| directory.path().join(name));
    fs::write(&identity, key.to_string().expose_secret()).expect("written");
    fs::create_dir(&backups).expect("created");
    fs::write(backups.join("other.backup"), "").expect("written");
    let settings = format!(
        "[backup]\ndirectory = {backups:?}\ninterval = \"1s\"\nkeep = 2\nencrypt_to = [\"{}\"]\n",
        key.to_public()
    );
    let node = Engine::start_file(&write_files(directory.path(), 1, &settings)[0]);
    node.out(&["kv", "put", "a", "confidential"]);

    let list = || {
        let entries = fs::read_dir(&backups).expect("a directory");
        let mut paths = Vec::from_iter(entries.map(|entry| entry.expect("an entry").path()));
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "age"));
        paths.sort();
        paths
    };
    let mut seen = std::collections::BTreeSet::from_iter(list());
    let expected = seen.len() + 3;
    wait_for("three more backups", || {
        seen.extend(list());
        seen.len() >= expected && list().len() == 2
    });
    node.stop();
    assert!(backups.join("other.backup").exists());

    let newest = list().pop().expect("a backup");
    let restored = directory.path().join("restored");
    let restore = || {
        let mut command = Command::new(ENGINE);
        command.arg("restore").arg(&newest);
        command.arg("--data").arg(&restored);
        command.args(["--cluster-name", "holdfast"]);
        command
    };
    let rejected = restore().output().expect("it runs");
    let message = String::from_utf8_lossy(&rejected.stderr);
    assert!(message.contains("--identity"), "{rejected:?}");
    succeed(restore().arg("--identity").arg(&identity));
    assert_eq!(
        Engine::start(&restored).out(&["kv", "get", "a"]),
        "confidential"
    );

    if holdfast_fixtures::left_out() {
        return;
    }
    let mut decrypt = Command::new("age");
    decrypt.args(["--decrypt", "--identity"]);
    let Ok(plain) = decrypt.args([&identity, &newest]).output() else {
        return holdfast_fixtures::skip("`age` is not installed");
    };
    let file = directory.path().join("plain.backup");
    fs::write(&file, plain.stdout).expect("written");
    succeed(Command::new(ENGINE).args(["restore", "--check"]).arg(file));
}
