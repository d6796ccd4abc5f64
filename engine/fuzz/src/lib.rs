//! Fuzz targets for `cargo xtask fuzz`: each parses arbitrary bytes and uses the result as a service would. None may panic.
//!
//! `fixtures/fuzz/parsers/NAME` holds a target's seed corpus and past crashing inputs. The DHT has its own package.

mod files;
mod queries;
mod web;
mod wire;

/// Runs one input, and returns `Some` if the parser accepted it.
pub type Target = fn(&[u8]) -> Option<()>;

/// All targets by name. `xtask/src/fuzz/targets.rs` describes them.
pub const TARGETS: &[(&str, Target)] = &[
    ("etcd", wire::etcd),
    ("events", files::events),
    ("flags", files::flags),
    ("gnutella", wire::gnutella),
    ("html", web::html),
    ("inference", wire::inference),
    ("invoice", files::invoice),
    ("iso20022", files::iso20022),
    ("lucene", queries::lucene),
    ("nacha", files::nacha),
    ("onnx", files::onnx),
    ("robots", web::robots),
    ("sheets", files::sheets),
    ("sitemap", web::sitemap),
    ("sql", queries::sql),
    ("tigerbeetle", wire::tigerbeetle),
    ("warc", web::warc),
    ("yjs", wire::yjs),
];
