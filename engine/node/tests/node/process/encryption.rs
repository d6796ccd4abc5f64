//! Members that know each other by a cluster key or by certificates, which change while clients write.

use crate::process::{
    engine::{ANY_PORTS, ENGINE, Engine, run, succeed, wait_for, within},
    load::Load,
};
use holdfast_fixtures::{free_ports, skip};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};
use std::{fs, process::Command};

const HANDSHAKES_FAILED: &str = "holdfast_peer_handshakes_failed_total";

/// The addresses of four nodes, and a directory for their files.
struct Site {
    directory: tempfile::TempDir,
    ports: Vec<u16>,
}

impl Site {
    fn new() -> Site {
        Site {
            directory: tempfile::tempdir().expect("a folder"),
            ports: free_ports(8),
        }
    }

    fn peer(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.ports[node - 1])
    }

    fn clients(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.ports[node + 3])
    }

    fn endpoints(&self, scheme: &str, nodes: &[usize]) -> Vec<String> {
        let endpoint = |node: &usize| format!("--endpoint={scheme}{}", self.clients(*node));
        nodes.iter().map(endpoint).collect()
    }

    fn start(&self, node: usize, members: &[usize], settings: &[String]) -> Engine {
        let mut command = Command::new(ENGINE);
        command.args([
            "serve",
            "--id",
            &node.to_string(),
            "--data",
            &within(&self.directory, &node.to_string()),
        ]);
        command.args([
            "--listen",
            &self.clients(node),
            "--peer-listen",
            &self.peer(node),
        ]);
        command.args(
            members
                .iter()
                .map(|member| format!("--peer={member}={}", self.peer(*member))),
        );
        command.args(settings.iter().map(|setting| format!("--set={setting}")));
        Engine::spawn(command)
    }

    /// Replaces a file in one step.
    fn write(&self, name: &str, text: &str) -> String {
        let draft = within(&self.directory, "draft");
        let file = within(&self.directory, name);
        fs::write(&draft, text)
            .and_then(|()| fs::rename(draft, &file))
            .expect("written");
        file
    }

    fn ready(&self, connection: &[String]) {
        succeed(
            Command::new(ENGINE)
                .args(["status", "--ready", "--timeout=60s"])
                .args(connection),
        );
    }
}

#[test]
fn running_cluster_enables_peer_tls_and_rejects_untrusted_peers() {
    let site = Site::new();
    let all = [1, 2, 3];
    let mut nodes = Vec::from(all.map(|node| site.start(node, &all, &[])));
    let load = Load::start(site.endpoints("", &all));
    let key = within(&site.directory, "cluster.key");
    succeed(Command::new(ENGINE).args(["cluster", "key", &key]));
    for required in [false, true] {
        let settings = [
            format!("peer_tls.cluster_key={key}"),
            format!("peer_tls.required={required}"),
        ];
        for node in all {
            nodes.remove(0).stop();
            nodes.push(site.start(node, &all, &settings));
            site.ready(&site.endpoints("", &[node]));
            load.goes_on();
        }
    }
    load.end();

    nodes.pop().expect("the third").stop();
    let other = site.write("other.key", "a-key-of-another-cluster-0123456789");
    let rejected_with = |settings: &[String]| {
        let before = nodes[0].metric(HANDSHAKES_FAILED);
        let outsider = site.start(3, &all, settings);
        wait_for("a refusal", || nodes[0].metric(HANDSHAKES_FAILED) > before);
        assert_eq!(outsider.alarms(), ["no-leader"]);
        outsider
    };
    drop(rejected_with(&[]));
    let outsider = rejected_with(&[format!("peer_tls.cluster_key={other}")]);
    wait_for("a failed handshake", || {
        outsider.metric(HANDSHAKES_FAILED) > 0.0
    });
    outsider.signal("-TERM");
    // The caller checks the other key first, and either end may be the caller.
    let (_, log) = outsider.wait();
    assert!(
        log.contains("key is not trusted") || log.contains("rejected this node's key"),
        "{log}"
    );
    wait_for("an alarm", || {
        nodes.iter().any(|node| node.alarms() == ["member-down"])
    });
    nodes.iter().for_each(|node| node.signal("-TERM"));
    let log: String = nodes.into_iter().map(|node| node.wait().1).collect();
    assert!(
        log.contains("does not use TLS") && log.contains("new leader"),
        "{log}"
    );
}

fn of_authority(name: &str) -> CertificateParams {
    let mut own = CertificateParams::default();
    own.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    own.distinguished_name.push(rcgen::DnType::CommonName, name);
    own
}

fn authority(name: &str) -> CertifiedIssuer<'static, KeyPair> {
    CertifiedIssuer::self_signed(of_authority(name), KeyPair::generate().expect("a key"))
        .expect("signed")
}

/// A certificate that ends in a year, and its key, in one text.
fn signed(by: &CertifiedIssuer<'_, KeyPair>, name: &str, year: i32) -> String {
    let mut own = CertificateParams::new([name.to_owned(), "127.0.0.1".to_owned()]).expect("names");
    own.not_after = date_time_ymd(year, 1, 1);
    let key = KeyPair::generate().expect("a key");
    own.signed_by(&key, by).expect("signed").pem() + &key.serialize_pem()
}

#[test]
fn certificates_and_a_member_are_changed_under_load() {
    let site = Site::new();
    let old = authority("old");
    let new = authority("new");
    let ca = site.write("ca.pem", &old.pem());
    let both = site.write("both.pem", &(old.pem() + &new.pem()));
    let start = |node: usize, members: &[usize], pem: String| {
        let own = site.write(&format!("{node}.pem"), &pem);
        let files = ["tls.cert", "tls.key", "peer_tls.cert", "peer_tls.key"]
            .map(|key| format!("{key}={own}"));
        let trust = [
            format!("peer_tls.ca={ca}"),
            "peer_tls.name=members.test".to_owned(),
        ];
        site.start(node, members, &[&files[..], &trust].concat())
    };
    let connection = |nodes: &[usize], ca: &str| {
        [
            site.endpoints("https://", nodes),
            vec![format!("--ca-file={ca}")],
        ]
        .concat()
    };
    let all = [1, 2, 3];
    let mut nodes =
        Vec::from(all.map(|node| start(node, &all, signed(&old, "members.test", 2049))));
    let load = Load::start(connection(&[1, 2, 3, 4], &both));

    site.write("ca.pem", &(old.pem() + &new.pem()));
    for node in all {
        site.write(&format!("{node}.pem"), &signed(&new, "members.test", 2060));
    }
    let only_new = site.write("new.pem", &new.pem());
    site.ready(&connection(&all, &only_new));
    site.write("ca.pem", &new.pem());
    nodes.iter().for_each(|node| node.signal("-HUP"));
    load.goes_on();

    nodes.pop().expect("the third").kill();
    let impostor = start(4, &[1, 2, 4], signed(&new, "web.test", 2060));
    let replace = || {
        let mut command = Command::new(ENGINE);
        command
            .args([
                "cluster",
                "replace",
                "3",
                "4",
                &site.peer(4),
                "--timeout=5s",
            ])
            .args(connection(&[1, 2], &both));
        command.output().expect("it runs").status.success()
    };
    wait_for("the request to be taken", replace);
    let (code, _) = run(&[
        "status",
        "--ready",
        "--timeout=2s",
        &connection(&[4], &both)[0],
        "--ca-file",
        &both,
    ]);
    assert_ne!(code, Some(0));
    impostor.stop();
    let _fourth = start(4, &[1, 2, 4], signed(&new, "members.test", 2060));
    site.ready(&connection(&[4], &only_new));
    load.end();
    let first = nodes.remove(0);
    first.signal("-TERM");
    let (_, log) = first.wait();
    assert!(
        log.contains("2060-01-01") && log.contains("certificate is not acceptable"),
        "{log}"
    );
}

#[test]
fn default_openssl_self_signed_certificate_works_for_clients_and_peers() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let site = Site::new();
    let cert = within(&site.directory, "cert.pem");
    let key = within(&site.directory, "key.pem");
    let plain = [
        "req",
        "-x509",
        "-newkey",
        "rsa:2048",
        "-nodes",
        "-days",
        "2",
        "-subj",
        "/CN=localhost",
    ];
    let Ok(generated) = Command::new("openssl")
        .args(plain)
        .args(["-keyout", &key, "-out", &cert])
        .output()
    else {
        return skip("a certificate of openssl: there is no openssl");
    };
    assert!(generated.status.success(), "{generated:?}");
    let settings = [
        ("tls.cert", &cert),
        ("tls.key", &key),
        ("peer_tls.cert", &cert),
        ("peer_tls.key", &key),
        ("peer_tls.ca", &cert),
    ];
    let settings = settings.map(|(name, file)| format!("{name}={file}"));
    let nodes = [1, 2].map(|node| site.start(node, &[1, 2], &settings));
    let trusted = site.write("trusted.pem", &fs::read_to_string(&cert).expect("there"));
    let connection = [
        site.endpoints("https://", &[1]),
        vec![format!("--ca-file={trusted}")],
    ]
    .concat();
    site.ready(&connection);
    let status = || succeed(Command::new(ENGINE).arg("status").args(&connection));
    assert!(
        status().contains("the certificate for peers expires at"),
        "{}",
        status()
    );
    let forgotten = nodes[0].kv(&["get", "a"]);
    assert!(
        String::from_utf8_lossy(&forgotten.stderr).contains("use an https://"),
        "{forgotten:?}"
    );
    // Neither an expired certificate nor half a renewal changes anything.
    let expired = signed(&authority("old"), "localhost", 2001);
    site.write("cert.pem", &expired);
    site.write("key.pem", &expired);
    wait_for("an alarm", || status().contains("it expired at 2001"));
    let (code, words) = run(&["serve", "--check", "--tls-cert", &cert, "--tls-key", &key]);
    assert!(code == Some(2) && words.contains("expired"), "{words}");
    site.write("cert.pem", &signed(&authority("new"), "localhost", 2060));
    wait_for("an alarm", || {
        status().contains("does not match the certificate")
    });
}

#[test]
fn a_weak_cluster_key_is_rejected() {
    let site = Site::new();
    let data = within(&site.directory, "data");
    let key = site.write("key", "# ours\nsecret\n");
    let (code, words) = run(&[
        &["serve", "--data", &data, "--cluster-key", &key],
        &ANY_PORTS[..],
    ]
    .concat());
    assert!(
        code == Some(1) && words.contains("line 2 is not a valid key") && !words.contains("secret"),
        "{words}"
    );
}

#[test]
fn expired_ca_in_the_chain_or_roots_raises_an_alarm() {
    let site = Site::new();
    let root = authority("root");
    let mut ended = of_authority("ended");
    ended.not_after = date_time_ymd(2001, 1, 1);
    let ended = ended
        .signed_by(&KeyPair::generate().expect("a key"), &root)
        .expect("signed")
        .pem();
    let own = signed(&root, "members.test", 2060);
    let chain = site.write("own.pem", &own);
    let ca = site.write("ca.pem", &root.pem());
    let settings = [
        format!("peer_tls.cert={chain}"),
        format!("peer_tls.key={chain}"),
        format!("peer_tls.ca={ca}"),
    ];
    let node = site.start(1, &[1], &settings);
    for (name, text) in [("own.pem", own), ("ca.pem", root.pem())] {
        wait_for("no alarm", || node.alarms().is_empty());
        let file = site.write(name, &format!("{text}{ended}"));
        wait_for("an alarm", || {
            node.out(&["status"])
                .contains(&format!("{file} expired at 2001"))
        });
        site.write(name, &text);
    }
}

#[test]
fn ca_certificate_used_as_a_leaf_is_rejected_with_advice() {
    let site = Site::new();
    let root = authority("root");
    let key = KeyPair::generate().expect("a key");
    let own = of_authority("node").signed_by(&key, &root).expect("signed");
    let own = site.write("own.pem", &(own.pem() + &key.serialize_pem()));
    let ca = site.write("ca.pem", &root.pem());
    let _node = site.start(
        1,
        &[1],
        &[format!("tls.cert={own}"), format!("tls.key={own}")],
    );
    let endpoint = &site.endpoints("https://", &[1])[0];
    let (_, words) = run(&["status", endpoint, "--ca-file", &ca]);
    assert!(words.contains("basicConstraints=CA:FALSE"), "{words}");
    let files = [("cert", &own), ("key", &own), ("ca", &ca)]
        .map(|(name, file)| format!("--set=peer_tls.{name}={file}"));
    let (_, words) = run(&["serve", "--check", &files[0], &files[1], &files[2]]);
    assert!(words.contains("basicConstraints=CA:FALSE"), "{words}");
}
