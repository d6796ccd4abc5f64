//! Deprecated aliases for released names.
#![allow(deprecated, missing_docs)]

use crate::LedgerConfig;
use std::net::SocketAddr;

#[doc(hidden)]
#[deprecated(note = "renamed to `TigerBeetleServer`")]
pub use crate::server::TigerBeetleServer as Door;

holdfast_api::released_config! {
    #[deprecated(note = "use `LedgerConfig`")]
    LedgerSection => LedgerConfig {
        enabled: bool,
        listen: Option<SocketAddr>,
        cluster: u64,
    }
}

impl LedgerSection {
    pub fn is_on(&self) -> bool {
        LedgerConfig::from(self.clone()).is_on()
    }

    pub fn fault(&self, is_insecure: bool) -> Option<String> {
        LedgerConfig::from(self.clone()).fault(is_insecure)
    }
}
