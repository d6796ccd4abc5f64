//! Client operations on the BitTorrent DHT, performed through a node.

use super::{Call, Client, ClientError, Effect, decode};
use crate::wire::dht::{
    DhtAnnounceRequest, DhtClusterReply, DhtItemReply, DhtKeptReply, DhtLookupReply, DhtNodesReply,
    DhtPeersReply, DhtPutRequest, DhtSamplesReply, DhtStatusReply, DhtStoredReply, kind,
};
use holdfast_api::percent_encode;
use holdfast_kademlia::Id;
use holdfast_peers::RepublishKind;
use http::Method;
use serde::{Serialize, de::DeserializeOwned};

const DHT: &str = "/v1/dht";

impl Client {
    /// Returns the node's DHT status.
    ///
    /// # Errors
    /// [`ProblemKind::NotFound`](holdfast_api::ProblemKind::NotFound) if the DHT is disabled on the node. This applies
    /// to every DHT method.
    pub async fn dht_status(&self) -> Result<DhtStatusReply, ClientError> {
        self.dht_read(String::new()).await
    }

    /// Returns the contacts in the node's routing tables.
    pub async fn dht_nodes(&self) -> Result<DhtNodesReply, ClientError> {
        self.dht_read("/nodes".to_owned()).await
    }

    /// Returns the nodes closest to an ID, and the nodes queried during the lookup.
    pub async fn dht_lookup(&self, target: Id) -> Result<DhtLookupReply, ClientError> {
        self.dht_read(format!("/lookup/{target}")).await
    }

    /// Fetches an item. A mutable item can only be found with its salt.
    ///
    /// # Errors
    /// [`ProblemKind::NotFound`](holdfast_api::ProblemKind::NotFound) if no DHT node has the item.
    pub async fn dht_get(&self, target: Id, salt: &[u8]) -> Result<DhtItemReply, ClientError> {
        let query = if salt.is_empty() {
            String::new()
        } else {
            format!("?salt={}", percent_encode(salt))
        };
        self.dht_read(format!("/items/{target}{query}")).await
    }

    /// Stores an item.
    pub async fn dht_put(&self, request: &DhtPutRequest) -> Result<DhtStoredReply, ClientError> {
        self.dht_store("/items".to_owned(), request).await
    }

    /// Returns the peers of a torrent.
    pub async fn dht_peers(&self, info_hash: Id) -> Result<DhtPeersReply, ClientError> {
        self.dht_read(format!("/peers/{info_hash}")).await
    }

    /// Announces a peer of a torrent.
    pub async fn dht_announce(
        &self,
        info_hash: Id,
        request: &DhtAnnounceRequest,
    ) -> Result<DhtStoredReply, ClientError> {
        self.dht_store(format!("/peers/{info_hash}"), request).await
    }

    /// Samples the info hashes known to the nodes near an ID.
    pub async fn dht_samples(&self, target: Id) -> Result<DhtSamplesReply, ClientError> {
        self.dht_read(format!("/samples/{target}")).await
    }

    /// Lists the records that the node republishes periodically.
    pub async fn dht_republished(&self) -> Result<DhtKeptReply, ClientError> {
        self.dht_read("/kept".to_owned()).await
    }

    /// Stops republishing a record.
    ///
    /// # Errors
    /// [`ProblemKind::NotFound`](holdfast_api::ProblemKind::NotFound) if the record was not being republished.
    pub async fn dht_forget(
        &self,
        record_kind: RepublishKind,
        target: Id,
    ) -> Result<(), ClientError> {
        let target = format!("{DHT}/kept/{}s/{target}", kind(record_kind));
        let call = Call::new(Method::DELETE, target, Effect::Command);
        self.send(&call).await.map(|_| ())
    }

    /// Returns the member addresses published in the DHT.
    pub async fn dht_cluster(&self) -> Result<DhtClusterReply, ClientError> {
        self.dht_read("/cluster".to_owned()).await
    }

    /// Publishes the node's address in the DHT. With `replace`, it also overwrites an item that lists different
    /// members.
    pub async fn dht_publish(&self, replace: bool) -> Result<DhtClusterReply, ClientError> {
        let query = if replace { "?replace" } else { "" };
        let call = Call::new(Method::POST, format!("{DHT}/cluster{query}"), Effect::Read);
        decode(&self.send(&call).await?)
    }

    async fn dht_read<T: DeserializeOwned>(&self, path: String) -> Result<T, ClientError> {
        let call = Call::new(Method::GET, format!("{DHT}{path}"), Effect::Read);
        self.call(call).await
    }

    /// Sends a store request. It is idempotent, so it is retried after an unknown outcome.
    async fn dht_store<T: DeserializeOwned>(
        &self,
        path: String,
        request: &impl Serialize,
    ) -> Result<T, ClientError> {
        let call = Call::new(Method::POST, format!("{DHT}{path}"), Effect::Read);
        decode(&self.send(&call.json(request)).await?)
    }
}
