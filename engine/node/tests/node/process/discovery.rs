//! A cluster whose members find each other through the DHT.

use crate::process::engine::{ENGINE, Engine, run, wait_for};
use holdfast_fixtures::free_ports;
use serde_json::Value;
use std::{
    net::UdpSocket,
    path::{Path, PathBuf},
    process::Command,
};

/// What a node's file says.
struct Node<'a> {
    id: u64,
    peer_port: u16,
    /// Where it is in the DHT.
    dht: &'a str,
    bootstrap: Option<&'a str>,
    /// The lines of `[cluster.peers]`, if it is configured.
    peers: &'a str,
    /// The lines of `[discovery]`.
    discovery: &'a str,
}

impl Node<'_> {
    fn write(&self, directory: &Path) -> PathBuf {
        let data = directory.join(format!("data-{}", self.id));
        let bootstrap: Vec<&str> = self.bootstrap.into_iter().collect();
        let text = format!(
            "[node]\nid = {}\ndata = {data:?}\nlisten = \"127.0.0.1:0\"\npeer_listen = \"127.0.0.1:{}\"\n\
             [cluster]\nname = \"demo\"\n{}\n[raft]\nelection_timeout = \"500ms\"\nheartbeat_interval = \"50ms\"\n\
             [dht]\nenabled = true\nlisten = {:?}\nbootstrap = {bootstrap:?}\n\
             [discovery]\ninterval = \"1s\"\npatience = \"20s\"\n{}\n",
            self.id, self.peer_port, self.peers, self.dht, self.discovery
        );
        let file = directory.join(format!("node-{}.toml", self.id));
        std::fs::write(&file, text).expect("written");
        file
    }
}

fn show(endpoint: &str, arguments: &[&str]) -> Value {
    let mut command = Command::new(ENGINE);
    command.args(["dht", "cluster", "show", "--json", "--endpoint", endpoint]);
    let output = command.args(arguments).output().expect("the binary runs");
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

fn peer_of(shown: &Value, node: u64) -> Option<&str> {
    let members = shown["members"].as_array()?;
    members.iter().find(|member| member["node"] == node)?["peer"].as_str()
}

/// Makes the key of a cluster. Returns the file with its secret, and the public key.
fn cluster_key(directory: &Path) -> (String, String) {
    let secret = directory.join("cluster.key").display().to_string();
    let mut command = Command::new(ENGINE);
    let generated = command.args(["dht", "cluster", "key", &secret]).output();
    let key = String::from_utf8(generated.expect("it runs").stdout).expect("text");
    let key = key.trim().to_owned();
    assert_eq!(key.len(), 64, "{key}");
    (secret, key)
}

/// Free UDP addresses in the network 127.0.`network`.0, each of a host of its own.
fn hosts<const N: usize>(network: u8) -> [String; N] {
    std::array::from_fn(|host| {
        let socket = UdpSocket::bind(format!("127.0.{network}.{}:0", host + 1)).expect("a port");
        socket.local_addr().expect("bound").to_string()
    })
}

#[test]
fn node_discovers_its_cluster_by_key_and_is_found_after_an_address_change() {
    let directory = tempfile::tempdir().expect("a folder");
    let directory = directory.path();
    let (secret, key) = cluster_key(directory);
    let (code, error) = run(&["dht", "cluster", "key", &secret]);
    assert_eq!(code, Some(1), "a secret is not written over: {error}");

    let ports = free_ports(4);
    let peers: Vec<String> = (1..=3)
        .map(|id| format!("{id} = \"127.0.0.1:{}\"", ports[id - 1]))
        .collect();
    let peers = format!("[cluster.peers]\n{}", peers.join("\n"));
    let dht: [String; 4] = hosts(9);
    let writes = format!("key_file = {secret:?}");
    let node_config = |id: usize| Node {
        id: id as u64,
        peer_port: ports[id - 1],
        dht: &dht[id - 1],
        bootstrap: (id != 1).then_some(&dht[0][..]),
        peers: &peers,
        discovery: &writes,
    };
    let first = Engine::start_file(&node_config(1).write(directory));
    let two = Engine::start_file(&node_config(2).write(directory));
    let is_client_of = |shown: &Value, at: usize, engine: &Engine| {
        shown["members"][at]["client"].as_str() == Some(&engine.address)
    };
    wait_for("both to have published their addresses", || {
        let shown = show(&two.address, &[]);
        is_client_of(&shown, 0, &first) && is_client_of(&shown, 1, &two)
    });
    let by_key = show(&first.address, &["--key", &key, "--cluster-name", "demo"]);
    assert_eq!(
        by_key["members"].as_array().map(Vec::len),
        Some(3),
        "{by_key}"
    );

    // The third node is given only the key and one member to join.
    let reads = format!("key = {key:?}");
    let three = Node {
        peers: "",
        discovery: &reads,
        ..node_config(3)
    };
    let third = Engine::start_file(&three.write(directory));
    first.kv_out(&["put", "a", "1", "--timeout", "60s"]);
    assert_eq!(third.kv_out(&["get", "a", "--timeout", "60s"]), "1");
    wait_for("the third to have the list", || {
        show(&third.address, &[])["sequence"].is_number()
    });
    assert_eq!(show(&third.address, &[])["writes"], false);

    // Nobody becomes a member by finding them.
    let outsider = Node {
        id: 4,
        discovery: &reads.replace("key =", "patience = \"2s\"\nkey ="),
        ..three
    };
    let file = outsider.write(directory);
    let text = std::fs::read_to_string(&file).expect("there");
    std::fs::write(&file, text.replacen("patience = \"20s\"\n", "", 1)).expect("written");
    let file = file.display().to_string();
    let (code, error) = run(&["serve", "--config", &file, "--log", "error"]);
    assert_eq!(code, Some(1), "{error}");
    assert!(error.contains("1, 2, 3, but not this node, 4"), "{error}");
    assert!(!directory.join("data-4").exists(), "nothing was made");

    // It moves. Its directory has the members and their old addresses, and it announces its new one.
    third.stop();
    let moved = Node {
        peer_port: ports[3],
        dht: &dht[3],
        peers: "",
        ..node_config(3)
    };
    let third = Engine::start_file(&moved.write(directory));
    let address = format!("127.0.0.1:{}", ports[3]);
    wait_for("the second to hear where the third is", || {
        peer_of(&show(&two.address, &[]), 3) == Some(&address)
    });
    // Two and three are a quorum only if two reaches three there.
    first.kill();
    two.kv_out(&["put", "a", "2", "--timeout", "60s"]);
    assert_eq!(third.kv_out(&["get", "a", "--timeout", "60s"]), "2");
    third.stop();
    two.stop();
}

/// The item follows the members, so a node that was added later needs nothing but the key: at its first start, and again
/// with its data.
#[test]
fn a_member_that_was_added_later_finds_its_cluster_by_the_key() {
    let directory = tempfile::tempdir().expect("a folder");
    let directory = directory.path();
    let (secret, _) = cluster_key(directory);
    let ports = free_ports(2);
    let dht: [String; 3] = hosts(8);
    let writes = format!("key_file = {secret:?}");
    let peers = format!("[cluster.peers]\n1 = \"127.0.0.1:{}\"", ports[0]);
    let first = Node {
        id: 1,
        peer_port: ports[0],
        dht: &dht[0],
        bootstrap: Some(&dht[2]),
        peers: &peers,
        discovery: &writes,
    };
    // Somebody else keeps the item.
    let storer = Node {
        id: 9,
        peer_port: 0,
        dht: &dht[2],
        bootstrap: None,
        peers: "",
        discovery: "",
    };
    let storer = Engine::start_file(&storer.write(directory));
    let first_node = Engine::start_file(&first.write(directory));
    first_node.kv_out(&["put", "a", "1", "--timeout", "60s"]);
    let second = format!("127.0.0.1:{}", ports[1]);
    let (code, error) = run(&[
        "cluster",
        "add",
        "2",
        &second,
        "--timeout",
        "1s",
        "--endpoint",
        &first_node.address,
    ]);
    assert_eq!(code, Some(0), "{error}");
    let two = Node {
        id: 2,
        peer_port: ports[1],
        dht: &dht[1],
        peers: "",
        ..first
    };
    let file = two.write(directory);
    for _ in 0..2 {
        let two = Engine::start_file(&file);
        assert_eq!(two.kv_out(&["get", "a", "--timeout", "60s"]), "1");
        two.stop();
    }
    first_node.kill();
    storer.stop();
}
