//! Libraries for Python, Node.js and Rust, unchanged. Each is used by a program that takes the server's port.

use crate::server::{named, subject};
use std::{path::Path, process::Command};

const PACKAGE: &str = env!("CARGO_MANIFEST_DIR");

fn succeed(command: &mut Command) {
    let output = command.output().expect("it runs");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}:\n{stdout}{stderr}");
}

async fn check(test: &str, command: &mut Command) {
    if let Some(server) = subject(test).await {
        succeed(command.arg(server.address.port().to_string()));
    }
}

async fn python(script: &str) {
    if let Some(home) = named(script, "HOLDFAST_ETCD3_PYTHON") {
        let mut python = Command::new(home.join("bin/python3"));
        check(script, python.arg(format!("{PACKAGE}/tests/{script}"))).await;
    }
}

#[tokio::test]
async fn etcd3_for_python_works() {
    python("with_etcd3.py").await;
}

#[tokio::test]
async fn etcd3gw_works_through_the_json_gateway() {
    python("with_etcd3gw.py").await;
}

#[tokio::test]
async fn etcd3_for_node_works() {
    let script = "with_etcd3.mjs";
    if let Some(home) = named(script, "HOLDFAST_ETCD3_NODE") {
        let mut node = Command::new("node");
        check(
            script,
            node.arg(format!("{PACKAGE}/tests/{script}")).arg(home),
        )
        .await;
    }
}

#[tokio::test]
async fn etcd_client_for_rust_works() {
    let test = "the crate etcd-client";
    let Some(protoc) = named(test, "HOLDFAST_PROTOC") else {
        return;
    };
    let root = Path::new(PACKAGE).join("../../..");
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("etcd-client");
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .args(["build", "--quiet", "--locked", "--target-dir"])
        .arg(&target);
    cargo.current_dir(root.join("fixtures/etcd-client"));
    // The workspace's flags are for the simulator.
    succeed(
        cargo
            .env("PROTOC", protoc)
            .env("CARGO_ENCODED_RUSTFLAGS", ""),
    );
    check(
        test,
        &mut Command::new(target.join("debug/etcd-client-checks")),
    )
    .await;
}
