//! The tables of documents' updates and versions, and the commands that change them.
//!
//! `holdfast-documents` has the handlers, and re-exports the stable items.

pub mod command;
pub mod extended;
pub mod lifecycle;
pub mod merge;
pub mod service;
pub mod store;
pub mod versions;

use command::{Command, DocumentsError, Outcome};

/// The name of the service and of its schema.
pub const SERVICE_NAME: &str = "documents";
