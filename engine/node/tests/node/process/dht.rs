//! `engine dht`: the DHT from the command line.

use crate::process::engine::{ENGINE, Engine};
use serde_json::Value;
use std::{
    net::UdpSocket,
    path::Path,
    process::{Command, Output, Stdio},
};

/// A node that is one of the DHT and knows of `bootstrap`.
fn start(directory: &Path, listen: &str, bootstrap: Option<&str>) -> Engine {
    let file = directory.join("engine.toml");
    let data = directory.join("data").display().to_string();
    let bootstrap: Vec<&str> = bootstrap.into_iter().collect();
    let text = format!(
        "[node]\ndata = {data:?}\nlisten = \"127.0.0.1:0\"\npeer_listen = \"127.0.0.1:0\"\n\
         [dht]\nenabled = true\nlisten = {listen:?}\nbootstrap = {bootstrap:?}\n\
         [blobs]\nenabled = true\nblob_bytes = 1000\n"
    );
    std::fs::write(&file, text).expect("written");
    Engine::start_file(&file)
}

fn dht(engine: &Engine, arguments: &[&str]) -> Output {
    let mut command = Command::new(ENGINE);
    command.arg("dht").args(arguments);
    command.args(["--endpoint", &engine.address, "--timeout", "60s"]);
    command.output().expect("the binary runs")
}

#[track_caller]
fn out(engine: &Engine, arguments: &[&str]) -> String {
    let output = dht(engine, arguments);
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

fn status(engine: &Engine) -> Value {
    serde_json::from_str(&out(engine, &["status", "--json"])).expect("JSON")
}

#[test]
fn two_servers_discover_each_other_and_look_up_stored_items() {
    let directories = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let port = UdpSocket::bind("127.0.5.1:0").and_then(|socket| socket.local_addr());
    let address = port.expect("a free port").to_string();
    let first = start(directories[0].path(), &address, None);
    let second = start(directories[1].path(), "127.0.5.2:0", Some(&address));
    let id = status(&first)["id"].as_str().expect("an id").to_owned();
    while status(&first)["families"][0]["good"] != 1 || status(&second)["families"][0]["good"] != 1
    {
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    assert!(out(&second, &["nodes"]).contains(&address));
    let lookup = out(&second, &["lookup", &id]);
    assert!(
        lookup.contains(&id) && lookup.contains("1 queried, 1 responded"),
        "{lookup}"
    );
    let put = out(&first, &["put", "hello there"]);
    let target = put.split('\t').next().expect("an id");
    assert_eq!(out(&second, &["get", target]), "hello there\n");
    assert_eq!(out(&second, &["get", target, "--raw"]), "hello there");
    // Many at once take no longer than they must, and leave nothing behind that does.
    let children: Vec<_> = (0..30)
        .map(|n| {
            let mut command = Command::new(ENGINE);
            let text = format!("item {n}");
            command.args(["dht", "put", &text, "--endpoint", &first.address]);
            command.stdout(Stdio::null()).spawn().expect("it runs")
        })
        .collect();
    for mut put in children {
        assert!(put.wait().expect("it ends").success());
    }

    // The seed stays here; the number follows the one that is there.
    let key = directories[0].path().join("seed");
    std::fs::write(&key, "07".repeat(32)).expect("written");
    let key = key.to_str().expect("a path");
    let signed = |text: &str| out(&first, &["put", text, "--key-file", key, "--salt", "s"]);
    let target = signed("one").split('\t').next().expect("an id").to_owned();
    assert_eq!(signed("two").split('\t').next(), Some(&target[..]));
    let json = out(&second, &["get", &target, "--salt", "s", "--json"]);
    let found: Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(
        (&found["text"], &found["sequence"]),
        (&"two".into(), &2.into())
    );

    let torrent = "0123456789abcdef0123456789abcdef01234567";
    // Two clients may share a host.
    for port in ["4242", "4243"] {
        out(&first, &["announce", torrent, "--port", port, "--keep"]);
    }
    let magnet = format!("magnet:?xt=urn:btih:{torrent}&dn=a+name");
    let peers = out(&second, &["peers", &magnet]);
    let mut peers: Vec<&str> = peers.lines().collect();
    peers.sort_unstable();
    assert_eq!(peers, ["127.0.5.1:4242", "127.0.5.1:4243"]);
    assert_eq!(out(&first, &["kept"]).matches(torrent).count(), 2);
    out(&first, &["forget", "peer", torrent]);
    assert_eq!(out(&first, &["kept"]), "");
    let crawled = out(&second, &["crawl", "--lookups", "50"]);
    assert_eq!(crawled, format!("{id}\t{address}\n"));
    let nothing = dht(&second, &["get", torrent]);
    assert_eq!(nothing.status.code(), Some(1), "{nothing:?}");
}

#[test]
fn blob_put_reports_no_accepting_node_or_an_oversized_blob() {
    let directory = tempfile::tempdir().expect("a folder");
    let isolated = start(directory.path(), "127.0.5.3:0", None);
    let blob = directory.path().join("blob");
    let blob = blob.to_str().expect("a path");
    std::fs::write(blob, "a few bytes").expect("written");
    let put = dht(&isolated, &["blob", "put", blob]);
    let stderr = String::from_utf8_lossy(&put.stderr);
    assert_eq!(put.status.code(), Some(1), "{put:?}");
    assert!(stderr.contains("no DHT node accepted"), "{stderr}");
    std::fs::write(blob, [7; 1_001]).expect("written");
    let put = dht(&isolated, &["blob", "put", blob]);
    let stderr = String::from_utf8_lossy(&put.stderr);
    assert!(stderr.contains("blobs.blob_bytes"), "{stderr}");
}

#[test]
fn node_killed_soon_after_start_keeps_its_id() {
    let directory = tempfile::tempdir().expect("a folder");
    let node = start(directory.path(), "127.0.5.4:0", None);
    let id = status(&node)["id"].clone();
    let table = directory.path().join("data/dht/node-0.dht");
    while !table.exists() {
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    node.kill();
    let node = start(directory.path(), "127.0.5.4:0", None);
    assert_eq!(status(&node)["id"], id);
}
