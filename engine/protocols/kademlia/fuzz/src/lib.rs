//! Fuzz harnesses for the DHT: functions that accept arbitrary bytes and panic if an invariant is violated.
//!
//! Each [`Target`] is one harness. `cargo xtask fuzz` links them with libFuzzer, which mutates inputs and keeps those
//! that add coverage. The corpus is in `fixtures/fuzz/kademlia`, and the tests replay all of it. The mutation test and
//! libFuzzer share the same checks.
//!
//! [`codec`] decodes datagrams, [`formats`] decodes other external input, and [`node`] runs complete nodes through a
//! history that [`script`] parses from the input. [`mutation`] provides structure-aware mutation.

pub mod codec;
pub mod formats;
pub mod mutation;
pub mod node;
pub mod script;
pub mod tree;
mod world;

/// A fuzz target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// Datagrams and bencode.
    Codec,
    /// Saved routing tables, magnet links and compact encodings.
    Formats,
    /// A dual-stack node and the remote nodes that it communicates with.
    Node,
}

impl Target {
    /// All targets.
    pub const ALL: [Target; 3] = [Target::Codec, Target::Formats, Target::Node];

    /// Returns the target's name, which is also the name of its corpus directory.
    pub fn name(self) -> &'static str {
        match self {
            Target::Codec => "codec",
            Target::Formats => "formats",
            Target::Node => "node",
        }
    }

    /// Runs one input. The return value is deterministic.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub fn run(self, input: &[u8]) -> u32 {
        match self {
            Target::Codec => u32::from(codec::check(input)),
            Target::Formats => u32::from(formats::check(input)),
            Target::Node => node::run(input).digest,
        }
    }
}
