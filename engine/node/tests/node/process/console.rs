//! The web console in Chromium. The steps are in `console/*.mjs`.
#![cfg(all(feature = "columns", feature = "search"))]

use crate::process::{demo, engine::ENGINE, keys};
use holdfast_fixtures::{free_ports, skip};
use std::{
    io::{BufRead, BufReader},
    process::{Command, Stdio},
};

/// Returns the command that runs a script, unless a program is missing.
fn browser(script: &str) -> Option<Command> {
    if holdfast_fixtures::left_out() {
        return None;
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut programs = std::env::split_paths(&path).map(|directory| directory.join("chromium"));
    let has_libraries = ["HOLDFAST_PLAYWRIGHT", "HOLDFAST_AXE"]
        .iter()
        .all(|name| std::env::var_os(name).is_some());
    let Some(chromium) = programs.find(|program| program.is_file() && has_libraries) else {
        skip("the console: it needs Chromium, HOLDFAST_PLAYWRIGHT and HOLDFAST_AXE");
        return None;
    };

    let mut node = Command::new("node");
    node.arg(format!(
        "{}/tests/node/process/console/{script}",
        env!("CARGO_MANIFEST_DIR")
    ));
    node.env("CHROMIUM", chromium).env("ENGINE", ENGINE);
    Some(node)
}

fn run(browser: &mut Command, address: &str) {
    let output = browser
        .env("ADDRESS", address)
        .output()
        .expect("Node.js runs");
    println!("{}", String::from_utf8_lossy(&output.stdout));
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn each_daily_task_works_on_the_demo() {
    let Some(mut browser) = browser("demo.mjs") else {
        return;
    };
    let directory = tempfile::tempdir().expect("a directory");
    let port = free_ports(7)[0];
    let child = demo::demo(port, directory.path())
        .arg("--no-open")
        .stdout(Stdio::piped())
        .spawn();
    let mut child = demo::Stopped(child.expect("the demo starts"));
    let mut lines = BufReader::new(child.0.stdout.take().expect("piped")).lines();
    assert!(lines.any(|line| line.expect("text").starts_with("Ctrl-C")));

    run(&mut browser, &format!("127.0.0.1:{port}"));
}

#[test]
fn the_shell_works_on_a_node_that_requires_keys() {
    let Some(mut browser) = browser("shell.mjs") else {
        return;
    };
    let directory = tempfile::tempdir().expect("a directory");
    let printed = keys::make(&["--scope", "*"]);
    let engine = keys::start(directory.path(), &printed);

    let key = printed.lines().next().expect("the key");
    run(browser.env("KEY", key), &engine.address);
    engine.stop();
}
