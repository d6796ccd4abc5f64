//! The tables of flag sets, drafts, holds and usage, and the commands that change them.
//!
//! `holdfast-flags-service` has the handlers, and re-exports the stable items.

pub mod definitions;
pub mod drafts;
pub mod error;
mod hold_edits;
pub mod holds;
pub mod service;
pub mod usage_tables;
