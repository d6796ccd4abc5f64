//! Settings from `--set` and from environment variables.

use holdfast_node::config::{EngineConfig, Setting};
use std::path::Path;

fn with(text: &str, settings: &[&str]) -> Result<EngineConfig, Box<dyn std::error::Error>> {
    let settings: Vec<Setting> = settings
        .iter()
        .map(|text| Setting::parse(text))
        .collect::<Result<_, _>>()?;
    Ok(EngineConfig::parse_with(
        text,
        Path::new("a.toml"),
        &settings,
    )?)
}

#[test]
fn setting_overrides_only_its_own_key_in_the_file() {
    let text = "[limits]\nvalue_bytes = 7\nburst = 9\n[cluster.peers]\n1 = 'a:1'\n";
    for settings in [
        &["limits.value_bytes=2MiB", "cluster.peers.2=b:1"][..],
        &["limits.value_bytes = '2MiB'", "cluster.peers.2='b:1'"],
        &[
            "limits.value_bytes=1",
            "limits.value_bytes=2097152",
            "cluster.peers.\"2\"=b:1",
        ],
    ] {
        let config = with(text, settings).expect("read");
        assert_eq!(config.limits.value_bytes, 2 << 20, "{settings:?}");
        assert_eq!(config.limits.burst, Some(9));
        assert_eq!(config.members().len(), 2);
    }
}

#[test]
fn values_are_parsed_as_the_type_of_their_key() {
    let settings = [
        "cluster.name=2026",
        "node.insecure=true",
        "node.listen=[::1]:80",
        "raft.election_timeout=1.5s",
        "links.exclude=['/a=b/', \"c\"]",
        "links.sites.\"https://a.example/?b=c\".ignore_robots=true",
    ];
    let config = with("", &settings).expect("read");
    assert_eq!(config.cluster.name, "2026");
    assert!(config.node.insecure);
    assert_eq!(config.node.listen.to_string(), "[::1]:80");
    assert_eq!(config.raft.election_timeout.as_millis(), 1_500);
    assert_eq!(config.links.exclude.len(), 2);
    assert_eq!(config.links.sites.len(), 1);
}

#[test]
fn errors_identify_the_invalid_setting() {
    for (setting, expected) in [
        (
            "limits.valu_bytes=1",
            "--set limits.valu_bytes: unknown key `valu_bytes`; did you mean `value_bytes`?",
        ),
        ("limit.burst=1", "did you mean `limits`?"),
        ("node.id=first", "--set node.id: "),
        ("node=1", "expected section.key=value"),
        ("limits.burst", "expected section.key=value"),
        ("=1", "expected section.key=value"),
    ] {
        let error = with("", &[setting]).expect_err(setting).to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn environment_variables_set_keys() {
    let of = |name: &str, value: &str| Setting::of_variable(name, value);
    let settings = [
        of("HOLDFAST_LIMITS__VALUE_BYTES", "2MiB"),
        of("HOLDFAST_CLUSTER__PEERS__1", "a:1"),
    ];
    let settings = settings.map(|setting| setting.expect("a setting"));
    let config = EngineConfig::parse_with("", Path::new(""), &settings).expect("read");
    assert_eq!(config.limits.value_bytes, 2 << 20);
    assert_eq!(config.cluster.peers[&1], "a:1");
    assert_eq!(of("HOLDFAST_API_KEY", "hf_1"), None);
    assert_eq!(of("HOLDFAST_NODE__ID", ""), None);
    assert_eq!(of("OTHER_NODE__ID", "1"), None);
    let invalid = [of("HOLDFAST_NODE__IDD", "1").expect("a setting")];
    let error = EngineConfig::parse_with("", Path::new(""), &invalid).expect_err("refused");
    assert!(
        error
            .to_string()
            .starts_with("HOLDFAST_NODE__IDD: unknown key `idd`"),
        "{error}"
    );
}
#[test]
fn misspelled_variable_maps_to_the_intended_name() {
    let meant = |name: &str| Setting::meant_by(name);
    let of = |name: &str| Some(format!("HOLDFAST_{name}"));
    assert_eq!(meant("HOLDFAST_AUTH_MODE"), of("AUTH__MODE"));
    let limit = "HOLDFAST_LIMITS_RANGE_KEYS";
    assert_eq!(meant(limit), of("LIMITS__RANGE_KEYS"));
    assert_eq!(meant("HOLDFAST_DATA"), of("NODE__DATA"));
    assert_eq!(meant("HOLDFAST_PEER_LISTEN"), of("NODE__PEER_LISTEN"));
    assert_eq!(meant("HOLDFAST_CONFIG").as_deref(), Some("--config"));
    for other in [
        "HOLDFAST_API_KEY",
        "HOLDFAST_ENDPOINT",
        "HOLDFAST_SERVICE_HOST",
        "HOLDFAST_PORT_7480_TCP_ADDR",
        "HOLDFAST_AUTH__MODE",
        "HOLDFAST",
        "AUTH_MODE",
    ] {
        assert_eq!(meant(other), None, "{other}");
    }
}
