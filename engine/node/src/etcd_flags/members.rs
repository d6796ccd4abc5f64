//! Determines this member's ID and the other members, from the data directory or else from the `--initial-*` flags.

use crate::{
    config::EngineConfig,
    joining::{Remembered, Welcome, probe_members},
};
use holdfast_host::Host;
use holdfast_kv::member_id;
use holdfast_kv_cli::flags::{FlagError, Flags, urls::Url};
use holdfast_runtime::LaunchFailure;
use std::{collections::BTreeMap, time::Duration};

const ADVERTISED: &str = "initial-advertise-peer-urls";
const CLUSTER: &str = "initial-cluster";
/// The number of times a joining member tries to contact the others, and the interval between attempts.
const CONTACT_ATTEMPTS: u32 = 10;
const CONTACT_RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Sets the node ID, cluster and members in the configuration from an existing data directory.
pub fn configure_restart(
    flags: &Flags,
    config: &mut EngineConfig,
    remembered: Remembered,
) -> Result<(), FlagError> {
    let Remembered { node, mut cluster } = remembered;
    let own_address = advertised_url(flags)?.map(|url| url.address);
    let own_address = own_address.or_else(|| cluster.peers.remove(&node));
    let own_address = own_address.unwrap_or_else(|| default_peer_address(config));
    if cluster.peers.keys().all(|known| *known == node) {
        // If every member was restored separately, they form separate clusters. The node needs their addresses to raise
        // that alarm.
        let others = initial_cluster(flags, config)
            .unwrap_or_default()
            .into_values();
        cluster.peers.extend(others.map(|at| (member_id(&at), at)));
    }
    cluster.peers.retain(|_, address| *address != own_address);
    cluster.peers.insert(node, own_address);
    cluster.peers.append(&mut config.cluster.peers);
    config.node.id = node;
    config.cluster = cluster;
    Ok(())
}

/// Sets the node ID and members in the configuration for a first start. Members already listed keep their IDs.
pub fn configure_first_start(flags: &Flags, config: &mut EngineConfig) -> Result<(), FlagError> {
    let name = &config.etcd.name;
    let advertised = advertised_url(flags)?;
    let mut members = initial_cluster(flags, config)?;
    // As in etcd, the default follows --name even if a file specifies the default explicitly.
    if members.is_empty() || flags.text(CLUSTER) == Some("default=http://localhost:2380") {
        members.clear();
        let own_address = advertised.as_ref().map(|url| url.address.clone());
        members.insert(
            name,
            own_address.unwrap_or_else(|| default_peer_address(config)),
        );
    }
    let Some(own_address) = members.get(&name[..]) else {
        let reason =
            format!("couldn't find local name \"{name}\" in it. Set --name to one of these");
        return Err(flags.invalid(CLUSTER, reason));
    };
    if let Some(url) = advertised.filter(|url| !may_be_equal(&url.address, own_address)) {
        let reason = format!("it lists {name} at {own_address}, but --{ADVERTISED} is {url}");
        return Err(flags.invalid(CLUSTER, reason));
    }
    if is_joining(flags)? && members.len() == 1 {
        let reason =
            "--initial-cluster must list the other members, as printed by `etcdctl member add`";
        return Err(flags.invalid("initial-cluster-state", reason));
    }
    let id = |address: &String| {
        let known = config.cluster.peers.iter().find(|(_, at)| *at == address);
        known.map_or_else(|| member_id(address), |(id, _)| *id)
    };
    let peers = members.values().map(|at| (id(at), at.clone())).collect();
    config.node.id = id(own_address);
    config.cluster.peers = peers;
    Ok(())
}

/// Whether `--initial-cluster-state` is `existing`.
pub fn is_joining(flags: &Flags) -> Result<bool, FlagError> {
    match flags.text("initial-cluster-state") {
        None | Some("new") => Ok(false),
        Some("existing") => Ok(true),
        Some(_) => Err(flags.invalid("initial-cluster-state", "expected new or existing")),
    }
}

/// The reason that a member cannot join its cluster.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// The certificates or keys cannot be used.
    #[error(transparent)]
    Credentials(#[from] LaunchFailure),
    /// Only nodes of another cluster responded.
    #[error(
        "the cluster at {address} was not started with the token `{token}`. Unlike in etcd, a joining member \
         needs the cluster's --initial-cluster-token; `engine status --json` on a member shows it as \
         `cluster`"
    )]
    OtherCluster {
        /// The address of one of them.
        address: String,
        /// This member's cluster token.
        token: String,
    },
    /// No node responded.
    #[error(
        "cannot fetch cluster info from peer urls: no other member of --initial-cluster responded. They must be running, \
         be Holdfast rather than etcd, and use the same peer TLS settings"
    )]
    Unreachable,
}

/// Verifies that the cluster to join is reachable, before anything is written.
pub async fn wait_for_cluster(host: &Host, config: &EngineConfig) -> Result<(), ProbeError> {
    for _ in 0..CONTACT_ATTEMPTS {
        match probe_members(host, config).await? {
            Welcome::Member => return Ok(()),
            Welcome::OtherCluster(address) => {
                let token = config.cluster.name.clone();
                return Err(ProbeError::OtherCluster { address, token });
            }
            Welcome::Nobody => host.sleep(CONTACT_RETRY_INTERVAL).await,
        }
    }
    Err(ProbeError::Unreachable)
}

fn advertised_url(flags: &Flags) -> Result<Option<Url>, FlagError> {
    let mut urls = Url::from_flag(flags, ADVERTISED)?;
    match urls.len() {
        0 | 1 => Ok(urls.pop()),
        _ => Err(flags.invalid(ADVERTISED, "only one peer URL per member is supported")),
    }
}

/// Returns the address of a member that advertises none.
fn default_peer_address(config: &EngineConfig) -> String {
    let socket = config.node.peer_listen;
    if socket.ip().is_unspecified() || socket.ip() == std::net::Ipv4Addr::LOCALHOST {
        format!("localhost:{}", socket.port())
    } else {
        socket.to_string()
    }
}

/// Returns the addresses in `--initial-cluster`, by name.
fn initial_cluster<'a>(
    flags: &'a Flags,
    config: &EngineConfig,
) -> Result<BTreeMap<&'a str, String>, FlagError> {
    let invalid = |reason: String| flags.invalid(CLUSTER, reason);
    let mut members = BTreeMap::new();
    for member in flags.list(CLUSTER) {
        let parts = member.split_once('=');
        let (name, url) =
            parts.ok_or_else(|| invalid(format!("expected NAME=URL, not `{member}`")))?;
        let url: Url = url.parse().map_err(|error| flags.invalid(CLUSTER, error))?;
        if url.is_secure && !config.peer_tls.is_on() {
            return Err(invalid(format!(
                "{url} also requires https in --listen-peer-urls"
            )));
        }
        if members.values().any(|address| *address == url.address) {
            return Err(invalid(format!("it lists {url} twice")));
        }
        if members.insert(name, url.address).is_some() {
            return Err(invalid(format!(
                "it lists `{name}` twice; only one peer URL per member is supported"
            )));
        }
    }
    Ok(members)
}

/// Whether two addresses may be equivalent. Host names are not resolved, because in a new cluster they often do not
/// resolve yet.
fn may_be_equal(left: &str, right: &str) -> bool {
    let port = |address: &str| address.rsplit_once(':').map(|(_, port)| port.to_owned());
    match [left, right].map(str::parse::<std::net::SocketAddr>) {
        [Ok(left), Ok(right)] => left == right,
        _ => port(left) == port(right),
    }
}
