//! Somebody plays a run in a browser, and breaks things.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a test starts the program and a browser"
)]

use holdfast_fixtures::skip;
use holdfast_sim::plan::Plan;
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    path::Path,
    process::{Child, Command, Stdio},
};

struct Page {
    program: Child,
    address: String,
}

impl Page {
    fn open(directory: &Path) -> Page {
        let mut program = Command::new(env!("CARGO_BIN_EXE_seeds"))
            .args(["explore", "raft-kv", "--folder"])
            .arg(directory)
            .stdout(Stdio::piped())
            .spawn()
            .expect("it starts");
        let mut line = String::new();
        let stdout = program.stdout.take().expect("it was piped");
        let read = BufReader::new(stdout).read_line(&mut line);
        read.expect("it says where the page is");
        let address = line.trim().trim_start_matches("open ").to_owned();
        Page { program, address }
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        let _ = self.program.kill();
        let _ = self.program.wait();
    }
}

#[test]
fn explorer_replays_a_run_and_injects_faults_in_a_browser() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(home) = std::env::var_os("HOLDFAST_PLAYWRIGHT") else {
        return skip("exploring a run: HOLDFAST_PLAYWRIGHT does not name its client");
    };
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut programs = std::env::split_paths(&path).map(|directory| directory.join("chromium"));
    let Some(chromium) = programs.find(|program| program.is_file()) else {
        return skip("exploring a run: Chromium is not there");
    };
    let directory = tempfile::tempdir().expect("a folder");
    let page = Page::open(directory.path());
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/explore.mjs");
    let mut node = Command::new("node");
    let output = node.arg(script).arg(home).arg(&page.address).arg(chromium);
    let output = output.output().expect("Node.js runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    let saved = String::from_utf8_lossy(&output.stdout);
    let plan = Plan::load(Path::new(saved.trim())).expect("a plan");
    assert_eq!(plan.faults.len(), 3, "{plan:?}");
}

/// What the page answers to a request.
fn send(address: &str, request: &str) -> String {
    let address = address.trim_start_matches("http://");
    let mut stream = TcpStream::connect(address).expect("it listens");
    let request = request.replace("HERE", address);
    stream.write_all(request.as_bytes()).expect("it is taken");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("an answer");
    response
}

#[test]
fn invalid_plans_and_foreign_hosts_or_origins_are_rejected() {
    let directory = tempfile::tempdir().expect("a folder");
    let page = Page::open(directory.path());
    let post = |head: &str, body: &str| {
        let length = body.len();
        let request = format!(
            "POST /play HTTP/1.1\r\n{head}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
        );
        send(&page.address, &request)
    };
    let response = post("host: HERE", "{\"version\": 1,\n \"scenario\": 7}");
    assert!(response.starts_with("HTTP/1.1 400"), "{response}");
    assert!(response.contains("the plan:2:14"), "{response}");
    for head in [
        "host: evil.example",
        "host: HERE\r\norigin: http://evil.example",
    ] {
        let response = post(head, "{}");
        assert!(response.starts_with("HTTP/1.1 403"), "{response}");
    }
}
