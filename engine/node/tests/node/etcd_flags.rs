//! The translation of etcd's flags into a node's configuration.

use holdfast_kv::member_id;
use holdfast_kv_cli::{
    flags::{
        FlagError, Flags, Invocation, duration, file, help,
        table::{Class, FLAGS},
    },
    records::text_of,
};
use holdfast_node::{
    config::{EngineConfig, Setting},
    etcd_flags::{EtcdSettings, members},
    joining::Remembered,
};
use std::{assert_matches, collections::BTreeSet, path::Path, time::Duration};

/// Reads a line as a shell would: words with `=` before the first flag are variables.
fn flags(line: &str) -> Result<(Flags, Vec<Setting>), FlagError> {
    let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let count = words
        .iter()
        .take_while(|w| w.starts_with(['E', 'H']))
        .count();
    let variables = words[..count]
        .iter()
        .filter_map(|word| word.split_once('='));
    let variables: Vec<(String, String)> = variables.map(|(n, v)| (n.into(), v.into())).collect();
    let own = variables
        .iter()
        .filter_map(|(n, v)| Setting::of_variable(n, v));
    match Invocation::read(&words[count..], &variables)? {
        Invocation::Run(flags) => Ok((
            flags.effective(|_| unreachable!("no file is named"))?,
            own.collect(),
        )),
        other => panic!("{line}: {other:?}"),
    }
}

fn in_file(text: &str) -> Result<Flags, FlagError> {
    file::parse(text, "a.yml")?.effective(|_| unreachable!("a file names no other"))
}

fn settings(line: &str) -> Result<EtcdSettings, FlagError> {
    let (flags, own) = flags(line)?;
    let mut settings = EtcdSettings::of(&flags, &own)?;
    members::configure_first_start(&flags, &mut settings.config)?;
    settings.config.validate().map_err(FlagError::Setting)?;
    Ok(settings)
}

#[track_caller]
fn config(line: &str) -> EngineConfig {
    settings(line).expect("it is taken").config
}

#[test]
fn defaults_match_etcd() {
    let config = config("");
    assert_eq!(config.node.data, Path::new("default.etcd"));
    assert_eq!(config.node.listen.to_string(), "127.0.0.1:2379");
    assert_eq!(config.node.peer_listen.to_string(), "127.0.0.1:2380");
    assert_eq!(config.node.id, member_id("localhost:2380"));
    assert_eq!(config.etcd.client_urls, ["http://localhost:2379"]);
    assert_eq!(config.cluster.name, "etcd-cluster");
    let kv = config.kv;
    assert_eq!((kv.history_versions, kv.history_bytes), (0, 2 << 30));
    assert!(config.etcd.publish && !config.node.insecure && !config.crawl.enabled);
}

#[test]
fn go_flag_syntax_and_environment_variables_are_equivalent() {
    let expected = config("--name=a --pre-vote=false --snapshot-count=7");
    assert_eq!(expected.node.data, Path::new("a.etcd"));
    assert!(!expected.raft.pre_vote && expected.raft.snapshot_entries == 7);
    for line in [
        "-name a -pre-vote=F --snapshot-count 7",
        "--name b -name=a --pre-vote --pre-vote=0 -snapshot-count +7 --",
        "ETCD_NAME=a ETCD_PRE_VOTE=False ETCD_SNAPSHOT_COUNT=7 ETCD_DATA_DIR=",
        "HOLDFAST_RAFT__PRE_VOTE=false HOLDFAST_RAFT__SNAPSHOT_ENTRIES=9 --name a --snapshot-count 7",
        "ETCD_SERVICE_HOST=a ETCD_PORT=tcp://a:1 ETCD_PORT_2379_TCP=a ETCD_VERSION=3.5 ETCD_UNSUPPORTED_ARCH=arm64 \
         ETCD_HOME=/ ETCD_CONF_FILE=a --name a --pre-vote=false --snapshot-count 7 --max-wals 3 --client-cert-auth=false \
         --proxy off --experimental-corrupt-check-time 0s --wal-dir=",
    ] {
        assert_eq!(config(line), expected, "{line}");
    }
}

#[test]
fn etcd_3_6_flags_and_feature_gates_map_to_their_3_5_equivalents() {
    assert_eq!(
        config("--watch-progress-notify-interval=7s --feature-gates=InitialCorruptCheck=true"),
        config("--experimental-watch-progress-notify-interval=7s"),
    );
    let retained = config("ETCD_SNAPSHOT_CATCHUP_ENTRIES=9").raft.keep_entries;
    assert_eq!(retained, 9);
    for (gates, message) in [
        ("CompactHashCheck=true", "is not supported"),
        ("Other=true", "unknown feature gate `Other`"),
        ("LeaseCheckpoint=maybe", "feature gate LeaseCheckpoint"),
    ] {
        let error = flags(&format!("--feature-gates={gates}")).unwrap_err();
        assert!(error.to_string().contains(message), "{error}");
    }
}

#[test]
fn durations_use_go_syntax() {
    for (text, millis) in [
        ("0", 0),
        ("1h30m", 5_400_000),
        ("1.5s", 1500),
        (".5s3000us", 503),
    ] {
        assert_eq!(duration(text), Some(Duration::from_millis(millis)));
    }
    for text in ["", "5", "s", "1d", "-1s", "1s2", "1 s", "9999999999h"] {
        assert_eq!(duration(text), None, "{text}");
    }
}

#[test]
fn limit_and_compaction_flags_map_to_the_node_config() {
    let parsed = config(
        "--quota-backend-bytes 8000 --max-txn-ops 9 --max-request-bytes 33554432 --heartbeat-interval 50 --election-timeout 500 \
         --auth-token-ttl 4 --bcrypt-cost 9 --experimental-watch-progress-notify-interval 5s --auto-compaction-retention 2",
    );
    let kv = parsed.kv;
    let etcd = parsed.etcd;
    let raft = parsed.raft;
    assert_eq!((kv.quota_bytes, kv.history_bytes), (8000, 8000));
    assert_eq!((etcd.max_txn_ops, etcd.request_bytes), (9, 7 << 20));
    assert_eq!(etcd.password_rounds, 50_000);
    let times = [
        raft.heartbeat_interval,
        raft.election_timeout,
        etcd.token_ttl,
        etcd.progress_interval,
        kv.history_age,
    ];
    assert_eq!(
        times.map(|time| time.as_millis()),
        [50, 500, 4000, 5000, 7_200_000]
    );
    let kv = config("--auto-compaction-mode revision --auto-compaction-retention 700").kv;
    assert_eq!((kv.history_versions, kv.history_age), (800, Duration::ZERO));
    assert_eq!(config("--quota-backend-bytes -1").kv.quota_bytes, 0);
}

#[test]
fn non_loopback_address_without_tls_is_accepted_with_a_warning() {
    let open =
        settings("--listen-client-urls http://localhost:1,http://127.0.0.1:1,http://0.0.0.0:2/");
    let EtcdSettings {
        mut config,
        warnings,
    } = open.expect("it is taken");
    assert_eq!(
        config.etcd.listen,
        ["0.0.0.0:2".parse().expect("an address")]
    );
    assert_matches!(&warnings[..], [warning] if warning.contains("0.0.0.0:2, which has no TLS"));
    config.node.insecure = false;
    let message = config.validate().expect_err("it is open").message;
    assert!(message.starts_with("etcd.listen is 0.0.0.0:2"), "{message}");
    let secure = settings(
        "--listen-client-urls https://[::]:1 --cert-file c --key-file k --listen-peer-urls https://0.0.0.0:2 --peer-cert-file pc \
         --peer-key-file pk --peer-trusted-ca-file ca --peer-client-cert-auth --peer-cert-allowed-hostname member",
    );
    let EtcdSettings { config, warnings } = secure.expect("it is taken");
    assert!(warnings.is_empty() && config.tls.is_on() && !config.node.insecure_peers);
    assert_eq!(config.peer_tls.ca.as_deref(), Some(Path::new("ca")));
    assert_eq!(config.peer_tls.name.as_deref(), Some("member"));
}

#[test]
fn hardening_flags_map_to_the_node_config() {
    let suites = "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305,TLS_RSA_WITH_AES_128_GCM_SHA256";
    let EngineConfig { tls, scrub, .. } = config(&format!(
        "--listen-client-urls https://localhost:1 --cert-file c --key-file k --trusted-ca-file ca --auto-tls=false \
         --listen-peer-urls https://localhost:2 --peer-cert-file c --peer-key-file k --peer-trusted-ca-file ca \
         --client-crl-file clients --peer-crl-file peers --client-cert-allowed-hostname a,b --peer-cert-allowed-cn c,d \
         --tls-min-version TLS1.2 --tls-max-version TLS1.3 --cipher-suites {suites} --corrupt-check-time 4h"
    ));
    assert_eq!(tls.client_crl, Some("clients".into()));
    assert_eq!(tls.peer_crl, Some("peers".into()));
    assert_eq!(tls.client_names, ["a", "b"]);
    assert_eq!(tls.peer_common_names, ["c", "d"]);
    assert_eq!(tls.min_version.as_deref(), Some("TLS1.2"));
    assert_eq!(tls.max_version.as_deref(), Some("TLS1.3"));
    assert_eq!(tls.cipher_suites.join(","), suites);
    assert_eq!(scrub.interval, Duration::from_secs(4 * 3600));
    assert_eq!(scrub.compare_bytes, u64::MAX);
}

#[test]
fn member_ids_derive_from_urls_and_persist_across_restarts() {
    let line = "--name b --initial-cluster a=http://a:1,b=http://b:2 --initial-cluster-token t";
    let first = config(line);
    assert_eq!(first.node.id, member_id("b:2"));
    assert_eq!(first.cluster.peers[&member_id("a:1")], "a:1");
    let moved = config(&format!("HOLDFAST_CLUSTER__PEERS__7=a:1 {line}"));
    assert_eq!(moved.cluster.peers[&7], "a:1");
    assert_eq!(moved.cluster.peers.len(), 2);
    let (later, _) =
        flags("--initial-cluster x=http://x:1 --initial-cluster-token u").expect("read");
    let mut again = EtcdSettings::of(&later, &[]).expect("taken").config;
    let node = first.node.id;
    let cluster = first.cluster.clone();
    members::configure_restart(&later, &mut again, Remembered { node, cluster }).expect("resumed");
    assert_eq!((again.node.id, again.cluster), (node, first.cluster));
}

#[test]
fn an_error_names_its_cause() {
    #[rustfmt::skip]
    let cases = [
        ("--data-dri x", "not defined: --data-dri. Did you mean --data-dir?"),
        ("--experimental-watch-progress-interval 1s", "--experimental-watch-progress-notify-interval?"),
        ("--name", "needs an argument: --name"),
        ("--pre-vote false", "--flag=false"),
        ("grpc-proxy start", "`etcd grpc-proxy` is not supported"),
        ("--max-wals many", "--max-wals is `many`: expected an integer"),
        ("--election-timeout 0", "greater than zero"),
        ("ETCD_NAME=a --name a", "conflicting environment variable ETCD_NAME"),
        ("ETCD_CLIENT_CERT_AUHT=true", "did you mean ETCD_CLIENT_CERT_AUTH?"),
        ("ETCD_CLIENT_CERT_AUTH=1", "requires --trusted-ca-file"),
        ("--wal-dir log --proxy on", "the members\n--wal-dir is not supported"),
        ("--listen-peer-urls https://localhost:1 --peer-auto-tls --peer-client-cert-auth", "authenticates no member"),
        ("--client-crl-file crl", "--client-crl-file is `crl`: this requires --trusted-ca-file"),
        ("--peer-cert-allowed-cn a", "--peer-cert-allowed-cn is `a`: this requires https"),
        ("HOLDFAST_TLS__CLIENT_USERS=true", "requires tls.client_ca"),
        ("HOLDFAST_TLS__PEER_CRL=crl", "require peer_tls.cert"),
        ("HOLDFAST_PEER_TLS__CLUSTER_KEY=k --tls-max-version TLS1.2", "members always use TLS1.3"),
        ("--tls-min-version TLS1.1", "unknown TLS version `TLS1.1`"),
        ("--tls-min-version TLS1.3 --tls-max-version TLS1.2", "greater than the maximum"),
        ("--tls-min-version TLS1.3 --cipher-suites TLS_AES_128_GCM_SHA256", "cannot be configured"),
        ("--cipher-suites TLS_AES_128_GCM_SHA256,AES", "unknown cipher suite `AES`"),
        ("--cipher-suites TLS_RSA_WITH_AES_128_CBC_SHA", "none of the cipher suites"),
        ("--trusted-ca-file ca", "requires https"),
        ("--auth-token simple,ttl=1m", "expected `simple`, or `jwt`"),
        ("--auth-token jwt,priv-key=k,sign-method=ES256", "the sign method `ES256` is not supported"),
        ("--auth-token jwt,priv-key=k,sign-method=RS256,kid=1", "the option `kid` is not supported"),
        ("--auth-token jwt,priv-key=k,priv-key=l", "`priv-key` needs exactly one value"),
        ("--auth-token jwt,priv-key=k,sign-method=RS256,ttl=10", "`ttl` must be a duration"),
        ("--auth-token jwt,pub-key=k,sign-method=RS256", "`priv-key` is required"),
        ("--auth-token jwt,priv-key=k", "`sign-method` is required"),
        ("HOLDFAST_ETCD_JWT__TTL=1h", "requires etcd_jwt.private_key"),
        ("--peer-client-cert-auth", "requires https"),
        ("--listen-client-urls https://localhost:1", "https requires --cert-file"),
        ("--listen-client-urls https://localhost:1,http://localhost:2", "cannot be mixed"),
        ("--listen-client-urls http://db:1", "expected IP"),
        ("--listen-client-urls localhost:1", "must begin with http://"),
        ("--advertise-client-urls http://db", "a host and a port"),
        ("--initial-cluster a=http://a:1", "couldn't find local name \"default\""),
        ("--initial-cluster default=https://a:1", "requires https in --listen-peer-urls"),
        ("--initial-cluster default=http://a:1,b=http://a:1", "http://a:1 twice"),
        ("--initial-cluster default=http://a:1 --initial-advertise-peer-urls http://a:2", "it lists default at a:1"),
        ("--initial-cluster-state existing", "must list the other members"),
        ("--auto-compaction-mode revision --auto-compaction-retention 1h", "a number of revisions"),
    ];
    for (line, words) in cases {
        let error = settings(line).expect_err(line);
        assert!(error.to_string().contains(words), "{line}: {error}");
    }
}

#[test]
fn yaml_config_file_is_equivalent_to_flags() {
    let text = "\u{feff}# a member\r\nname: 'a'\r\ndata-dir:\r\npre-vote: no\r\nproxy: off\r\nlog-outputs: [stderr]\r\n\
                listen-peer-urls: &peer https://127.0.0.1:2\r\ninitial-advertise-peer-urls: *peer\r\n\
                experimental-watch-progress-notify-interval: 5000000000\r\nclient-transport-security:\r\n\
                peer-transport-security:\r\n  cert-file: c\r\n  key-file: k\r\n  trusted-ca-file: ca\r\n";
    let read = in_file(&text_of(text.into()).expect("it is UTF-8"));
    let read = read.expect("it is read");
    let mut of_file = EtcdSettings::of(&read, &[]).expect("it is taken").config;
    members::configure_first_start(&read, &mut of_file).expect("one member");
    let line = "--name a --pre-vote=false --listen-peer-urls https://127.0.0.1:2 --initial-advertise-peer-urls https://127.0.0.1:2 \
                --experimental-watch-progress-notify-interval 5s --peer-cert-file c --peer-key-file k --peer-trusted-ca-file ca";
    assert_eq!(of_file, config(line));
    #[rustfmt::skip]
    let faults = [
        ("name: a\ndata_dir: b", "a.yml:2: unknown key `data_dir`. Did you mean data-dir?"),
        ("name: a\nname: b", "a.yml:2: duplicate key `name`"),
        ("name: a\n---\ncors: b", "a.yml:3: unexpected second YAML document"),
        ("ETCD_NAME=a", "a.yml:1: expected a YAML mapping"),
        ("name: [a", "invalid YAML"),
        ("client-transport-security:\n  client-key-file: k", "a.yml:2: client-key-file is not supported"),
    ];
    for (text, words) in faults {
        let error = in_file(text);
        let error = error.expect_err(text);
        assert!(error.to_string().contains(words), "{text}: {error}");
    }
}

#[test]
fn every_flag_is_listed_once_and_in_its_class_in_the_manual() {
    let names: BTreeSet<&str> = FLAGS.iter().map(|flag| flag.name).collect();
    assert_eq!(names.len(), FLAGS.len());
    let manual = include_str!("../../../kv/cli/README.md");
    let help = help();
    for flag in FLAGS {
        let heading = match flag.class {
            Class::Taken(_) => "Supported",
            Class::Idle(_) => "Accepted",
            Class::Rejected { .. } => "Rejected",
        };
        let section = manual
            .split("\n#")
            .find(|s| s.starts_with(&format!("## {heading}")));
        let name = format!("--{}", flag.name);
        assert!(
            section.expect(heading).contains(&format!("`{name}`")),
            "{name}"
        );
        assert!(help.contains(&name), "{name}");
    }
}
