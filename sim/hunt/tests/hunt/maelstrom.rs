//! A node in Python on our network: right ones pass, and wrong ones do not.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a test starts a program"
)]

use holdfast_fixtures::skip;
use std::process::Command;

/// Plays a workload with the node of this directory; what was said, and whether it passed.
fn play(flags: &[&str], mode: &str) -> Option<(String, bool)> {
    if holdfast_fixtures::left_out() {
        return None;
    }
    if !Command::new("python3")
        .arg("--version")
        .output()
        .is_ok_and(|python| python.status.success())
    {
        skip("nodes of Maelstrom's protocol: Python is not there");
        return None;
    }
    let node = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node.py");
    let output = Command::new(env!("CARGO_BIN_EXE_maelstrom"))
        .args(flags)
        .args(["--bin", "python3", "--time-limit", "2", "--", node, mode])
        .output()
        .expect("it starts");
    let combined = [output.stdout, output.stderr].concat();
    Some((
        String::from_utf8_lossy(&combined).into_owned(),
        output.status.success(),
    ))
}

#[test]
fn broadcasts_survive_partitions_if_they_are_sent_again() {
    let flags = [
        "-w",
        "broadcast",
        "--node-count",
        "5",
        "--nemesis",
        "partition",
        "--nemesis-interval",
        "0.5",
    ];
    for (mode, passes) in [("", true), ("forgetful", false)] {
        let Some((output, has_passed)) = play(&flags, mode) else {
            return;
        };
        assert_eq!(has_passed, passes, "{mode}: {output}");
        assert!(
            passes || output.contains("which was acknowledged"),
            "{output}"
        );
    }
}

#[test]
fn unreplicated_kv_store_is_not_linearizable() {
    let flags = ["-w", "lin-kv", "--node-count", "3", "--rate", "200"];
    for (mode, passes) in [("", true), ("alone", false)] {
        let Some((output, has_passed)) = play(&flags, mode) else {
            return;
        };
        assert_eq!(has_passed, passes, "{mode}: {output}");
        assert!(passes || output.contains("not linearizable"), "{output}");
    }
}

#[test]
fn a_program_that_is_not_a_node_is_reported() {
    let run = |flags: &[&str]| {
        let output = Command::new(env!("CARGO_BIN_EXE_maelstrom"))
            .args(flags)
            .output();
        let output = output.expect("it starts");
        assert_eq!(output.status.code(), Some(2));
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    assert!(run(&["-w", "echo", "--bin", "/nowhere/node"]).contains("/nowhere/node"));
    assert!(run(&["-w", "eco", "--bin", "cat"]).contains("expected one of echo, "));
    assert!(run(&["-w", "echo", "--bin", "true"]).contains("n0 exited"));
    let chatty = run(&["-w", "echo", "--bin", "echo", "--", "Hello"]);
    assert!(
        chatty.contains("logs belong on standard error: Hello"),
        "{chatty}"
    );
}

#[test]
fn a_response_of_the_wrong_type_fails() {
    if let Some((output, has_passed)) = play(&["--workload=echo", "--log-stderr"], "parrot") {
        assert!(
            !has_passed && output.contains("expected `echo_ok`"),
            "{output}"
        );
    }
}
