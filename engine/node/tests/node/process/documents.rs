//! Documents on a node whose disk is slow.

use crate::process::engine::{ANY_PORTS, ENGINE, Engine, delayed_syncs, wait_for, within};
use std::{fs, io::Write, net::TcpStream, path::Path, process::Command};

#[test]
fn an_edit_after_a_cancelled_one_is_not_lost() {
    let directory = tempfile::tempdir().expect("a folder");
    // The first sync after the mark appears removes it, and takes a second.
    let (library, mark) = delayed_syncs(&directory, "if (!unlink(MARK)) sleep(1);");
    let mut command = Command::new(ENGINE);
    command.args(["serve", "--data", &within(&directory, "data")]);
    command.args(ANY_PORTS).env("LD_PRELOAD", library);
    let node = Engine::spawn(command);
    let insert = |value: &str| format!(r#"{{"insert": {{"values": ["{value}"]}}}}"#);
    node.out(&["documents", "edit", "list", &insert("first")]);

    let body = format!(r#"{{"changes": [{}]}}"#, insert("cancelled"));
    let request = format!(
        "POST /v1/documents/list HTTP/1.1\r\nHost: {}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        node.address,
        body.len()
    );
    fs::write(&mark, "").expect("written");
    let mut stream = TcpStream::connect(&node.address).expect("it listens");
    stream.write_all(request.as_bytes()).expect("sent");
    wait_for("the sync", || !Path::new(&mark).exists());
    drop(stream);

    node.out(&["documents", "edit", "list", &insert("acknowledged")]);
    let document = node.out(&["documents", "get", "list", "--json"]);
    assert!(document.contains("acknowledged"), "{document}");
}
