//! The etcd API of running members.

use super::{
    engine::{run, wait_for, within},
    etcd_flags::{Member, READY, call, etcd, http_request, url},
};
use holdfast_fixtures::free_ports;
use serde_json::{Value, json};
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    time::Duration,
};
use tempfile::TempDir;

/// Starts a cluster. Also returns its client ports.
fn cluster(directory: &TempDir, size: usize) -> (Vec<Member>, Vec<u16>) {
    let ports = free_ports(2 * size);
    let (clients, peers) = ports.split_at(size);
    let all = Vec::from_iter((0..size).map(|index| format!("m{index}={}", url(peers[index]))));
    let mut members = Vec::from_iter((0..size).map(|index| {
        let client = url(clients[index]);
let peer = url(peers[index]);
let all = all.join(",");
        let flags = format!(
            "--name m{index} --listen-client-urls {client} --listen-peer-urls {peer} --initial-cluster {all} --bcrypt-cost 4"
        );
        Member::start(directory, &mut etcd(&flags))
    }));
    for member in &mut members {
        member.await_line(READY);
    }
    (members, clients.to_vec())
}

fn send(port: u16, bytes: &[u8]) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    let timeout = Duration::from_secs(30);
    stream.set_read_timeout(Some(timeout)).unwrap();
    stream.write_all(bytes).unwrap();
    BufReader::new(stream)
}

/// Calls the gateway, and returns the lines of the response.
pub(super) fn post(
    port: u16,
    path: &str,
    token: &str,
    body: &Value,
) -> impl Iterator<Item = String> + use<> {
    let length = body.to_string().len();
    let request = format!(
        "POST /v3/{path} HTTP/1.0\r\nAuthorization: {token}\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    send(port, request.as_bytes()).lines().map(Result::unwrap)
}

#[test]
fn a_call_with_a_list_of_endpoints_as_its_authority_gets_a_response() {
    let directory = TempDir::new().unwrap();
    let (_members, ports) = cluster(&directory, 1);
    let mut block = vec![0x83, 0x86];
    for (name_index, value) in [
        (1, "#initially=[127.0.0.1:1;127.0.0.1:2]"),
        (4, "/etcdserverpb.Maintenance/Status"),
        (31, "application/grpc"),
    ] {
        block.extend([0x40 | name_index, value.len() as u8]);
        block.extend(value.bytes());
    }
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    for (kind, flags, stream, payload) in
        [(4, 0, 0, vec![]), (1, 4, 1, block), (0, 1, 1, vec![0; 5])]
    {
        bytes.extend([0, 0, payload.len() as u8, kind, flags, 0, 0, 0, stream]);
        bytes.extend(payload);
    }

    let mut responses = send(ports[0], &bytes);
    let mut header = [0xff; 9];
    // Read up to the first DATA, RST_STREAM or GOAWAY frame.
    while ![0, 3, 7].contains(&header[3]) {
        responses.read_exact(&mut header).unwrap();
        let mut payload = vec![0; u16::from_be_bytes([header[1], header[2]]).into()];
        responses.read_exact(&mut payload).unwrap();
    }
    assert_eq!(header[3], 0);
}

#[test]
fn a_removed_member_serves_no_reads_and_ends_its_watches() {
    let directory = TempDir::new().unwrap();
    let (_members, ports) = cluster(&directory, 2);
    let status = call(ports[1], "maintenance/status", &json!({}));
    assert_eq!(status["dbSize"], "1");
    let urls = json!({"peerURLs": ["http://127.0.0.1:1", "http://127.0.0.1:2"]});
    let (code, body) = http_request(ports[0], "POST /v3/cluster/member/add", &urls.to_string());
    assert!(code == 400 && body.contains("only one peer URL"), "{body}");

    let create = json!({"create_request": {"key": "YQ=="}});
    let mut watch = post(ports[1], "watch", "", &create);
    assert!(watch.any(|line| line.contains("created")));
    let removed = json!({"ID": status["header"]["member_id"]});
    call(ports[0], "cluster/member/remove", &removed);

    assert!(watch.any(|line| line.contains("server stopped")));
    let range = json!({"key": "YQ==", "serializable": true}).to_string();
    assert_eq!(http_request(ports[1], "POST /v3/kv/range", &range).0, 503);
    assert_eq!(
        http_request(ports[1], "POST /v3/watch", &create.to_string()).0,
        503
    );
    wait_for("the remaining member", || {
        http_request(ports[0], "POST /v3/kv/range", &range).0 == 200
    });
}

#[test]
fn leases_are_listed_by_expiry_and_renewed_only_by_writers_of_their_keys() {
    let directory = TempDir::new().unwrap();
    let (_members, ports) = cluster(&directory, 1);
    let port = ports[0];
    for (id, ttl) in [(1, 900), (2, 300), (3, 600)] {
        call(port, "lease/grant", &json!({"ID": id, "TTL": ttl}));
    }
    let listed = call(port, "lease/leases", &json!({}));
    assert_eq!(
        listed["leases"],
        json!([{"ID": "2"}, {"ID": "3"}, {"ID": "1"}])
    );

    let user = json!({"name": "user", "password": "secret"});
    #[rustfmt::skip]
    let setup = [
        ("kv/put", json!({"key": "YQ==", "lease": 1})),
        ("kv/put", json!({"key": "Yg==", "lease": 2})),
        ("auth/user/add", json!({"name": "root", "password": "secret"})),
        ("auth/user/grant", json!({"user": "root", "role": "root"})),
        ("auth/user/add", user.clone()),
        ("auth/role/add", json!({"name": "writer"})),
        ("auth/role/grant", json!({"name": "writer", "perm": {"permType": "WRITE", "key": "YQ=="}})),
        ("auth/user/grant", json!({"user": "user", "role": "writer"})),
        ("auth/enable", json!({})),
    ];
    for (path, request) in setup {
        call(port, path, &request);
    }
    let login = call(port, "auth/authenticate", &user);
    let token = login["token"].as_str().unwrap();
    for (id, expected) in [
        (1, r#""TTL":"900""#),
        (2, "permission denied"),
        (3, r#""TTL":"600""#),
    ] {
        let response = String::from_iter(post(port, "lease/keepalive", token, &json!({"ID": id})));
        assert!(response.contains(expected), "{response}");
    }
}

#[test]
fn auto_tls_certificates_are_generated_and_survive_restart() {
    let directory = TempDir::new().unwrap();
    let ports = free_ports(4);
    let urls = Vec::from_iter(ports.iter().map(|port| format!("https://127.0.0.1:{port}")));
    let start = |index: usize| {
        let flags = format!(
            "--name m{index} --auto-tls --peer-auto-tls --listen-client-urls {} --listen-peer-urls {} \
             --initial-cluster m0={},m1={}",
            urls[index],
            urls[index + 2],
            urls[2],
            urls[3]
        );
        Member::start(&directory, &mut etcd(&flags))
    };
    let [mut first, _second] = [0, 1].map(start);
    first.await_line(READY);
    let cert = within(&directory, "m0.etcd/fixtures/client/cert.pem");
    let generated = std::fs::read(&cert).unwrap();

    drop(first);
    let mut restarted = start(0);
    restarted.await_line(READY);
    assert_eq!(std::fs::read(&cert).unwrap(), generated);
    let (code, output) = run(&[
        "kv",
        "put",
        "a",
        "b",
        "--endpoint",
        &urls[0],
        "--ca-file",
        &cert,
    ]);
    assert_eq!(code, Some(0), "{output}");
}
