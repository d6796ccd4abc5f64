//! Client operations on the BitTorrent DHT, performed through a node.

use holdfast_api::{client::decode, percent_encode};
use holdfast_client::{Call, Client, ClientError, Effect};
use holdfast_discovery::api::DhtClusterReply;
use holdfast_kademlia::Id;
use holdfast_peers::{
    RepublishKind,
    api::types::{
        DhtAnnounceRequest, DhtItemReply, DhtLookupReply, DhtNodesReply, DhtPeersReply,
        DhtPutRequest, DhtRepublishedReply, DhtSamplesReply, DhtStatusReply, DhtStoredReply, kind,
    },
};
use http::Method;
use serde::{Serialize, de::DeserializeOwned};

const DHT: &str = "/v1/dht";

/// The DHT calls of a [`Client`].
pub trait DhtClient {
    /// Returns the node's DHT status.
    ///
    /// # Errors
    /// [`ProblemKind::NotFound`](holdfast_api::ProblemKind::NotFound) if the DHT is disabled on the node. This applies
    /// to every DHT method.
    fn dht_status(&self) -> impl Future<Output = Result<DhtStatusReply, ClientError>>;

    /// Returns the contacts in the node's routing tables.
    fn dht_nodes(&self) -> impl Future<Output = Result<DhtNodesReply, ClientError>>;

    /// Returns the nodes closest to an ID, and the nodes queried during the lookup.
    fn dht_lookup(&self, target: Id) -> impl Future<Output = Result<DhtLookupReply, ClientError>>;

    /// Fetches an item. A mutable item can only be found with its salt.
    ///
    /// # Errors
    /// [`ProblemKind::NotFound`](holdfast_api::ProblemKind::NotFound) if no DHT node has the item.
    fn dht_get(
        &self,
        target: Id,
        salt: &[u8],
    ) -> impl Future<Output = Result<DhtItemReply, ClientError>>;

    /// Stores an item.
    fn dht_put(
        &self,
        request: &DhtPutRequest,
    ) -> impl Future<Output = Result<DhtStoredReply, ClientError>>;

    /// Returns the peers of a torrent.
    fn dht_peers(&self, info_hash: Id) -> impl Future<Output = Result<DhtPeersReply, ClientError>>;

    /// Announces a peer of a torrent.
    fn dht_announce(
        &self,
        info_hash: Id,
        request: &DhtAnnounceRequest,
    ) -> impl Future<Output = Result<DhtStoredReply, ClientError>>;

    /// Samples the info hashes known to the nodes near an ID.
    fn dht_samples(&self, target: Id)
    -> impl Future<Output = Result<DhtSamplesReply, ClientError>>;

    /// Lists the records that the node republishes periodically.
    fn dht_republished(&self) -> impl Future<Output = Result<DhtRepublishedReply, ClientError>>;

    /// Stops republishing a record.
    ///
    /// # Errors
    /// [`ProblemKind::NotFound`](holdfast_api::ProblemKind::NotFound) if the record was not being republished.
    fn dht_forget(
        &self,
        record_kind: RepublishKind,
        target: Id,
    ) -> impl Future<Output = Result<(), ClientError>>;

    /// Returns the member addresses published in the DHT.
    fn dht_cluster(&self) -> impl Future<Output = Result<DhtClusterReply, ClientError>>;

    /// Publishes the node's address in the DHT. With `replace`, it also overwrites an item that lists different
    /// members.
    fn dht_publish(
        &self,
        replace: bool,
    ) -> impl Future<Output = Result<DhtClusterReply, ClientError>>;
}

impl DhtClient for Client {
    async fn dht_status(&self) -> Result<DhtStatusReply, ClientError> {
        dht_read(self, String::new()).await
    }

    async fn dht_nodes(&self) -> Result<DhtNodesReply, ClientError> {
        dht_read(self, "/nodes".to_owned()).await
    }

    async fn dht_lookup(&self, target: Id) -> Result<DhtLookupReply, ClientError> {
        dht_read(self, format!("/lookup/{target}")).await
    }

    async fn dht_get(&self, target: Id, salt: &[u8]) -> Result<DhtItemReply, ClientError> {
        let query = if salt.is_empty() {
            String::new()
        } else {
            format!("?salt={}", percent_encode(salt))
        };
        dht_read(self, format!("/items/{target}{query}")).await
    }

    async fn dht_put(&self, request: &DhtPutRequest) -> Result<DhtStoredReply, ClientError> {
        dht_store(self, "/items".to_owned(), request).await
    }

    async fn dht_peers(&self, info_hash: Id) -> Result<DhtPeersReply, ClientError> {
        dht_read(self, format!("/peers/{info_hash}")).await
    }

    async fn dht_announce(
        &self,
        info_hash: Id,
        request: &DhtAnnounceRequest,
    ) -> Result<DhtStoredReply, ClientError> {
        dht_store(self, format!("/peers/{info_hash}"), request).await
    }

    async fn dht_samples(&self, target: Id) -> Result<DhtSamplesReply, ClientError> {
        dht_read(self, format!("/samples/{target}")).await
    }

    async fn dht_republished(&self) -> Result<DhtRepublishedReply, ClientError> {
        dht_read(self, "/kept".to_owned()).await
    }

    async fn dht_forget(&self, record_kind: RepublishKind, target: Id) -> Result<(), ClientError> {
        let target = format!("{DHT}/kept/{}s/{target}", kind(record_kind));
        let call = Call::new(Method::DELETE, target, Effect::Command);
        self.send(&call).await.map(|_| ())
    }

    async fn dht_cluster(&self) -> Result<DhtClusterReply, ClientError> {
        dht_read(self, "/cluster".to_owned()).await
    }

    async fn dht_publish(&self, replace: bool) -> Result<DhtClusterReply, ClientError> {
        let query = if replace { "?replace" } else { "" };
        let call = Call::new(Method::POST, format!("{DHT}/cluster{query}"), Effect::Read);
        decode(&self.send(&call).await?)
    }
}

async fn dht_read<T: DeserializeOwned>(client: &Client, path: String) -> Result<T, ClientError> {
    let call = Call::new(Method::GET, format!("{DHT}{path}"), Effect::Read);
    client.call(call).await
}

/// Sends a store request. It is idempotent, so it is retried after an unknown outcome.
async fn dht_store<T: DeserializeOwned>(
    client: &Client,
    path: String,
    request: &impl Serialize,
) -> Result<T, ClientError> {
    let call = Call::new(Method::POST, format!("{DHT}{path}"), Effect::Read);
    decode(&client.send(&call.json(request)).await?)
}
