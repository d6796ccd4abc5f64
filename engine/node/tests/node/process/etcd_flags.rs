//! `engine etcd`, started as wrappers and operators start etcd.

use crate::process::engine::{ENGINE, run, succeed, wait_for, within};
use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use holdfast_fixtures::free_ports;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::PathBuf,
    process::{Child, Command, Stdio},
    thread::sleep,
    time::Duration,
};
use tempfile::TempDir;

pub(super) const READY: &str = "ready to serve client requests";

/// A member's process, which is killed when it is dropped.
pub(super) struct Member {
    child: Child,
    log: PathBuf,
}

impl Member {
    /// Starts a command in `directory`, and waits until it listens.
    pub(super) fn start(directory: &TempDir, command: &mut Command) -> Member {
        let log = tempfile::NamedTempFile::new_in(directory).and_then(|file| Ok(file.keep()?));
        let (file, log) = log.expect("a file");
        let child = command.current_dir(directory).stderr(file).spawn();
        let child = child.expect("it starts");
        let mut member = Member { child, log };
        member.await_line("listening for client requests on");
        member
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.log).expect("text")
    }

    #[track_caller]
    pub(super) fn await_line(&mut self, words: &str) {
        wait_for(words, || {
            let ended = self.child.try_wait().expect("it is our child");
            assert_eq!(ended, None, "{}", self.log());
            self.log().contains(words)
        });
    }

    #[track_caller]
    fn stop(mut self) {
        succeed(Command::new("kill").arg(self.child.id().to_string()));
        let status = self.child.wait().expect("it is our child");
        assert_eq!(status.code(), Some(0), "{}", self.log());
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub(super) fn etcd(flags: &str) -> Command {
    let mut command = Command::new(ENGINE);
    command.arg("etcd").args(flags.split_whitespace());
    command
}

pub(super) fn url(port: u16) -> String {
    format!("http://localhost:{port}")
}

/// The status and the body of an answer.
pub(super) fn http_request(port: u16, request: &str, body: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    let length = body.len();
    write!(
        stream,
        "{request} HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{body}"
    )
    .expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("it answers");
    let (head, body) = response.split_once("\r\n\r\n").expect("a head");
    (head[9..12].parse().expect("a status"), body.to_owned())
}

/// Calls the JSON gateway, again while the cluster is unavailable.
#[track_caller]
pub(super) fn call(port: u16, path: &str, request: &Value) -> Value {
    let mut response = (0, String::new());
    wait_for(path, || {
        response = http_request(port, &format!("POST /v3/{path}"), &request.to_string());
        response.0 != 503
    });
    assert_eq!(response.0, 200, "{path}: {}", response.1);
    serde_json::from_str(&response.1).expect("JSON")
}

fn put(port: u16, value: &str) {
    let request = json!({"key": "YQ==", "value": BASE64.encode(value)});
    call(port, "kv/put", &request);
}

#[track_caller]
fn assert_has(port: u16, value: &str) {
    let response = call(port, "kv/range", &json!({"key": "YQ=="}));
    assert_eq!(response["kvs"][0]["value"], BASE64.encode(value));
}

/// The members, sorted by name.
fn members(port: u16) -> Vec<Value> {
    let list = call(port, "cluster/member/list", &json!({}));
    let mut members = list["members"].as_array().expect("a list").clone();
    members.sort_by_key(|member| member["name"].to_string());
    members
}

#[test]
fn one_member_starts_by_flags_by_variables_and_by_a_file() {
    let directory = TempDir::new().expect("a folder");
    let ports = free_ports(4);
    let [client, second, metrics, peer] = [0, 1, 2, 3].map(|at| url(ports[at]));
    let mut member = Member::start(
        &directory,
        &mut etcd(&format!(
            "-name one --listen-client-urls={client},{second} --advertise-client-urls {client} --listen-peer-urls {peer} \
             --listen-metrics-urls {metrics} --max-wals 3 --enable-v2 --max-txn-ops 1"
        )),
    );
    member.await_line(&format!(
        "insecure client requests on 127.0.0.1:{}",
        ports[1]
    ));
    for line in [
        READY,
        "serving client traffic insecurely",
        "--enable-v2 --max-wals",
    ] {
        assert!(member.log().contains(line), "{line} in {}", member.log());
    }
    put(ports[1], "first");
    assert_has(ports[0], "first");
    let listed = members(ports[0]);
    assert_eq!(listed[0]["name"], "one");
    assert_eq!(listed[0]["clientURLs"], json!([client]));
    assert_eq!(listed[0]["peerURLs"], json!([peer]));
    let range = json!({"request_range": {"key": "YQ=="}});
    let two = json!({"success": [range, range]}).to_string();
    assert!(
        http_request(ports[0], "POST /v3/kv/txn", &two)
            .1
            .contains("too many operations")
    );
    assert!(
        http_request(ports[2], "GET /metrics", "")
            .1
            .contains("etcd_server_has_leader 1")
    );
    for probe in [
        "health",
        "livez/serializable_read",
        "readyz/data_corruption",
    ] {
        assert_eq!(http_request(ports[2], &format!("GET /{probe}"), "").0, 200);
    }
    assert_eq!(
        http_request(ports[2], "GET /livez/linearizable_read", "").0,
        404
    );
    assert_eq!(
        http_request(ports[2], "POST /v3/kv/range", r#"{"key":"YQ=="}"#).0,
        404
    );
    member.stop();

    let link = directory.path().join("etcd");
    std::os::unix::fs::symlink(ENGINE, &link).expect("a link");
    let version = succeed(Command::new(&link).arg("--version"));
    assert!(version.starts_with("etcd Version: 3.5.13\n") && version.contains("Holdfast"));
    let variables = [
        ("ETCD_NAME", "one"),
        ("ETCD_LISTEN_CLIENT_URLS", &second),
        ("ETCD_LISTEN_PEER_URLS", &peer),
        ("ETCD_SERVICE_HOST", "etcd"),
    ];
    let mut member = Member::start(&directory, Command::new(&link).envs(variables));
    member.await_line(READY);
    assert_has(ports[1], "first");
    drop(member);

    let text =
        format!("data-dir: one.etcd\nlisten-client-urls: {client}\nlisten-peer-urls: {peer}\n");
    fs::write(directory.path().join("etcd.yml"), text).expect("written");
    let member = Member::start(
        &directory,
        &mut etcd("--config-file etcd.yml --data-dir other"),
    );
    assert_has(ports[0], "first");
    assert!(
        member
            .log()
            .contains("ignored when a configuration file is used: --data-dir")
    );
}

#[test]
fn a_member_may_be_stopped_as_soon_as_its_removal_is_confirmed() {
    let directory = TempDir::new().expect("a directory");
    let ports = free_ports(4);
    let (clients, peers) = ports.split_at(2);
    let cluster = format!("m0={},m1={}", url(peers[0]), url(peers[1]));
    let mut running = [0, 1].map(|index| {
        let client = url(clients[index]);
let peer = url(peers[index]);
        let flags = format!(
            "--name m{index} --listen-client-urls {client} --advertise-client-urls {client} --listen-peer-urls {peer} \
             --initial-advertise-peer-urls {peer} --initial-cluster {cluster}"
        );
        Member::start(&directory, &mut etcd(&flags))
    });
    running
        .iter_mut()
        .for_each(|member| member.await_line(READY));

    let status = call(clients[1], "maintenance/status", &json!({}));
    let leaving = json!({"ID": status["header"]["member_id"]});
    call(clients[0], "cluster/member/remove", &leaving);
    let [_staying, removed] = running;
    drop(removed);
    put(clients[0], "alone");
}

#[test]
fn cluster_adds_a_member_removes_one_and_restarts() {
    let directory = TempDir::new().expect("a folder");
    let ports = free_ports(8);
    let (clients, peers) = ports.split_at(4);
    let command = |at: usize, count: usize, more: &str| {
        let cluster: Vec<_> = (0..count)
            .map(|n| format!("m{n}={}", url(peers[n])))
            .collect();
        let client = url(clients[at]);
        let peer = url(peers[at]);
        let cluster = cluster.join(",");
        etcd(&format!(
            "--name m{at} --listen-client-urls {client} --advertise-client-urls {client} --listen-peer-urls {peer} \
             --initial-advertise-peer-urls {peer} --initial-cluster {cluster} {more}"
        ))
    };
    let token = "--initial-cluster-token test";
    let start = |at, count, more: &str| Member::start(&directory, &mut command(at, count, more));
    let mut running = Vec::from([0, 1, 2].map(|at| start(at, 3, token)));
    running
        .iter_mut()
        .for_each(|member| member.await_line(READY));
    put(clients[0], "three");

    let added = call(
        clients[1],
        "cluster/member/add",
        &json!({"peerURLs": [url(peers[3])], "isLearner": true}),
    );
    let joining = "--initial-cluster-state existing";
    let rejected = command(3, 4, joining)
        .current_dir(&directory)
        .output()
        .expect("it runs");
    let stderr = String::from_utf8_lossy(&rejected.stderr);
    assert!(
        stderr.contains("needs the cluster's --initial-cluster-token"),
        "{stderr}"
    );
    assert!(!directory.path().join("m3.etcd").exists());
    running.push(start(3, 4, &format!("{joining} {token}")));
    running[3].await_line(READY);
    assert_has(clients[3], "three");
    assert_eq!(members(clients[3])[3]["isLearner"], true);
    let learner = json!({"ID": added["member"]["ID"]});
    call(clients[1], "cluster/member/promote", &learner);
    wait_for("its vote", || members(clients[3])[3]["isLearner"] != true);
    let four = members(clients[3]);
    assert_eq!(
        (&four[3]["name"], &four[3]["ID"]),
        (&json!("m3"), &added["member"]["ID"])
    );

    call(
        clients[1],
        "cluster/member/remove",
        &json!({"ID": four[0]["ID"]}),
    );
    let has_left = |port: &u16| members(*port).len() == 3;
    wait_for("the removal", || clients[1..].iter().all(has_left));
    put(clients[3], "four");
    running.clear();

    // With these flags, empty directories would be three other clusters.
    let mut running = [1, 2, 3].map(|at| start(at, at + 1, "--initial-cluster-token other"));
    running
        .iter_mut()
        .for_each(|member| member.await_line(READY));
    assert_has(clients[2], "four");
    assert_eq!(members(clients[1]), four[1..]);
}

#[test]
fn a_lease_outlives_the_loss_of_the_quorum() {
    let directory = TempDir::new().expect("a folder");
    let ports = free_ports(4);
    let (clients, peers) = ports.split_at(2);
    let start = |at: usize| {
        let client = url(clients[at]);
        let peer = url(peers[at]);
        let first = url(peers[0]);
        let second = url(peers[1]);
        let flags = format!(
            "--name m{at} --listen-client-urls {client} --advertise-client-urls {client} --listen-peer-urls {peer} \
             --initial-advertise-peer-urls {peer} --initial-cluster m0={first},m1={second} --election-timeout 250 \
             --heartbeat-interval 50"
        );
        Member::start(&directory, &mut etcd(&flags))
    };
    let _first = start(0);
    let second = start(1);
    let port = clients[0];
    let lease = json!({"ID": call(port, "lease/grant", &json!({"TTL": 10}))["ID"]});
    drop(second);

    wait_for("the outage", || {
        http_request(port, "GET /readyz", "").0 == 503
    });
    assert_eq!(
        http_request(port, "GET /readyz?exclude=linearizable_read", "").0,
        200
    );
    let renewal = http_request(port, "POST /v3/lease/keepalive", &lease.to_string());
    assert_eq!(renewal.0, 503, "{}", renewal.1);
    sleep(Duration::from_secs(10));

    let _second = start(1);
    put(port, "the quorum is back");
    // The leader expires nothing for two election timeouts.
    sleep(Duration::from_millis(1500));
    assert_eq!(call(port, "lease/keepalive", &lease)["result"]["TTL"], "10");
}

#[test]
fn errors_name_their_cause_and_write_nothing() {
    let directory = TempDir::new().expect("a folder");
    let ports = free_ports(2);
    let data = within(&directory, "data");
    let client = url(ports[0]);
    let peer = url(ports[1]);
    let error = |flags: &[&str]| {
        let own = [
            "etcd",
            "--data-dir",
            &data,
            "--listen-client-urls",
            &client,
            "--listen-peer-urls",
            &peer,
        ];
        let (code, stderr) = run(&[&own, flags].concat());
        assert_eq!(code, Some(2), "{stderr}");
        stderr
    };
    assert!(error(&["--nmae", "a"]).contains("--nmae. Did you mean --name?"));
    assert!(error(&["--wal-dir=log"]).contains("--wal-dir is not supported"));
    assert!(error(&["--heartbeat-interval=900"]).contains("half of --election-timeout"));
    assert!(!fs::exists(&data).expect("known"));
    fs::create_dir_all(format!("{data}/member/wal")).expect("made");
    assert!(error(&[]).contains("engine kv migrate"));
    assert_eq!(fs::read_dir(&data).expect("a folder").count(), 1);
}

#[test]
fn snapshot_from_the_maintenance_api_is_restored() {
    let directory = TempDir::new().expect("a folder");
    let ports = free_ports(2);
    let client = url(ports[0]);
    let peer = url(ports[1]);
    let flags = format!("--listen-client-urls {client} --listen-peer-urls {peer}");
    let member = Member::start(&directory, &mut etcd(&flags));
    put(ports[0], "saved");
    let id = members(ports[0])[0]["ID"].clone();
    let mut bytes = Vec::new();
    for line in http_request(ports[0], "POST /v3/maintenance/snapshot", "{}")
        .1
        .lines()
    {
        let chunk: Value = serde_json::from_str(line).expect("JSON");
        let blob = chunk["result"]["blob"].as_str().unwrap_or_default();
        bytes.extend(BASE64.decode(blob).expect("base64"));
    }
    drop(member);
    let (padded, hash) = bytes.split_at(bytes.len() - 32);
    assert_eq!(
        (padded.len() % 512, digest(&SHA256, padded).as_ref()),
        (0, hash)
    );

    let file = within(&directory, "snapshot.db");
    let data = within(&directory, "restored");
    let restore = |bytes: &[u8]| {
        fs::write(&file, bytes).expect("written");
        run(&["restore", &file, "--data", &data, "--peer-url", &peer])
    };
    let bbolt = [&[0; 16][..], &[0xed, 0xda, 0x0c, 0xed], &[0; 4076]].concat();
    for (bytes, words) in [
        (&[padded, &[7; 32]].concat()[..], "SHA-256"),
        (&bytes[..bytes.len() - 1], "after the end frame"),
        (&bbolt, "a bbolt file"),
    ] {
        let (code, stderr) = restore(bytes);
        assert!(code == Some(1) && stderr.contains(words), "{stderr}");
    }
    assert_eq!(restore(&bytes), (Some(0), String::new()));
    let _member = Member::start(
        &directory,
        &mut etcd(&format!("{flags} --data-dir restored")),
    );
    assert_has(ports[0], "saved");
    assert_eq!(members(ports[0])[0]["ID"], id);
}

#[test]
fn command_stops_on_lock_loss_and_data_format_excludes_older_versions() {
    let directory = TempDir::new().expect("a folder");
    let ports = free_ports(2);
    let client = url(ports[0]);
    let peer = url(ports[1]);
    let flags = format!(
        "--listen-client-urls {client} --advertise-client-urls {client} --listen-peer-urls {peer}"
    );
    let mut member = Member::start(&directory, &mut etcd(&flags));
    member.await_line(READY);
    let kv = |arguments: &[&str]| {
        let mut command = Command::new(ENGINE);
        command.current_dir(&directory).stdin(Stdio::null());
        command.args(["--endpoint", &client, "kv"]).args(arguments);
        command
    };
    succeed(&mut kv(&["grant", "30s"]));
    let ended = kv(&["lock", "job", "--ttl", "10", "--", "sh", "-c", "exit 7"]).status();
    assert_eq!(ended.expect("it runs").code(), Some(7));

    // The child of the command keeps the pipe open as long as it lives.
    let script = "sleep 600 & touch begun; wait";
    let mut holder = kv(&["lock", "job", "--", "sh", "-c", script]);
    let holder = holder.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    wait_for("the command", || directory.path().join("begun").exists());
    let second = kv(&["lock", "job", "--wait", "50ms", "--", "true"]).output();
    assert_eq!(second.expect("it runs").status.code(), Some(1));
    succeed(&mut kv(&["delete", "job/", "--prefix"]));
    let output = holder.and_then(Child::wait_with_output).expect("it ends");
    assert!(String::from_utf8_lossy(&output.stderr).contains("lost the lock"));

    member.stop();
    let identity = fs::read_to_string(directory.path().join("default.etcd/identity"));
    let identity = identity.expect("it is there");
    assert!(identity.contains("format = 3") || identity.contains("format = 4"));
    Member::start(&directory, &mut etcd(&flags)).await_line(READY);
}
