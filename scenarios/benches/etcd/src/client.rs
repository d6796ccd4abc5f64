//! Unary calls of etcd's API.

use crate::measure::Result;
use bytes::Bytes;
use holdfast_etcd::{
    Call, Message,
    messages::{PutRequest, PutResponse},
};
use holdfast_http::grpc::Channel;

pub async fn send<Q: Message, A: Message + Default>(
    channel: &Channel,
    call: Call<Q, A>,
    request: Q,
) -> Result<A> {
    let response = channel.call(call.method.path(), &request.encode_to_vec());
    Ok(A::decode(response.await?)?)
}

pub fn put_request(key: Bytes, value: Bytes) -> PutRequest {
    PutRequest {
        key,
        value,
        ..PutRequest::default()
    }
}

pub async fn put(channel: &Channel, key: Bytes, value: Bytes) -> Result<PutResponse> {
    send(channel, Call::PUT, put_request(key, value)).await
}
