//! A Gnutella node: file sharing, keyword search, and downloads by hash.
//!
//! [`Gnutella`] drives the protocol of `holdfast-gnutella` on one port of a [`Host`](holdfast_host::Host), and serves
//! files over HTTP on the same port. It is configured by [`Settings`]. Its state is local to the node and is not
//! replicated.
//!
//! # Invariants
//! - A download gets its final name only when its bytes match its hash and are synced.
//! - One honest source is enough to finish a download, whatever the others send.
//! - A file whose size or modification time has changed since it was hashed is not served under that hash.
//! - Symbolic links, hidden files and data directories inside a share are not offered.

pub mod api;
mod config;
mod connection_limits;
mod download;
mod error;
mod launch;
mod lifecycle;
mod listener;
mod metrics;
mod names;
mod overlay;
mod push;
mod search;
mod service;
mod share;
mod stored;
mod tasks;
mod types;
mod upload;

pub use config::{GnutellaSection, Role, Settings};
pub use error::{Error, StartError};
pub use launch::MANIFEST;
pub use names::file_name;
pub use search::Magnet;
pub use service::Gnutella;
pub use share::{BlobStore, Share, check_directories};
pub use types::*;
