//! A client that writes and reads the writers' keys through the REST API. Its requests join the same history.

use super::{
    book::{Completion, Invocation},
    client::{Client, only},
    model::Keys,
    writers::{KEYS, PREFIX, key},
};
use data_encoding::BASE64;
use holdfast_etcd::messages::*;
use holdfast_harness::{cluster::endpoints, rest};
use http::Method;
use serde_json::{Value, json};

/// Returns the response to a range request for the writers' keys.
pub fn expected_pairs(keys: &Keys) -> Value {
    let pairs = keys
        .values()
        .filter(|pair| pair.key.starts_with(PREFIX.as_bytes()));
    let pairs = pairs.map(|pair| {
        json!({
            "key": String::from_utf8_lossy(&pair.key),
            "value": BASE64.encode(&pair.value),
            "create_revision": pair.create_revision,
            "mod_revision": pair.mod_revision,
            "version": pair.version,
        })
    });
    pairs.collect()
}

/// Puts a key and reads all keys in each step. The REST API is closed once there are etcd users.
pub async fn run(mut client: Client) {
    let mut steps = client.world.steps(50..600);
    while client.next_step(&mut steps).await && !client.book.open().has_users {
        let node = client.any_node();
        let http = rest::client(
            &client.host,
            endpoints(node + 1).split_off(node as usize),
            None,
        );
        let number = client.between(0, KEYS - 1);
        let put = PutRequest {
            key: key(number),
            value: client.value(),
            ..PutRequest::default()
        };
        let target = format!("/v1/kv/keys/{PREFIX}{number}");
        let mut call = rest::command(Method::PUT, target, &steps.number().to_string());
        call.body = put.value.clone().into();
        let invocation = Invocation {
            txn: only(put),
            after: client.book.open().newest,
            compacted: 0,
        };

        match http.call::<Value>(call).await {
            Ok(reply) => {
                let revision = reply["revision"].as_i64().expect("a put has a revision");
                let response = ResponseOp {
                    response_put: Some(PutResponse::default().into()),
                    ..ResponseOp::default()
                };
                let response = TxnResponse {
                    header: None,
                    succeeded: true,
                    responses: vec![response],
                };
                client.saw(revision);
                client.book.open().completed.push(Completion {
                    invocation,
                    node,
                    revision,
                    response,
                });
            }
            Err(error) if error.is_definite() => {}
            Err(_) => client.book.open().unanswered.push(invocation),
        }

        let after = client.book.open().newest;
        if let Ok(reply) = http
            .call(rest::get(format!("/v1/kv/range?prefix={PREFIX}")))
            .await
        {
            client.book.open().rest_ranges.push((after, reply));
        }
    }
}
