//! Integration tests of the `cargo xtask` commands.

mod bugs;
mod dist;
mod lint;
mod mirror;
mod public_api;
mod shards;
mod simulate;
