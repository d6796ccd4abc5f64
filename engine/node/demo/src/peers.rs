//! Joins the nodes into a private Gnutella network.

use crate::{Result, Shop, rest::Rest};
use serde_json::json;

const PEERS: &str = "/v1/gnutella/peers";

impl Shop {
    /// Connects each node to the next one. The nodes need `gnutella.listen`.
    pub async fn connect_peers(&self) -> Result {
        let connect = |endpoint: &String| {
            Rest::new(&self.host, vec![endpoint.clone()], self.settings.timeout)
        };
        let nodes: Vec<Rest> = self.settings.endpoints.iter().map(connect).collect();
        for (node, next) in nodes.iter().zip(&nodes[1..]) {
            let address = next.get(PEERS).await?["address"].take();
            node.post(PEERS, json!({"address": address})).await?;
        }
        Ok(())
    }
}
