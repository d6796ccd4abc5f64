//! Clients of other protocols on the client port.

use crate::process::{
    engine::Engine,
    keys::{make, start},
};
use holdfast_fixtures::skip;
use std::{path::PathBuf, process::Command};

/// Runs a script beside this file in the Python environment that `variable` names.
fn script(variable: &str, name: &str, arguments: &[&str]) {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(home) = std::env::var_os(variable).map(PathBuf::from) else {
        return skip(&format!("{name}: {variable} does not name its client"));
    };
    let script = format!("{}/tests/node/process/{name}", env!("CARGO_MANIFEST_DIR"));
    let mut python = Command::new(home.join("bin/python3"));
    let output = python.arg(script).args(arguments).output();
    let output = output.expect("Python runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
}

fn port(engine: &Engine) -> &str {
    engine.address.rsplit_once(':').expect("a port").1
}

#[test]
fn a_grpc_client_finds_the_services_and_their_health() {
    let directory = tempfile::tempdir().expect("a folder");
    let engine = Engine::start(&directory.path().join("data"));
    script("HOLDFAST_GRPC", "doors_grpc.py", &[port(&engine)]);
    engine.stop();
}

#[test]
fn a_websocket_client_with_a_key_reads_streams() {
    let directory = tempfile::tempdir().expect("a folder");
    let printed = make(&["--scope", "kv:*"]);
    let key = printed.lines().next().expect("the key");
    let engine = start(directory.path(), &printed);
    let arguments = [port(&engine), key];
    script("HOLDFAST_WEBSOCKET", "doors_websocket.py", &arguments);
    engine.stop();
}

#[test]
fn console_text_converges_with_yjs() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(home) = std::env::var_os("HOLDFAST_YJS") else {
        return skip("the console's text: HOLDFAST_YJS does not name the library");
    };
    let script = format!("{}/tests/node/process/text.mjs", env!("CARGO_MANIFEST_DIR"));
    let output = Command::new("node").arg(script).arg(home).output();
    let output = output.expect("Node.js runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
}
