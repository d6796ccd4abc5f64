//! Client support for typed operations.

use super::{Call, Client, ClientError, Effect, RawResponse, decode};
use crate::{
    operation::{
        table::{self, Operation},
        typed::{self, Typed},
    },
    protocol::idempotency::IDEMPOTENCY_KEY_HEADER,
};
use bytes::Bytes;
use http::{HeaderName, header};
use rand_chacha::rand_core::Rng;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

impl Client {
    /// Calls an operation. A mutating call gets its own `Idempotency-Key`, so it is applied at most once.
    pub async fn ask<T: Typed>(&self, request: &T::Request) -> Result<T::Reply, ClientError> {
        let operation = const { T::OPERATION.without_schemas() };
        self.ask_at(T::PATH, &operation, typed::members(request))
            .await
    }

    /// Calls the operation at `path` in the route table with the given request fields.
    pub async fn ask_at<R: DeserializeOwned>(
        &self,
        path: &str,
        operation: &Operation,
        members: Map<String, Value>,
    ) -> Result<R, ClientError> {
        let (target, body) = typed::request(path, operation, members);
        let is_read = operation.effect == table::Effect::Read;
        let effect = if is_read {
            Effect::Read
        } else {
            Effect::Command
        };
        let mut call = Call::new(operation.method.clone(), target, effect);
        if let Some(body) = body {
            call.body = Bytes::from(body).into();
            let json = (header::CONTENT_TYPE, "application/json".to_owned());
            call.headers.push(json);
        }
        if is_read {
            self.call(call).await
        } else {
            decode(&self.once(call).await?)
        }
    }

    /// Sends a command with its own `Idempotency-Key`, so it is applied at most once.
    pub async fn once(&self, mut call: Call) -> Result<RawResponse, ClientError> {
        let key = {
            let mut rng = self.shared.rng.lock().expect("lock poisoned");
            u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64())
        };
        let name = HeaderName::from_static(IDEMPOTENCY_KEY_HEADER);
        call.headers.push((name, format!("\"{key:032x}\"")));
        self.with_retries(&call, None).await
    }
}
