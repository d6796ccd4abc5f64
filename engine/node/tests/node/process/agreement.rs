//! Members whose settings differ.

use crate::process::{
    cluster::write_files,
    engine::{Engine, wait_for},
    keys::make,
};
use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::Path,
};

fn anonymous_status(node: &Engine) -> String {
    let mut stream = TcpStream::connect(&node.address).unwrap();
    stream
        .write_all(b"GET /v1/status HTTP/1.0\r\n\r\n")
        .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response[9..12].to_owned()
}

fn start(file: &Path, extra: &str) -> Engine {
    let edited = file.with_extension("edited");
    fs::write(&edited, fs::read_to_string(file).unwrap() + extra).unwrap();
    Engine::start_file(&edited)
}

#[test]
fn authentication_is_enabled_node_by_node_and_fails_closed() {
    let directory = tempfile::tempdir().unwrap();
    let files = write_files(
        directory.path(),
        2,
        "[raft]\nelection_timeout = \"300ms\"\n",
    );
    let printed = make(&["--scope", "*"]);
    let auth = printed.split_once('\n').unwrap().1;
    let first = start(&files[0], "");
    let second = start(&files[1], "");
    for node in [&first, &second] {
        node.kv_out(&["put", "a", "1", "--timeout", "60s"]);
    }

    first.kill();
    let first = start(&files[0], auth);
    wait_for("the alarm", || {
        second.alarms().contains(&"config-mismatch".to_owned())
    });
    assert_eq!([&first, &second].map(anonymous_status), ["401", "200"]);

    // The section is lost, first with the data and then without it.
    second.kill();
    start(&files[1], auth).kill();
    assert_eq!(anonymous_status(&start(&files[1], "")), "401");
    fs::remove_dir_all(directory.path().join("data-2")).unwrap();
    let second = start(&files[1], "");
    assert_eq!(anonymous_status(&second), "401");

    first.kill();
    let first = start(&files[0], "");
    wait_for("an open cluster", || {
        [&first, &second].map(anonymous_status) == ["200", "200"]
    });
}
