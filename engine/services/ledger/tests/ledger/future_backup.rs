//! `engine restore --reset-time`, on a node whose time is in the future.

use holdfast_fixtures::Engine;
use serde_json::Value;
use std::{fs, path::Path, process::Command};

/// 2100-01-01, in nanoseconds since the epoch.
const FUTURE: u64 = 4_102_444_800_000_000_000;
/// The size of a backup's magic bytes and format number.
const PREAMBLE: usize = 12;

fn crc32c(checksum: u32, bytes: &[u8]) -> u32 {
    let shift = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * 0x82f6_3b78);
    let add = |crc: u32, byte: &u8| (0..8).fold(crc ^ u32::from(*byte), shift);
    !bytes.iter().fold(!checksum, add)
}

/// Sets the groups' times in a backup to [`FUTURE`], as a wrong clock would have.
fn move_to_future(file: &Path) {
    let backup = fs::read(file).unwrap();
    let (preamble, mut frames) = backup.split_at(PREAMBLE);
    let mut output = preamble.to_vec();
    let mut checksum = crc32c(0, preamble);
    while let Some((&[kind, ref length @ ..], rest)) = frames.split_first_chunk::<5>() {
        let (body, rest) = rest.split_at(u32::from_le_bytes(*length) as usize);
        let mut body = body.to_vec();
        if output.len() == PREAMBLE {
            let mut head: Value = serde_json::from_slice(&body).unwrap();
            head["main"]["time"] = FUTURE.into();
            head["groups"]["ledger"]["time"] = FUTURE.into();
            body = head.to_string().into_bytes();
        }

        let frame = [&[kind][..], &(body.len() as u32).to_le_bytes(), &body].concat();
        checksum = crc32c(checksum, &frame);
        output.extend(frame);
        output.extend(checksum.to_le_bytes());
        frames = &rest[4..];
    }
    fs::write(file, output).unwrap();
}

/// Runs a command that contacts no node. Returns whether it succeeded, and all of its output.
fn offline(arguments: &[&str]) -> (bool, String) {
    let program = std::env::var_os(holdfast_fixtures::ENGINE).unwrap();
    let output = Command::new(program).args(arguments).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.success(), text)
}

/// Replaces a node's data with a backup. Returns all output of the restore.
fn restore(node: &mut Engine, backup: &str, flags: &[&str]) -> String {
    node.kill();
    let data = node.data_dir().to_str().unwrap();
    fs::remove_dir_all(data).unwrap();
    let (is_restored, output) = offline(&[&["restore", backup, "--data", data], flags].concat());
    assert!(is_restored, "{output}");
    let (is_intact, report) = offline(&["verify", "--data", data]);
    assert!(is_intact, "{report}");
    node.restart();
    output
}

fn run(node: &Engine, command: &str) -> String {
    node.out(&Vec::from_iter(command.split(' ')))
}

fn write(node: &Engine, id: u32) {
    run(
        node,
        &format!("ledger book t{id} --debit 1=5 --credit 2=5 --timeout 60s"),
    );
    run(
        node,
        &format!(r#"documents edit d{id} {{"write":{{"text":"a"}}}}"#),
    );
    run(node, &format!("documents keep d{id} first"));
}

fn future_dates(node: &Engine) -> [bool; 3] {
    let reads = ["ledger changes", "documents list", "documents versions d2"];
    reads.map(|read| run(node, read).contains("2100-01-01"))
}

#[test]
fn restore_resets_future_timestamps() {
    let settings = |_| vec!["--set".into(), "ledger.enabled=true".into()];
    let Some(mut nodes) = Engine::cluster_with("reset-time", 1, settings) else {
        return;
    };
    let node = &mut nodes[0];
    let directory = tempfile::tempdir().unwrap();
    let path = |name| format!("{}/{name}", directory.path().display());
    let first = path("first");
    let second = path("second");
    run(node, "ledger open 1");
    run(node, "ledger open 2");
    write(node, 1);
    node.out(&["backup", &first]);
    let unused = path("unused");
    let (is_restored, error) = offline(&["restore", &first, "--data", &unused, "--reset-time"]);
    assert!(
        !is_restored && error.contains("omit --reset-time"),
        "{error}"
    );

    move_to_future(first.as_ref());
    let output = restore(node, &first, &[]);
    assert!(output.contains("restore with --reset-time"), "{output}");
    write(node, 2);
    run(
        node,
        "ledger transfer 1 --kind pending --debit 1 --credit 2 --amount 9",
    );
    run(node, "ledger transfer 2 --kind post --pending 1 --amount 4");
    run(
        node,
        "ledger book rent --debit 1=7 --credit 2=7 --date 2099-06-01",
    );
    assert_eq!(future_dates(node), [true; 3]);
    let balances = run(node, "ledger accounts");
    node.out(&["backup", &second]);

    let output = restore(node, &second, &["--reset-time"]);
    assert!(output.contains("transfers and expiries: 4"), "{output}");
    assert_eq!(run(node, "ledger accounts --timeout 60s"), balances);
    write(node, 3);
    assert_eq!(future_dates(node), [false; 3]);

    // The report omits the transaction with a later accounting date.
    let report = run(node, "ledger trial-balance --date 2098-12-31");
    assert!(report.contains("19") && !report.contains("26"), "{report}");
}
