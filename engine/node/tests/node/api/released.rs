//! Programs may list every field of the released configuration structs, and start a node with them.
#![allow(deprecated)]

use holdfast_node::{
    Node,
    config::{
        EngineConfig, HttpSection, LedgerSection, LimitsSection, ModelsSection, NodeConfig,
        TlsSection,
    },
    etcd_flags::{Invocation, Settings, members},
};
use std::{panic::UnwindSafe, path::Path, time::Duration};

#[test]
#[rustfmt::skip]
fn the_released_structs_have_no_new_fields_and_the_current_defaults() {
    let NodeConfig {
        node: _, cluster: _, raft: _, limits, http, auth: _, audit: _, kv: _, etcd: _, links: _, dht: _, blobs: _,
        discovery: _, gnutella: _, ledger, invoices: _, payouts: _, experiments: _, models, search: _, columns: _,
        crawl: _, tls, peer_tls: _,
    } = NodeConfig::default();
    let LimitsSection {
        key_bytes, value_bytes: _, command_bytes: _, body_bytes: _, head_bytes: _, range_keys: _, range_bytes: _,
        connections: _, watches: _, pending_requests: _, requests_per_second: _, burst: _, request_timeout: _,
        head_timeout: _, body_timeout: _, write_timeout: _, watch_progress: _,
    } = limits;
    let ModelsSection {
        enabled: _, file_bytes, request_bytes: _, timeout: _, threads: _, onnxruntime: _, part_bytes: _, load_time: _,
    } = models;

    assert_eq!((key_bytes, file_bytes), (4 << 10, 512 << 20));
    assert_eq!(http, HttpSection { origins: Vec::new() });
    assert_eq!(tls, TlsSection { cert: None, key: None });
    assert_eq!(ledger, LedgerSection { enabled: false, listen: None, cluster: 0 });
    assert_eq!(EngineConfig::from(NodeConfig::default()), EngineConfig::default());
}

#[test]
fn a_released_struct_keeps_its_keys_and_rejects_newer_ones() {
    let file = Path::new("node.toml");
    let text = "limits.burst = 3\nhttp.origins = ['https://a.example']\nledger.cluster = 7\nmodels.threads = 2";
    let released = NodeConfig::parse(text, file).unwrap();
    assert_eq!(toml::from_str::<NodeConfig>(text).unwrap(), released);
    assert_eq!(Ok(released.into()), EngineConfig::parse(text, file));

    for newer in [
        "tls.client_ca = 'ca.pem'",
        "http.hosts = ['a.example']",
        "ledger.allow = ['10.0.0.5']",
        "limits.memory_bytes = '1GiB'",
        "models.loaded_bytes = '1GiB'",
        "scrub.repair = false",
    ] {
        assert!(EngineConfig::parse(newer, file).is_ok(), "{newer}");
        let error = NodeConfig::parse(newer, file).expect_err(newer);
        assert!(error.message.contains("use `EngineConfig`"), "{error}");
        assert!(toml::from_str::<NodeConfig>(newer).is_err(), "{newer}");
    }
}

#[test]
fn etcd_flags_yield_a_released_struct_unless_they_need_a_newer_key() {
    let settings = |flag: &str| {
        let Ok(Invocation::Run(flags)) = Invocation::read(&[flag.to_owned()], &[]) else {
            panic!("{flag} is rejected");
        };
        let mut config = Settings::of(&flags, &[])?.config;
        members::begin(&flags, &mut config)?;
        Ok::<_, String>(config)
    };

    let config = settings("--host-whitelist=*").unwrap();
    assert_eq!(config.node.id, holdfast_kv::member_id("localhost:2380"));
    let error = settings("--host-whitelist=a.example").unwrap_err();
    assert!(error.contains("use `EngineConfig`"), "{error}");
}

#[test]
fn a_node_starts_with_a_released_struct() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let host = holdfast_host::tokio_host::host(".".into(), runtime.handle().clone());
    let mut config = NodeConfig::default();
    config.node.data = directory.path().join("data");
    config.node.listen.set_port(0);
    config.node.peer_listen.set_port(0);

    runtime.block_on(async {
        let node = Node::start(host.clone(), config.clone()).await.unwrap();
        node.reload(&config).await;
        assert_eq!(Node::check(&host, &config).await.unwrap(), [""; 0]);
        node.shutdown(Duration::ZERO).await;

        config.node.id = 2;
        assert!(Node::check(&host, &config).await.is_err());
    });
}

/// The released types that have gained fields without these traits.
const _: fn() = || {
    fn is_unwind_safe<T: UnwindSafe + std::panic::RefUnwindSafe>() {}
    is_unwind_safe::<holdfast_node::audit::LogAudit>();
    is_unwind_safe::<holdfast_node::metrics::Metrics>();
    is_unwind_safe::<holdfast_replica::DiskHandle>();
    is_unwind_safe::<holdfast_invoices::render::Printer>();
};
