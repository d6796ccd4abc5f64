//! The members of the cluster, asked about and changed from outside.

use super::{Call, Client, ClientError, Effect, decode};
use crate::wire::cluster::{ClusterReply, MemberRequest};
use http::Method;

const CLUSTER: &str = "/v1/cluster";
const MEMBERS: &str = "/v1/cluster/members";

impl Client {
    /// The members, as the node at `endpoint` knows them; one attempt.
    pub async fn cluster(&self, endpoint: &str) -> Result<ClusterReply, ClientError> {
        self.ask_one(endpoint, CLUSTER).await
    }

    /// Adds a member, replaces one, or says where one has moved to. Accepted, not done:
    /// [`cluster`](Client::cluster) tells how far it is.
    pub async fn add_member(&self, request: &MemberRequest) -> Result<ClusterReply, ClientError> {
        let call = Call::new(Method::POST, MEMBERS, Effect::Command);
        decode(&self.once(call.json(request)).await?)
    }

    /// Removes a member. Accepted, not done.
    pub async fn remove_member(&self, node: u64) -> Result<ClusterReply, ClientError> {
        let call = Call::new(Method::DELETE, format!("{MEMBERS}/{node}"), Effect::Command);
        decode(&self.once(call).await?)
    }
}
