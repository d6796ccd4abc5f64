//! The settings that a running node can reload.

use super::{EngineConfig, KvSection};

impl EngineConfig {
    /// Copies from `newer` the settings that [`reconfigure`](crate::Node::reconfigure) can change: the key-value store's
    /// limits, except its memory limit, and the files of ports that use TLS.
    pub fn take_over(&mut self, newer: EngineConfig) {
        self.kv = KvSection {
            memory_bytes: self.kv.memory_bytes,
            ..newer.kv
        };
        // Only a restart may turn the verification of clients on or off.
        if self.tls.is_on()
            && newer.tls.is_on()
            && self.tls.client_ca.is_some() == newer.tls.client_ca.is_some()
        {
            self.tls = newer.tls;
        }
        if self.peer_tls.is_on() && newer.peer_tls.is_on() {
            let required = self.peer_tls.required;
            self.peer_tls = newer.peer_tls;
            self.peer_tls.required = required;
        }
    }

    /// Returns the sections in which `newer` has changes that require a restart.
    pub fn needs_restart(&self, newer: &EngineConfig) -> Vec<&'static str> {
        let mut updated = self.clone();
        updated.take_over(newer.clone());
        updated.differing_sections(newer)
    }
}
