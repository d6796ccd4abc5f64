//! Executes SQL statements over HTTP.

use bytes::Bytes;
use holdfast_api::{
    client::{Call, Effect},
    idempotency::IDEMPOTENCY_KEY_HEADER,
};
use holdfast_columns::api::SQL_PATH;
use holdfast_harness::client::TestClient;
use http::{HeaderName, Method};
use serde::{Deserialize, de::DeserializeOwned};

#[derive(Deserialize)]
pub(crate) struct Rows {
    pub rows: Vec<(u32, u64)>,
}

/// Sends statements to `node`, or to random nodes, until one responds. Returns `None` if the run has failed.
pub(crate) async fn execute<T: DeserializeOwned>(
    client: &mut TestClient,
    node: Option<usize>,
    sql: &str,
    key: Option<String>,
) -> Option<T> {
    let mut call = Call::new(Method::POST, SQL_PATH, Effect::Command);
    let header = HeaderName::from_static(IDEMPOTENCY_KEY_HEADER);
    call.headers.extend(key.map(|key| (header, key)));
    call.body = Bytes::from(sql.to_owned()).into();
    let body = client.send_until_ok(node, &call).await?;
    Some(serde_json::from_slice(&body).expect("the node responds in JSON"))
}
