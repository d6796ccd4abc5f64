//! The settings that a running node can reload.

use super::{KvSection, NodeConfig};

impl NodeConfig {
    /// Takes over from `newer` what [`Node::reload`](crate::Node::reload) can change: the bounds of the key-value store except that on its memory, and the
    /// files for ports that have TLS.
    pub fn take_over(&mut self, newer: NodeConfig) {
        self.kv = KvSection {
            memory_bytes: self.kv.memory_bytes,
            ..newer.kv
        };
        if self.tls.is_on() && newer.tls.is_on() {
            self.tls = newer.tls;
        }
        if self.peer_tls.is_on() && newer.peer_tls.is_on() {
            let required = self.peer_tls.required;
            self.peer_tls = newer.peer_tls;
            self.peer_tls.required = required;
        }
    }

    /// The sections in which `newer` has changes that a running node cannot take over.
    pub fn needs_restart(&self, newer: &NodeConfig) -> Vec<&'static str> {
        let mut own = self.clone();
        own.take_over(newer.clone());
        own.differing_sections(newer)
    }
}
