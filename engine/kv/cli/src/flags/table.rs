//! All of etcd's flags, classified as supported, ignored or rejected.

/// The type of a flag's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `true` or `false`. On the command line, a flag without a value is true.
    Switch,
    Number,
    /// A Go duration, such as `1h30m`.
    Time,
    Text,
}

/// The level of support for a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Supported, with this help text.
    Taken(&'static str),
    /// Accepted but ignored, for this reason.
    Idle(&'static str),
    /// Rejected for `reason`, unless the value is empty or equals `unless`.
    Rejected {
        unless: &'static str,
        reason: &'static str,
    },
}

/// One of etcd's flags.
#[derive(Debug, PartialEq, Eq)]
pub struct Flag {
    pub name: &'static str,
    pub kind: Kind,
    pub class: Class,
}

impl Flag {
    pub fn named(name: &str) -> Option<&'static Flag> {
        let is_renamed = RENAMED.contains(&name);
        FLAGS.iter().find(|flag| {
            flag.name == name || is_renamed && flag.name.strip_prefix("experimental-") == Some(name)
        })
    }

    /// Returns the flag whose name is closest to `name`, and the edit distance.
    pub fn closest(name: &str) -> (&'static Flag, usize) {
        let distances = FLAGS
            .iter()
            .map(|flag| (flag, strsim::damerau_levenshtein(name, flag.name)));
        let closest = distances.min_by_key(|(_, distance)| *distance);
        closest.expect("there are flags")
    }

    /// Returns the name of the flag's environment variable.
    pub fn variable(&self) -> String {
        format!("ETCD_{}", self.name.to_ascii_uppercase().replace('-', "_"))
    }
}

const fn supported(name: &'static str, kind: Kind, help: &'static str) -> Flag {
    let class = Class::Taken(help);
    Flag { name, kind, class }
}

const fn idle(name: &'static str, kind: Kind, reason: &'static str) -> Flag {
    let class = Class::Idle(reason);
    Flag { name, kind, class }
}

const fn rejected(
    name: &'static str,
    kind: Kind,
    unless: &'static str,
    reason: &'static str,
) -> Flag {
    let class = Class::Rejected { unless, reason };
    Flag { name, kind, class }
}

const STORAGE: &str = "Holdfast does not use bbolt or etcd's write-ahead log";
const V2: &str = "The v2 API and the proxy are not implemented";
const NETWORK: &str = "Connection limits are configured under [limits]";
const TELEMETRY: &str = "There is one logger and one set of metrics, and no profiler or tracing";
const ALWAYS: &str = "The node always fsyncs, verifies checksums at startup, renews leases through the log, and lets a new member vote only \
 after it has caught up";
const UNUSED: &str = "These tune features that Holdfast does not have";

const DISCOVERY: &str = "there is no discovery service: list the members in --initial-cluster";
const ONE_CERTIFICATE: &str =
    "each port uses one certificate for both incoming and outgoing connections";
const COMPARISON: &str =
    "members do not compare their data after compactions: use --corrupt-check-time";

/// The flags that etcd 3.6 also accepts without the prefix `experimental-`.
pub(crate) const RENAMED: [&str; 18] = [
    "bootstrap-defrag-threshold-megabytes",
    "compact-hash-check-time",
    "compaction-batch-limit",
    "compaction-sleep-interval",
    "corrupt-check-time",
    "distributed-tracing-address",
    "distributed-tracing-instance-id",
    "distributed-tracing-sampling-rate",
    "distributed-tracing-service-name",
    "downgrade-check-time",
    "enable-distributed-tracing",
    "max-learners",
    "memory-mlock",
    "peer-skip-client-san-verification",
    "snapshot-catchup-entries",
    "warning-apply-duration",
    "warning-unary-request-duration",
    "watch-progress-notify-interval",
];

/// The feature gates of etcd 3.6. Each is handled like the flag of 3.5 that it replaces.
pub(crate) const FEATURE_GATES: [(&str, &str); 7] = [
    (
        "CompactHashCheck",
        "experimental-compact-hash-check-enabled",
    ),
    ("InitialCorruptCheck", "experimental-initial-corrupt-check"),
    ("LeaseCheckpoint", "experimental-enable-lease-checkpoint"),
    (
        "LeaseCheckpointPersist",
        "experimental-enable-lease-checkpoint-persist",
    ),
    ("SetMemberLocalAddr", "experimental-set-member-localaddr"),
    (
        "StopGRPCServiceOnDefrag",
        "experimental-stop-grpc-service-on-defrag",
    ),
    (
        "TxnModeWriteWithSharedBuffer",
        "experimental-txn-mode-write-with-shared-buffer",
    ),
];

use Kind::{Number, Switch, Text, Time};

/// The flags of etcd 3.5 and 3.6, and the log flags of 3.4.
#[rustfmt::skip]
pub const FLAGS: &[Flag] = &[
    supported("name", Text, "This member's name [default]"),
    supported("data-dir", Text, "Path to the data directory [NAME.etcd]"),
    supported("config-file", Text, "A YAML file with these flags as keys. Other flags and ETCD_* variables are then ignored"),
    supported("listen-client-urls", Text, "URLs to listen on for client traffic, all http or all https [http://localhost:2379]"),
    supported("advertise-client-urls", Text, "Client URLs to advertise in the member list [the listen URLs]"),
    supported("listen-metrics-urls", Text, "Additional http URLs that serve only metrics and health checks"),
    supported("listen-peer-urls", Text, "URLs to listen on for peer traffic [http://localhost:2380]"),
    supported("initial-advertise-peer-urls", Text, "The single peer URL to advertise to the other members"),
    supported("initial-cluster", Text, "All members as NAME=URL,NAME=URL [this member alone]"),
    supported("initial-cluster-state", Text, "`new`, or `existing` after `etcdctl member add` [new]"),
    supported("initial-cluster-token", Text, "The cluster name. Joining members need it too [etcd-cluster]"),
    supported("heartbeat-interval", Number, "Heartbeat interval in milliseconds [100]"),
    supported("election-timeout", Number, "Election timeout in milliseconds [1000]"),
    supported("pre-vote", Switch, "Run a pre-vote phase before starting an election [true]"),
    supported("snapshot-count", Number, "Number of log entries between snapshots [100000]"),
    supported("experimental-snapshot-catchup-entries", Number, "Number of log entries kept after a snapshot, for slow followers"),
    supported("feature-gates", Text, "NAME=true,NAME=false: each is handled like the experimental flag that it replaces"),
    supported("quota-backend-bytes", Number, "Size limit in bytes for current keys, and for history; negative for no limit [2 GiB]"),
    supported("auto-compaction-mode", Text, "`periodic` or `revision` [periodic]"),
    supported("auto-compaction-retention", Text, "History to keep: hours, a duration, or a number of revisions [0: all]"),
    supported("max-txn-ops", Number, "Maximum number of operations in a transaction [128]"),
    supported("max-request-bytes", Number, "Maximum request size in bytes [1572864]"),
    supported("experimental-watch-progress-notify-interval", Time, "Interval between watch progress notifications [10m]"),
    supported("auth-token", Text, "`simple`, or `jwt,priv-key=FILE,sign-method=RS256` with optional `pub-key` and `ttl` [simple]"),
    supported("auth-token-ttl", Number, "Simple token lifetime in seconds [300]"),
    supported("bcrypt-cost", Number, "Password hashing cost, from 4 to 17; 10 is 100,000 rounds of PBKDF2 [10]"),
    supported("cors", Text, "Origins allowed to make cross-origin requests [none]"),
    supported("cert-file", Text, "The certificate for https client URLs"),
    supported("key-file", Text, "The private key for --cert-file"),
    supported("trusted-ca-file", Text, "The CA certificates, one of which must have signed each client's certificate"),
    supported("client-cert-auth", Switch, "Require client certificates, whose common names are users; needs --trusted-ca-file"),
    supported("host-whitelist", Text, "Host names that HTTP/1 clients may use, or * for all"),
    supported("peer-cert-file", Text, "The certificate for https peer URLs"),
    supported("peer-key-file", Text, "The private key for --peer-cert-file"),
    supported("peer-trusted-ca-file", Text, "The CA certificates that signed the members' certificates"),
    supported("peer-client-cert-auth", Switch, "Require https peer URLs, on which members always authenticate each other"),
    supported("peer-cert-allowed-hostname", Text, "A host name that every member's certificate must contain"),
    supported("peer-cert-allowed-cn", Text, "Common names, one of which every member's certificate must have"),
    supported("peer-crl-file", Text, "A list of revoked member certificates"),
    supported("client-crl-file", Text, "A list of revoked client certificates"),
    supported("client-cert-allowed-hostname", Text, "Host names, one of which every client's certificate must contain"),
    supported("auto-tls", Switch, "Generate a self-signed certificate for https client URLs"),
    supported("peer-auto-tls", Switch, "Encrypt https peer URLs without authenticating the members"),
    supported("self-signed-cert-validity", Number, "The validity of the certificate of --auto-tls, in years [1]"),
    supported("cipher-suites", Text, "The TLS 1.2 cipher suites that clients may use [all with ECDHE and an AEAD cipher]"),
    supported("tls-min-version", Text, "`TLS1.2` or `TLS1.3` [TLS1.2]"),
    supported("tls-max-version", Text, "`TLS1.2` or `TLS1.3` [TLS1.3]"),
    supported("experimental-corrupt-check-time", Time, "Interval between comparisons of the members' data [24h, up to 64 MiB]"),
    supported("log-level", Text, "debug, info, warn, error, panic or fatal [info]"),
    supported("log-format", Text, "`console` or `json` [console]"),
    supported("log-outputs", Text, "`stderr`, `stdout` or one file [stderr]"),

    idle("max-snapshots", Number, STORAGE),
    idle("max-wals", Number, STORAGE),
    idle("backend-bbolt-freelist-type", Text, STORAGE),
    idle("backend-batch-interval", Time, STORAGE),
    idle("backend-batch-limit", Number, STORAGE),
    idle("experimental-compaction-batch-limit", Number, STORAGE),
    idle("experimental-compaction-sleep-interval", Time, STORAGE),
    idle("experimental-txn-mode-write-with-shared-buffer", Switch, STORAGE),
    idle("experimental-bootstrap-defrag-threshold-megabytes", Number, STORAGE),
    idle("experimental-stop-grpc-service-on-defrag", Switch, STORAGE),
    idle("experimental-memory-mlock", Switch, STORAGE),
    idle("enable-v2", Switch, V2),
    idle("v2-deprecation", Text, V2),
    idle("experimental-enable-v2v3", Text, V2),
    idle("proxy-failure-wait", Number, V2),
    idle("proxy-refresh-interval", Number, V2),
    idle("proxy-dial-timeout", Number, V2),
    idle("proxy-write-timeout", Number, V2),
    idle("proxy-read-timeout", Number, V2),
    idle("grpc-keepalive-min-time", Time, NETWORK),
    idle("grpc-keepalive-interval", Time, NETWORK),
    idle("grpc-keepalive-timeout", Time, NETWORK),
    idle("max-concurrent-streams", Number, NETWORK),
    idle("raft-read-timeout", Time, NETWORK),
    idle("raft-write-timeout", Time, NETWORK),
    idle("socket-reuse-port", Switch, NETWORK),
    idle("socket-reuse-address", Switch, NETWORK),
    idle("logger", Text, TELEMETRY),
    idle("debug", Switch, TELEMETRY),
    idle("log-package-levels", Text, TELEMETRY),
    idle("metrics", Text, TELEMETRY),
    idle("enable-pprof", Switch, TELEMETRY),
    idle("experimental-warning-apply-duration", Time, TELEMETRY),
    idle("experimental-warning-unary-request-duration", Time, TELEMETRY),
    idle("experimental-enable-distributed-tracing", Switch, TELEMETRY),
    idle("experimental-distributed-tracing-address", Text, TELEMETRY),
    idle("experimental-distributed-tracing-service-name", Text, TELEMETRY),
    idle("experimental-distributed-tracing-instance-id", Text, TELEMETRY),
    idle("experimental-distributed-tracing-sampling-rate", Number, TELEMETRY),
    idle("unsafe-no-fsync", Switch, ALWAYS),
    idle("experimental-initial-corrupt-check", Switch, ALWAYS),
    idle("experimental-enable-lease-checkpoint", Switch, ALWAYS),
    idle("experimental-enable-lease-checkpoint-persist", Switch, ALWAYS),
    idle("strict-reconfig-check", Switch, ALWAYS),
    idle("initial-election-tick-advance", Switch, UNUSED),
    idle("discovery-fallback", Text, UNUSED),
    idle("discovery-proxy", Text, UNUSED),
    idle("discovery-srv-name", Text, UNUSED),
    idle("log-rotation-config-json", Text, UNUSED),
    idle("experimental-peer-skip-client-san-verification", Switch, UNUSED),
    idle("experimental-compact-hash-check-time", Time, UNUSED),
    idle("experimental-downgrade-check-time", Time, UNUSED),
    idle("experimental-wait-cluster-ready-timeout", Time, UNUSED),
    idle("experimental-max-learners", Number, UNUSED),

    rejected("client-cert-file", Text, "", ONE_CERTIFICATE),
    rejected("client-key-file", Text, "", ONE_CERTIFICATE),
    rejected("peer-client-cert-file", Text, "", ONE_CERTIFICATE),
    rejected("peer-client-key-file", Text, "", ONE_CERTIFICATE),
    rejected("enable-grpc-gateway", Switch, "true", "the JSON gateway cannot be disabled"),
    rejected("listen-client-http-urls", Text, "", "every client URL serves both HTTP and gRPC: use --listen-client-urls"),
    rejected("discovery", Text, "", DISCOVERY),
    rejected("discovery-srv", Text, "", DISCOVERY),
    rejected("proxy", Text, "off", "there is no proxy mode: connect clients directly to the members"),
    rejected("experimental-set-member-localaddr", Switch, "false", "the operating system chooses the source address of peer connections"),
    rejected("wal-dir", Text, "", "the log is stored in the data directory: put --data-dir on the fast disk"),
    rejected("force-new-cluster", Switch, "false", "stop the member and run `engine cluster recover --data FOLDER`, which reports what would be lost"),
    rejected("enable-log-rotation", Switch, "false", "logs are not rotated: log to stderr, or use logrotate with copytruncate"),
    rejected("experimental-compact-hash-check-enabled", Switch, "false", COMPARISON),
];
