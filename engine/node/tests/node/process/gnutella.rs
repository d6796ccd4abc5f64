//! Gnutella from the command line.

use crate::process::engine::{ANY_PORTS, ENGINE, Engine, failed_start, run, wait_for, within};
use holdfast_fixtures::free_ports;
use serde_json::Value;
use std::{path::Path, process::Command};

const ON: [&str; 2] = ["--set", "gnutella.listen=127.0.0.1:0"];

#[test]
fn the_commands_of_the_readme_fetch_a_file() {
    let readme = Path::new(env!("CARGO_MANIFEST_DIR")).join("../services/gnutella/README.md");
    let readme = std::fs::read_to_string(readme).expect("there is a README");
    let block = readme
        .split("```")
        .filter_map(|block| block.strip_prefix("sh"))
        .nth(1);
    let ports = "--data one --listen 127.0.0.1:7480 --peer-listen 127.0.0.1:7481";
    let script = block.expect("it has commands").replace("--data one", ports);
    let mut script = format!("export HOLDFAST_ENDPOINT=127.0.0.1:7480\n{script}");
    for (written, free) in [7480, 7481, 7490, 7491, 6346, 6347]
        .into_iter()
        .zip(free_ports(6))
    {
        script = script.replace(&format!(":{written}"), &format!(":PORT{free}"));
    }
    let script = script
        .replace("PORT", "")
        .replace("engine ", &format!("{ENGINE} "));
    let directory = tempfile::tempdir().expect("a folder");
    std::fs::create_dir(directory.path().join("music")).expect("made");
    let song = Vec::from_iter((0..3_000_000u32).map(|at| (at * 13 + at / 509) as u8));
    std::fs::write(directory.path().join("music/The Quiet River.ogg"), &song).expect("written");
    let mut bash = Command::new("bash");
    bash.args([
        "-e",
        "-c",
        &format!("trap 'kill $(jobs -p); wait' EXIT\n{script}"),
    ]);
    let output = bash
        .current_dir(directory.path())
        .output()
        .expect("there is bash");
    assert!(output.status.success(), "{script}\n{output:?}");
    let stdout = String::from_utf8_lossy(&output.stdout);
    for expected in [
        "music\t1 file\t2.9 MiB",
        "The Quiet River.ogg\t2.9 MiB\t1 source\t",
        "River.ogg\tdone\t2.9 MiB",
    ] {
        assert!(stdout.contains(expected), "{expected} in {stdout}");
    }
    assert!(std::fs::read(directory.path().join("The Quiet River.ogg")).expect("fetched") == song);
}

#[track_caller]
fn assert_rejected(engine: &Engine, arguments: &[&str], expected: &str) {
    let (code, stderr) = run(&[&["gnutella", "--endpoint", &engine.address], arguments].concat());
    assert!(
        code == Some(1) && stderr.contains(expected),
        "{code:?}: {stderr}"
    );
}

#[test]
fn blob_is_found_by_name_and_usage_errors_are_explained() {
    let directory = tempfile::tempdir().expect("a folder");
    let start = |name: &str, more: &[&str]| {
        Engine::start_with(
            &directory.path().join(name),
            &[&ANY_PORTS[..], more].concat(),
        )
    };
    assert_rejected(&start("off", &[]), &["peers"], "gnutella.listen");
    let first = start("one", &[ON[0], ON[1], "--set", "blobs.enabled=true"]);
    assert_rejected(&first, &["search", "river"], "peers --add");
    assert_rejected(
        &first,
        &["share", &within(&directory, "one/replica")],
        "data directory",
    );
    let peers: Value =
        serde_json::from_str(&first.out(&["gnutella", "peers", "--json"])).expect("JSON");
    let address = peers["address"].as_str().expect("an address");
    let (code, stderr) = failed_start(
        &directory.path().join("clash"),
        &["--set", &format!("gnutella.listen={address}")],
    );
    assert!(
        code != Some(0) && stderr.contains("gnutella.listen"),
        "{stderr}"
    );

    let file = within(&directory, "file");
    let copy = within(&directory, "copy");
    std::fs::write(&file, "notes").expect("written");
    let blob = first.out(&["dht", "blob", "put", &file]);
    first.out(&[
        "gnutella",
        "share",
        "--blob",
        &blob[..64],
        "--name",
        "river notes.txt",
    ]);
    let two = start("two", &[ON[0], ON[1], "--set", "gnutella.role=leaf"]);
    two.out(&["gnutella", "peers", "--add", address]);
    let found = two.out(&["gnutella", "search", "notes"]);
    let hash = found.trim().rsplit('\t').next().expect("a hash");
    assert_rejected(&two, &["search", "elephant"], "no results");
    std::fs::write(&copy, "mine").expect("written");
    assert_rejected(&two, &["get", hash, "-o", &copy], "--force");
    two.out(&[
        "gnutella",
        "get",
        &format!("magnet:?xt=urn:sha1:{hash}"),
        "-o",
        &copy,
        "--force",
    ]);
    assert_eq!(std::fs::read(&copy).expect("fetched"), b"notes");
    assert_eq!(two.metric("holdfast_gnutella_downloaded_bytes_total"), 5.0);
    two.out(&["gnutella", "downloads", "--remove", hash]);
    first.out(&["gnutella", "share", "--remove", "--blob", &blob[..64]]);
    assert_rejected(&two, &["get", hash, "--wait", "1s"], "keeps trying");
    two.stop();
    wait_for("a bye", || {
        first.out(&["gnutella", "peers"]).contains("bye: 200")
    });
}
