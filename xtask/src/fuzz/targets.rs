//! The table of fuzz targets.

/// A fuzz target: a function that accepts arbitrary bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Target {
    pub name: &'static str,
    pub description: &'static str,
    pub suite: Suite,
    /// The maximum input length in bytes.
    pub longest: usize,
    /// Whether comparisons are traced, so that libFuzzer can try their operands. This more than halves the speed of
    /// compute-heavy targets.
    pub sees_comparisons: bool,
}

/// The package of a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suite {
    /// One binary per target. A minimised corpus is kept in the repository; with `keeps_counts`, it includes inputs
    /// that differ only in edge hit counts.
    Dht { keeps_counts: bool },
    /// One binary for all targets. Only seeds and crashing inputs are kept in the repository.
    Parsers,
}

pub const TARGETS: &[Target] = &[
    Target {
        name: "codec",
        description: "DHT datagrams and bencode: decode, encode, decode again",
        suite: Suite::Dht { keeps_counts: true },
        // Slightly above the maximum accepted datagram size.
        longest: 2_112,
        sees_comparisons: true,
    },
    Target {
        name: "formats",
        description: "saved routing tables, magnet links, compact encodings, IDs",
        suite: Suite::Dht { keeps_counts: true },
        longest: 4_096,
        sees_comparisons: true,
    },
    Target {
        name: "node",
        description: "event sequences for a DHT node among honest and malicious peers",
        suite: Suite::Dht {
            keeps_counts: false,
        },
        longest: 4_096,
        sees_comparisons: false,
    },
    parser("etcd", 512, "etcd messages, as protobuf and as JSON"),
    parser("events", 1_024, "event and exposure files: CSV and JSON"),
    parser(
        "flags",
        2_048,
        "flagd, Unleash and GrowthBook files, evaluated",
    ),
    parser("gnutella", 1_024, "handshakes, messages and routing tables"),
    parser("html", 2_048, "HTML, Markdown, CSS and Link headers"),
    parser("inference", 1_024, "inference requests: REST and gRPC"),
    parser("invoice", 8_192, "UBL and CII: validated, read and written"),
    parser("iso20022", 4_096, "bank statements and status reports"),
    parser("lucene", 256, "query strings in all three syntaxes"),
    parser("nacha", 2_048, "ACH files"),
    parser("onnx", 8_192, "networks and tree models, loaded and run"),
    parser("robots", 1_024, "robots.txt"),
    parser(
        "sheets",
        1_024,
        "payout lists, invoice lists, CSV and MT940 statements",
    ),
    parser("sitemap", 2_048, "sitemaps and URL lists"),
    parser("sql", 512, "statements; queries are planned and run"),
    parser(
        "tigerbeetle",
        2_048,
        "accounts, transfers and filters, applied",
    ),
    parser("warc", 1_024, "web archives"),
    parser("yjs", 1_024, "updates: applied, edited, read and encoded"),
];

const fn parser(name: &'static str, longest: usize, description: &'static str) -> Target {
    Target {
        name,
        description,
        suite: Suite::Parsers,
        longest,
        sees_comparisons: true,
    }
}

impl Target {
    pub fn package(&self) -> &'static str {
        match self.suite {
            Suite::Dht { .. } => "holdfast-kademlia-fuzz",
            Suite::Parsers => "holdfast-fuzz",
        }
    }

    pub fn binary(&self) -> String {
        match self.suite {
            Suite::Dht { .. } => format!("fuzz-{}", self.name),
            Suite::Parsers => "fuzz-parsers".to_owned(),
        }
    }

    /// Returns the directory of the inputs that the tests run, relative to the workspace root.
    pub fn fixtures(&self) -> String {
        match self.suite {
            Suite::Dht { .. } => format!("fixtures/fuzz/kademlia/{}", self.name),
            Suite::Parsers => format!("fixtures/fuzz/parsers/{}", self.name),
        }
    }
}

/// Returns a listing with one line per target.
pub fn list() -> String {
    let line = |target: &Target| format!("  {:<12} {}", target.name, target.description);
    TARGETS.iter().map(line).collect::<Vec<_>>().join("\n")
}
