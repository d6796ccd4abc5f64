//! Full-text indexes over a `Disk`, readable as of earlier versions.
//!
//! - A [`Store`] applies [`Command`]s to its indexes. Every document change creates a new version of its index.
//! - A [`View`] is one version of one index. A [`Search`] reads views, on any thread that [provides](reading) the disk.
//! - Results, including the exact bits of each score, depend only on the documents of the version. Replicas therefore
//!   agree and pagination stays exact, regardless of when parts are written and merged.
//!
//! tantivy writes, merges and decodes the parts, without using its own threads. This crate's `README.md` describes the
//! files.

mod analysis;
mod command;
pub mod date;
mod definition;
mod error;
mod files;
pub mod geo;
mod index;
mod legacy;
pub mod options;
mod part;
mod search;
pub mod source;
mod store;

pub use analysis::{Analyzer, Token, Tokens, is_cjk};
pub use command::{
    Action, AliasAction, AliasChange, Command, ConditionalWrite, Done, Effect, ExtendedCommand,
    ExternalVersion, TemplateKind, Write, WriteOptions, Written,
};
pub use definition::{
    Context, Definition, Encoding, Field, FieldStrategy, Format, ID, Kind, Mismatch, QueryBuilder,
    Relation, change_settings, network,
};
pub use error::{Error, ErrorKind};
pub use files::reading;
pub use index::{IndexInfo, Merge, Merged, merge_runs};
pub use legacy::Edition;
pub use part::Document;
pub use search::{
    Address, By, Clause, Completion, Explanation, Fragments, Highlighter, Hit, Hits,
    IntervalFilter, IntervalOrder, Intervals, Key, Matching, Missing, Page, Position, Scored,
    Search, Similar, Sort, View, check_cancelled, with_cancellation,
};
pub use store::{Absent, Store, StoreOptions};
