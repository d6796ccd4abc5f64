//! Deprecated aliases for released names.

use crate::{Client, ClientError, wire::dht::DhtKeptReply};

impl Client {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `dht_republished`")]
    pub async fn dht_kept(&self) -> Result<DhtKeptReply, ClientError> {
        self.dht_republished().await
    }
}
