//! Parsing and validation of the configuration.

mod set;

use holdfast_api::ConfigError;
use holdfast_node::config::*;
use std::{collections::BTreeMap, path::Path, time::Duration};

fn parse(text: &str) -> Result<EngineConfig, ConfigError> {
    EngineConfig::parse(text, Path::new("holdfast.toml"))
}

#[track_caller]
fn check_rejected(text: &str, expected: &[&str]) {
    let message = parse(text).expect_err("refused").to_string();
    for part in expected {
        assert!(message.contains(part), "`{part}` is missing in: {message}");
    }
}

#[track_caller]
fn check_invalid(text: &str, expected: &str) {
    let error = parse(text).expect("well-formed").validate();
    let message = error.expect_err("invalid").to_string();
    assert!(
        message.contains(expected),
        "`{expected}` is missing in: {message}"
    );
}

#[test]
fn empty_config_is_a_single_node_cluster_on_loopback() {
    let config = parse("").expect("empty is fine");
    assert_eq!(config, EngineConfig::default());
    config.validate().expect("defaults work");
    assert_eq!(
        config.members(),
        BTreeMap::from([(1, "127.0.0.1:7481".into())])
    );
}

#[test]
fn unknown_section_is_reported_without_a_parent_section() {
    let error = parse("[limit]\nburst = 1\n").expect_err("refused");
    let message = error.to_string();
    assert!(
        message.starts_with("holdfast.toml:1: unknown key `limit`; did you mean `limits`?"),
        "{message}"
    );
}

#[test]
fn file_sets_node_cluster_raft_and_limits() {
    let config = parse(
        r#"
            [node]
            id = 2
            data = "/var/lib/holdfast"
            listen = "127.0.0.1:1"
            peer_listen = "127.0.0.1:2"
            [cluster]
            name = "demo"
            peers = { 1 = "a:7481", 2 = "b:7481", 3 = "c:7481" }
            [raft]
            election_timeout = "1.5s"
            heartbeat_interval = "150ms"
            snapshot_bytes = "16 MiB"
            [limits]
            value_bytes = 65536
            "#,
    )
    .expect("well-formed");
    config.validate().expect("works");
    assert_eq!(config.cluster.peers[&3], "c:7481");
    assert_eq!(config.raft.election_timeout, Duration::from_millis(1500));
    assert_eq!(config.raft.snapshot_bytes, 16 << 20);
    assert_eq!(config.limits.value_bytes, 65536);
    assert_ne!(
        config.cluster.identity(),
        EngineConfig::default().cluster.identity()
    );
}

/// Existing data directories and peers of other versions have them.
#[test]
fn cluster_and_group_ids_are_stable() {
    let text = "[cluster]\nname = \"foobar\"\npeers = { 1 = \"a:1\", 2 = \"b:1\", 3 = \"c:1\" }\n";
    let config = parse(text).expect("well-formed");
    // The one of FNV's published test vectors.
    assert_eq!(config.cluster.identity(), 0x8594_4171_f739_67e8);
    assert_eq!(config.group(), 0xbe97_eb02_d98a_4f7d);
}

#[test]
fn group_id_depends_on_cluster_name_and_member_ids() {
    let group = |text: &str| parse(text).expect("well-formed").group();
    let three = "[cluster]\npeers = { 1 = \"a:1\", 2 = \"b:1\", 3 = \"c:1\" }\n";
    let moved = "[node]\nid = 2\n[cluster]\npeers = { 3 = \"z:1\", 2 = \"y:1\", 1 = \"x:1\" }\n";
    assert_eq!(
        group(three),
        group(moved),
        "whoever asks, wherever they are"
    );
    let others = [
        "",
        "[node]\nid = 2",
        "[cluster]\npeers = { 1 = \"a:1\", 2 = \"b:1\" }",
        "[cluster]\nname = \"other\"\npeers = { 1 = \"a:1\", 2 = \"b:1\", 3 = \"c:1\" }",
    ];
    for other in others {
        assert_ne!(group(three), group(other), "{other}");
    }
}

#[test]
fn errors_name_file_line_and_key() {
    check_rejected(
        "[node]\nid = 1\n\n[raft]\nelecton_timeout = \"1s\"\n",
        &[
            "holdfast.toml:5:",
            "`electon_timeout`",
            "[raft]",
            "did you mean `election_timeout`?",
        ],
    );
    check_rejected(
        "[nodes]\nid = 1\n",
        &["holdfast.toml:1:", "`nodes`", "did you mean `node`?"],
    );
    check_rejected(
        "[node]\nid = \"one\"\n",
        &["holdfast.toml:2:", "`id`", "[node]", "expected"],
    );
    check_rejected(
        "[node]\nid = 1\nid = 2\n",
        &["holdfast.toml:3:", "duplicate"],
    );
    check_rejected(
        "[raft]\nelection_timeout = \"fast\"\n",
        &["holdfast.toml:2:", "`election_timeout`", "150ms"],
    );
    check_rejected(
        "[node]\nlisten = \"here\"\n",
        &["holdfast.toml:2:", "`listen`", "address"],
    );
    check_rejected(
        "[cluster]\npeers = { a = \"x:1\" }\n",
        &["holdfast.toml:2:", "number"],
    );
    check_rejected(
        "[cluster.peers]\n1 = \"x:1\"\n01 = \"y:1\"\n",
        &["holdfast.toml:", "`1`", "`01`"],
    );
    check_rejected("[node\n", &["holdfast.toml:1:"]);
}

#[test]
fn invalid_configurations_fail_validation() {
    check_invalid("[node]\nid = 0", "start at 1");
    check_invalid("[cluster]\npeers = { 2 = \"x:1\" }", "lists only 2");
    check_invalid("[cluster]\npeers = { 1 = \"x\" }", "cluster.peers.1");
    check_invalid(
        "[cluster]\npeers = { 1 = \"x:1\", 2 = \"y:1\", 3 = \"x:1\" }",
        "cluster.peers.1 and cluster.peers.3 are both `x:1`",
    );
    check_invalid(
        "[raft]\nheartbeat_interval = \"1s\"",
        "half of raft.election_timeout",
    );
    check_invalid(
        "[raft]\nlease_reads = true\ncheck_quorum = false",
        "requires raft.check_quorum",
    );
    check_invalid("[limits]\nconnections = 0", "limits.connections");
    check_invalid("[limits]\nburst = 0", "limits.burst");
    check_invalid("[tls]\ncert = \"a.pem\"", "tls.key");
    check_invalid("[tls]\nkey = \"a.pem\"", "tls.cert");
    check_invalid("[limits]\ncommand_bytes = \"1KiB\"", "limits.command_bytes");
    check_invalid("[limits]\nwrite_timeout = \"0s\"", "limits.write_timeout");
    check_rejected(
        "[discovery]\nkey = \"a5\"",
        &["`key`", "64 hexadecimal digits"],
    );
    let discovery =
        |rest: &str| format!("[dht]\nenabled = true\n[discovery]\nkey_file = \"f\"\n{rest}");
    check_invalid("[blobs]\nenabled = true\nblobs = 0", "blobs.blobs");
    check_invalid("[discovery]\nkey_file = \"f\"", "dht.enabled");
    check_invalid(&discovery("interval = \"3h\""), "discovery.interval");
    check_invalid(&discovery("advertise_peer = \"a\""), "host:port");
    let anywhere = "[node]\npeer_listen = \"0.0.0.0:1\"\ninsecure = true\n";
    check_invalid(
        &format!("{anywhere}{}", discovery("")),
        "discovery.advertise_peer",
    );
}

#[test]
fn non_loopback_listener_requires_auth_or_an_insecure_flag() {
    check_invalid("[node]\nlisten = \"0.0.0.0:7480\"", "--insecure");
    check_invalid(
        "[node]\npeer_listen = \"10.0.0.1:7481\"",
        "node.peer_listen",
    );
    let key = format!(
        "id = \"000000000000\"\nhash = \"sha256:{}\"\nscopes = [\"*\"]",
        "0".repeat(64)
    );
    let auth = format!("[auth]\nmode = \"keys\"\n[[auth.keys]]\n{key}");
    for on_purpose in [
        "[node]\nlisten = \"0.0.0.0:7480\"\ninsecure = true".to_owned(),
        "[node]\npeer_listen = \"0.0.0.0:7481\"\ninsecure_peers = true".to_owned(),
        format!("[node]\nlisten = \"0.0.0.0:7480\"\n{auth}"),
    ] {
        let open = parse(&on_purpose).expect("fine");
        open.validate().expect("on purpose");
    }
    // API keys protect only the client port.
    check_invalid(
        &format!("[node]\npeer_listen = \"0.0.0.0:1\"\n{auth}"),
        "--insecure-peers",
    );
    let peers = "[node]\nlisten = \"0.0.0.0:7480\"\ninsecure_peers = true";
    check_invalid(peers, "auth.mode");
}

#[test]
fn api_keys_are_parsed_strictly() {
    let hash = format!("sha256:{}", "0".repeat(64));
    let key = |id: &str, rest: &str| {
        format!("[[auth.keys]]\nid = \"{id}\"\nhash = \"{hash}\"\nscopes = [\"kv:*\"]\n{rest}\n")
    };
    let on = "[auth]\nmode = \"keys\"\n";
    let first = key(
        "000000000000",
        "expires = \"2027-01-01T00:00:00Z\"\nname = \"ci\"",
    );
    let config = parse(&format!("{on}{first}")).expect("well-formed");
    config.validate().expect("works");
    assert_eq!(config.auth.keys[0].name, "ci");
    assert_eq!(
        config.auth.keys[0]
            .expires
            .map(holdfast_api::rfc3339)
            .as_deref(),
        Some("2027-01-01T00:00:00Z")
    );
    check_invalid(on, "lists none");
    check_invalid(&format!("{on}cache_ttl = \"11m\"\n{first}"), "cache_ttl");
    check_invalid(&first, "auth.mode is none");
    check_invalid(&format!("{on}{first}{first}"), "twice");
    let no_scopes = first.replace("\"kv:*\"", "");
    check_invalid(&format!("{on}{no_scopes}"), "no scopes");
    check_rejected(
        &format!("{on}{}", key("short", "")),
        &["holdfast.toml:4:", "`id`", "12"],
    );
    check_rejected(
        &format!("{on}{}", key("000000000000", "expires = \"soon\"")),
        &["`expires`", "2027"],
    );
    check_rejected(
        &first.replace("kv:*", "kv:reed"),
        &["`scopes`", "`kv:reed`", "kv:read"],
    );
    check_rejected(&first.replace("sha256", "md5"), &["`hash`", "sha256"]);
    check_rejected("[auth]\nmode = \"key\"", &["`mode`", "keys"]);
    check_rejected(
        &key("000000000000", "scope = 1"),
        &["did you mean `scopes`?"],
    );
}
