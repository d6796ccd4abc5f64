//! The scenarios of feature flags, model serving, backups and discovery.

pub mod discovery;
pub mod flags;
pub mod models;
pub mod operations;
