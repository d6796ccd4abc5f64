//! Client operations that query and change cluster membership.

use super::{Call, Client, ClientError, Effect, decode};
use crate::wire::{
    cluster::{ClusterReply, MemberRequest},
    overview::Overview,
};
use http::Method;

const CLUSTER: &str = "/v1/cluster";
const MEMBERS: &str = "/v1/cluster/members";

impl Client {
    /// Returns the members as known to the node at `endpoint`. Makes a single attempt.
    pub async fn cluster(&self, endpoint: &str) -> Result<ClusterReply, ClientError> {
        self.ask_one(endpoint, CLUSTER).await
    }

    /// Returns the state of all members, as collected by the node at `endpoint`. Makes a single attempt.
    pub async fn overview(&self, endpoint: &str) -> Result<Overview, ClientError> {
        self.ask_one(endpoint, "/v1/cluster/overview").await
    }

    /// Adds or replaces a member, or updates its address. The change is asynchronous: [`cluster`](Client::cluster)
    /// reports its progress.
    pub async fn add_member(&self, request: &MemberRequest) -> Result<ClusterReply, ClientError> {
        let call = Call::new(Method::POST, MEMBERS, Effect::Command);
        decode(&self.once(call.json(request)).await?)
    }

    /// Removes a member. The change is asynchronous.
    pub async fn remove_member(&self, node: u64) -> Result<ClusterReply, ClientError> {
        let call = Call::new(Method::DELETE, format!("{MEMBERS}/{node}"), Effect::Command);
        decode(&self.once(call).await?)
    }
}
