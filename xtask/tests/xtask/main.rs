//! Integration tests of the `cargo xtask` commands.

mod bugs;
mod dist;
mod lint;
mod mirror;
mod shards;
mod simulate;
