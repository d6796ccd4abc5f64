//! What the scenarios of replicas and their state machines share: a seed's [`settings`], and a [`machine`] with one disk.
//!
//! This is separate from `holdfast-worker`, so that the fast lanes without a replica do not wait for it to compile.

pub mod machine;
pub mod settings;
