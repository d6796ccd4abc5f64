//! Converts a [`Problem`] to an HTTP response.

use crate::{protocol::problem::Problem, server::body::ReplyBody};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};

impl Problem {
    /// Builds the response in the format that the client expects. Clients of Elasticsearch, OpenAI and the Open Inference
    /// Protocol can only read plain JSON with an `error` field.
    pub fn into_response_for(self, path: &str, request: &HeaderMap) -> Response<ReplyBody> {
        let accepted = request
            .get(header::ACCEPT)
            .map_or(&[][..], HeaderValue::as_bytes);
        let error = if accepted.starts_with(b"application/vnd.elasticsearch") {
            let mut error = serde_json::json!({"type": self.kind.slug(), "reason": self.detail});
            error["root_cause"] = vec![error.clone()].into();
            error
        } else if path == "/v2" || path.starts_with("/v2/") {
            self.detail.as_str().into()
        } else if path == "/v1/embeddings" {
            serde_json::json!({"message": self.detail, "type": self.kind.slug()})
        } else {
            return self.into_response();
        };
        let json = HeaderValue::from_static("application/json");
        let mut response = self.with("error", error).into_response();
        response.headers_mut().insert(header::CONTENT_TYPE, json);
        response
    }

    /// Builds an `application/problem+json` response.
    pub fn into_response(self) -> Response<ReplyBody> {
        let body = serde_json::to_vec(&self.document()).expect("a problem document encodes");
        let mut response = Response::new(ReplyBody::full(Bytes::from(body)));
        *response.status_mut() = self.kind.status();
        let headers = response.headers_mut();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/problem+json"),
        );
        if self.kind.status() == StatusCode::SERVICE_UNAVAILABLE {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        headers.extend(self.headers);
        response
    }
}
