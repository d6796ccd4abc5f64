//! Converts etcd's flags to a node's configuration.

use super::{AUTO_CERT, AUTO_CLUSTER_KEY, AUTO_KEY};
use crate::config::{EngineConfig, EtcdJwtSection, Setting};
use holdfast_api::auth::SignMethod;
use holdfast_kv_cli::flags::{
    FlagError, Flags, duration,
    urls::{Listening, Url},
};
use std::{
    collections::BTreeSet,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

/// Maximum size of a request that fits in a log command.
const MAX_REQUEST_BYTES: u64 = 7 << 20;
/// The bcrypt cost that maps to the default number of rounds.
const DEFAULT_COST: i64 = 10;

/// A configuration that is complete except for its members.
#[derive(Debug)]
pub struct EtcdSettings {
    /// The configuration.
    pub config: EngineConfig,
    /// Warnings for the operator.
    pub warnings: Vec<String>,
}

impl EtcdSettings {
    /// Builds the settings. Flags override Holdfast's own `variables`, which override etcd's defaults.
    pub fn of(flags: &Flags, variables: &[Setting]) -> Result<EtcdSettings, FlagError> {
        let parse = |text: &str| {
            EngineConfig::parse_with(text, Path::new(""), variables).map_err(FlagError::Setting)
        };
        let quota = match flags.number("quota-backend-bytes") {
            None | Some(0) => parse("")?.kv.quota_bytes,
            Some(bytes) => bytes.max(0).unsigned_abs(),
        };
        let name = flags.text("name").unwrap_or("default");
        let mut settings = EtcdSettings {
            config: parse(&defaults(name, quota))?,
            warnings: flags.warnings.clone(),
        };
        settings.config.kv.quota_bytes = quota;
        settings.config.etcd.publish = true;
        settings.names(flags);
        settings.auto_tls(flags)?;
        settings.clients(flags)?;
        settings.peers(flags)?;
        settings.restrict_tls(flags)?;
        settings.corruption_check(flags);
        settings.replication(flags)?;
        settings.compaction(flags)?;
        settings.requests(flags)?;
        settings.auth_token(flags)?;
        Ok(settings)
    }

    fn names(&mut self, flags: &Flags) {
        let config = &mut self.config;
        set(&mut config.etcd.name, flags.text("name"));
        set(&mut config.node.data, flags.text("data-dir"));
        set(
            &mut config.cluster.name,
            flags.text("initial-cluster-token"),
        );
    }

    /// Names the files that are generated at startup. As in etcd, given credentials take precedence.
    fn auto_tls(&mut self, flags: &Flags) -> Result<(), FlagError> {
        let EngineConfig {
            node,
            tls,
            peer_tls,
            ..
        } = &mut self.config;
        let mut applies = |name, urls, has_credentials: bool| {
            let is_set = flags.switch(name) == Some(true);
            let applies =
                is_set && Listening::from_flag(flags, urls)?.is_secure && !has_credentials;
            self.warnings.extend((is_set && !applies).then(|| {
                format!("--{name} has no effect: it applies only to https in --{urls}, without other credentials")
            }));
            Ok::<_, FlagError>(applies)
        };
        let is_given = |names: &[&str]| names.iter().any(|name| flags.text(name).is_some());

        let has_credentials = tls.is_on() || is_given(&["cert-file", "key-file"]);
        if applies("auto-tls", "listen-client-urls", has_credentials)? {
            tls.cert = Some(node.data.join(AUTO_CERT));
            tls.key = Some(node.data.join(AUTO_KEY));
        }

        let has_credentials = peer_tls.is_on() || is_given(&["peer-cert-file", "peer-key-file"]);
        if applies("peer-auto-tls", "listen-peer-urls", has_credentials)? {
            if flags.switch("peer-client-cert-auth") == Some(true)
                || is_given(&["peer-trusted-ca-file"])
            {
                let reason = "it authenticates no member, so it excludes --peer-client-cert-auth and --peer-trusted-ca-file";
                return Err(flags.invalid("peer-auto-tls", reason));
            }
            peer_tls.cluster_key = Some(node.data.join(AUTO_CLUSTER_KEY));
            self.warnings.push(
                "--peer-auto-tls encrypts but does not authenticate: anyone who can connect can participate in the cluster".into(),
            );
        }
        Ok(())
    }

    fn clients(&mut self, flags: &Flags) -> Result<(), FlagError> {
        let listening = Listening::from_flag(flags, "listen-client-urls")?;
        let metrics = Listening::from_flag(flags, "listen-metrics-urls")?;
        let config = &mut self.config;
        if metrics.is_secure {
            let reason = "these URLs do not support TLS: use http, or read /metrics from an https client URL";
            return Err(flags.invalid("listen-metrics-urls", reason));
        }
        if !metrics.sockets.is_empty() {
            config.etcd.listen_metrics = metrics.sockets;
        }
        if let Some((first, others)) = listening.sockets.split_first() {
            config.node.listen = *first;
            config.etcd.listen = others.to_vec();
        }
        let files = [
            ("cert-file", &mut config.tls.cert),
            ("key-file", &mut config.tls.key),
        ];
        let ignored = take_files(flags, "listen-client-urls", &listening, files)?;
        self.warnings.extend(ignored);
        verify_clients(flags, config)?;
        let hosts = flags.list("host-whitelist");
        if !hosts.is_empty() {
            config.http.hosts = hosts.iter().map(|&host| host.into()).collect();
        }
        let advertised = Url::from_flag(flags, "advertise-client-urls")?;
        if !advertised.is_empty() {
            config.etcd.client_urls = advertised.iter().map(Url::to_string).collect();
        } else if flags.text("listen-client-urls").is_none() && config.etcd.client_urls.is_empty() {
            let is_default =
                config.node.listen.to_string() == "127.0.0.1:2379" && !config.tls.is_on();
            let default = is_default.then(|| "http://localhost:2379".to_owned());
            config.etcd.client_urls.extend(default);
        }
        let open = listening.sockets.iter().find(|socket| is_open(socket));
        config.node.insecure |= open.is_some() && !config.auth.is_on();
        if let Some(open) = open.filter(|_| !config.tls.is_on()) {
            self.warnings.push(format!(
                "other machines can reach {open}, which has no TLS: keys, values and passwords are sent in plaintext"
            ));
        }
        match &flags.list("cors")[..] {
            [] => {}
            origins if origins.contains(&"*") && !config.auth.is_on() => self.warnings.push(
                "--cors `*` has no effect: list the sites whose pages may call this member".into(),
            ),
            origins => config.http.origins = origins.iter().map(|&origin| origin.into()).collect(),
        }
        Ok(())
    }

    fn peers(&mut self, flags: &Flags) -> Result<(), FlagError> {
        let listening = Listening::from_flag(flags, "listen-peer-urls")?;
        let node = &mut self.config.node;
        let tls = &mut self.config.peer_tls;
        let open = listening.sockets.iter().find(|socket| is_open(socket));
        set(
            &mut node.peer_listen,
            open.or(listening.sockets.first()).copied(),
        );
        if listening.sockets.len() > 1 {
            self.warnings.push(format!(
                "only one peer address per member is supported: of --listen-peer-urls, only {} is used",
                node.peer_listen
            ));
        }
        let names = ["peer-cert-file", "peer-key-file", "peer-trusted-ca-file"];
        if tls.cluster_key.is_none() || names.iter().any(|name| flags.text(name).is_some()) {
            let [cert, key, ca] = names;
            let files = [
                (cert, &mut tls.cert),
                (key, &mut tls.key),
                (ca, &mut tls.ca),
            ];
            let ignored = take_files(flags, "listen-peer-urls", &listening, files)?;
            self.warnings.extend(ignored);
        }
        if let Some(name) = flags.text("peer-cert-allowed-hostname") {
            if tls.cert.is_none() {
                let reason = "this requires https in --listen-peer-urls, and --peer-cert-file";
                return Err(flags.invalid("peer-cert-allowed-hostname", reason));
            }
            tls.name = Some(name.to_owned());
        }
        if flags.switch("peer-client-cert-auth") == Some(true) && !(tls.is_on() && tls.required) {
            let reason = "this requires https in --listen-peer-urls, and --peer-cert-file";
            return Err(flags.invalid("peer-client-cert-auth", reason));
        }
        if let Some(open) = open.filter(|_| !tls.is_on()) {
            node.insecure_peers = true;
            self.warnings.push(format!(
                "other machines can reach {open}, which has no TLS: anyone who can connect can participate in the cluster"
            ));
        }
        Ok(())
    }

    fn restrict_tls(&mut self, flags: &Flags) -> Result<(), FlagError> {
        let tls = &mut self.config.tls;
        let peers = &self.config.peer_tls;
        let client_flags = ["client-crl-file", "client-cert-allowed-hostname"];
        let peer_flags = ["peer-crl-file", "peer-cert-allowed-cn"];
        for (names, file, required) in [
            (client_flags, &tls.client_ca, "--trusted-ca-file"),
            (
                peer_flags,
                &peers.cert,
                "https in --listen-peer-urls, and --peer-cert-file",
            ),
        ] {
            let present = names.into_iter().find(|name| flags.text(name).is_some());
            if let (Some(name), None) = (present, file) {
                return Err(flags.invalid(name, format!("this requires {required}")));
            }
        }

        let path = |name| flags.text(name).map(PathBuf::from);
        let text = |name| flags.text(name).map(str::to_owned);
        let list = |name| {
            let items = flags.list(name).into_iter().map(str::to_owned);
            flags.text(name).map(|_| Vec::from_iter(items))
        };
        set(&mut tls.client_crl, path("client-crl-file"));
        set(&mut tls.client_names, list("client-cert-allowed-hostname"));
        set(&mut tls.peer_crl, path("peer-crl-file"));
        set(&mut tls.peer_common_names, list("peer-cert-allowed-cn"));
        set(&mut tls.min_version, text("tls-min-version"));
        set(&mut tls.max_version, text("tls-max-version"));
        set(&mut tls.cipher_suites, list("cipher-suites"));
        if flags.text("tls-max-version") == Some("TLS1.2") && peers.is_on() {
            return Err(flags.invalid(
                "tls-max-version",
                "members always use TLS1.3 with each other",
            ));
        }
        Ok(())
    }

    fn auth_token(&mut self, flags: &Flags) -> Result<(), FlagError> {
        let invalid = |reason: &str| flags.invalid("auth-token", reason);
        let items = flags.list("auth-token");
        let options = match &items[..] {
            [] => return Ok(()),
            ["simple"] => {
                self.config.etcd_jwt = EtcdJwtSection::default();
                return Ok(());
            }
            ["jwt", options @ ..] => options,
            _ => return Err(invalid("expected `simple`, or `jwt` and its options")),
        };

        let jwt = &mut self.config.etcd_jwt;
        let mut seen = BTreeSet::new();
        for option in options {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            if value.is_empty() || !seen.insert(name) {
                return Err(invalid(&format!(
                    "the option `{name}` needs exactly one value"
                )));
            }
            match name {
                "priv-key" => jwt.private_key = Some(value.into()),
                "pub-key" => jwt.public_key = Some(value.into()),
                "sign-method" => {
                    value
                        .parse::<SignMethod>()
                        .map_err(|error| invalid(&error.to_string()))?;
                    jwt.sign_method = value.to_owned();
                }
                "ttl" => {
                    let ttl = duration(value).filter(|ttl| ttl.as_secs() > 0);
                    jwt.ttl =
                        ttl.ok_or_else(|| invalid("`ttl` must be a duration of at least 1s"))?;
                }
                _ => return Err(invalid(&format!("the option `{name}` is not supported"))),
            }
        }
        match ["sign-method", "priv-key"]
            .into_iter()
            .find(|name| !seen.contains(name))
        {
            Some(name) => Err(invalid(&format!("the option `{name}` is required"))),
            None => Ok(()),
        }
    }

    fn corruption_check(&mut self, flags: &Flags) {
        let interval = flags.time("experimental-corrupt-check-time");
        if let Some(interval) = interval.filter(|interval| !interval.is_zero()) {
            self.config.scrub.interval = interval;
            self.config.scrub.compare_bytes = u64::MAX;
        }
    }

    fn replication(&mut self, flags: &Flags) -> Result<(), FlagError> {
        let raft = &mut self.config.raft;
        let time = |name| Ok::<_, FlagError>(flags.positive(name)?.map(Duration::from_millis));
        set(&mut raft.heartbeat_interval, time("heartbeat-interval")?);
        set(&mut raft.election_timeout, time("election-timeout")?);
        if flags.number("election-timeout") > Some(50_000) {
            return Err(flags.invalid("election-timeout", "it must be at most 50000 milliseconds"));
        }
        set(&mut raft.pre_vote, flags.switch("pre-vote"));
        let retained = flags.positive("experimental-snapshot-catchup-entries")?;
        set(&mut raft.keep_entries, retained);
        if flags.number("snapshot-count") != Some(0) {
            set(
                &mut raft.snapshot_entries,
                flags.positive("snapshot-count")?,
            );
        }
        Ok(())
    }

    fn compaction(&mut self, flags: &Flags) -> Result<(), FlagError> {
        const RETENTION: &str = "auto-compaction-retention";
        let kv = &mut self.config.kv;
        let retention = flags.text(RETENTION);
        match (flags.text("auto-compaction-mode"), retention) {
            (None | Some("periodic" | "revision"), None) => {}
            (None | Some("periodic"), Some(text)) => {
                let hours = text.parse::<u32>().ok();
                let hours = hours.map(|hours| Duration::from_secs(u64::from(hours) * 3600));
                kv.history_age = hours.or(duration(text)).ok_or_else(|| {
                    flags.invalid(
                        RETENTION,
                        "expected a number of hours, or a duration such as 30m",
                    )
                })?;
            }
            (Some("revision"), Some(text)) => {
                let invalid = |_| flags.invalid(RETENTION, "expected a number of revisions");
                let revisions: u64 = text.parse().map_err(invalid)?;
                // Compaction trims the history to an eighth below the limit.
                kv.history_versions = revisions.saturating_add(revisions.div_ceil(7));
            }
            _ => return Err(flags.invalid("auto-compaction-mode", "expected periodic or revision")),
        }
        Ok(())
    }

    fn requests(&mut self, flags: &Flags) -> Result<(), FlagError> {
        let etcd = &mut self.config.etcd;
        let operations = flags.positive("max-txn-ops")?;
        set(
            &mut etcd.max_txn_ops,
            operations.map(|count| count as usize),
        );
        if let Some(bytes) = flags.positive("max-request-bytes")? {
            etcd.request_bytes = bytes.min(MAX_REQUEST_BYTES);
            self.warnings.extend((bytes > MAX_REQUEST_BYTES).then(|| {
                format!("--max-request-bytes is {bytes}, but requests are limited to {MAX_REQUEST_BYTES} bytes")
            }));
        }
        let interval = flags.time("experimental-watch-progress-notify-interval");
        let interval = interval.filter(|interval| !interval.is_zero());
        let min_interval = Duration::from_millis(100);
        set(
            &mut etcd.progress_interval,
            interval.map(|time| time.max(min_interval)),
        );
        let seconds = flags.positive("auth-token-ttl")?;
        set(&mut etcd.token_ttl, seconds.map(Duration::from_secs));
        match flags.number("bcrypt-cost") {
            None => {}
            Some(cost @ 4..=31) => {
                let default = EngineConfig::default().etcd.password_rounds;
                let rounds = (u64::from(default) << cost) >> DEFAULT_COST;
                etcd.password_rounds = rounds.try_into().unwrap_or(u32::MAX);
            }
            Some(_) => return Err(flags.invalid("bcrypt-cost", "it must be from 4 to 31")),
        }
        Ok(())
    }
}

/// Returns etcd's defaults as a configuration file. etcd users do not expect a crawler on the port, so all optional
/// services are disabled. The REST API gets its highest limits, so that `engine kv import` accepts whatever etcd
/// accepted.
fn defaults(name: &str, quota: u64) -> String {
    let data = toml::Value::from(format!("{name}.etcd"));
    let name = toml::Value::from(name);
    format!(
        "node = {{ data = {data}, listen = '127.0.0.1:2379', peer_listen = '127.0.0.1:2380' }}
         cluster.name = 'etcd-cluster'
         etcd.name = {name}
         kv = {{ history_versions = 0, history_bytes = {quota} }}
         limits = {{ key_bytes = '64KiB', value_bytes = '4MiB', command_bytes = '8MiB', body_bytes = '8MiB', head_bytes = '256KiB' }}
         links.enabled = false
         crawl.enabled = false
         search.enabled = false
         columns.enabled = false
         models.enabled = false
         invoices.enabled = false
         payouts.enabled = false
         experiments.enabled = false"
    )
}

/// As in etcd, a trusted CA alone makes client certificates mandatory.
fn verify_clients(flags: &Flags, config: &mut EngineConfig) -> Result<(), FlagError> {
    let tls = &mut config.tls;
    set(
        &mut tls.client_ca,
        flags.text("trusted-ca-file").map(PathBuf::from),
    );
    set(&mut tls.client_users, flags.switch("client-cert-auth"));
    if flags.switch("client-cert-auth") == Some(true) && tls.client_ca.is_none() {
        return Err(flags.invalid("client-cert-auth", "this requires --trusted-ca-file"));
    }
    if flags.text("trusted-ca-file").is_some() && !tls.is_on() {
        let reason = "this requires https in --listen-client-urls, and --cert-file";
        return Err(flags.invalid("trusted-ca-file", reason));
    }
    Ok(())
}

fn set<T>(target: &mut T, value: Option<impl Into<T>>) {
    if let Some(value) = value {
        *target = value.into();
    }
}

fn is_open(socket: &SocketAddr) -> bool {
    !socket.ip().is_loopback()
}

/// Sets the TLS files for https URLs, which require all of them. For http URLs etcd ignores the files, so this returns
/// a warning.
fn take_files<const N: usize>(
    flags: &Flags,
    urls: &str,
    listening: &Listening,
    files: [(&str, &mut Option<PathBuf>); N],
) -> Result<Option<String>, FlagError> {
    if !listening.is_secure {
        let present = files.iter().find(|(name, _)| flags.text(name).is_some());
        return Ok(present.map(|(name, _)| {
            format!("TLS is disabled despite --{name}, because --{urls} does not use https")
        }));
    }
    for (name, file) in files {
        set(file, flags.text(name).map(PathBuf::from));
        if file.is_none() {
            return Err(flags.invalid(urls, format!("https requires --{name}")));
        }
    }
    Ok(None)
}
