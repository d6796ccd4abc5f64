//! Cross-origin checks, which stop arbitrary web pages from calling a node through a user's browser. A page can send
//! forms and plain text anywhere, but JSON, PUT and DELETE only where the node allows it (CORS). Its mutating requests
//! also carry its origin.

use crate::{
    protocol::problem::{Problem, ProblemKind},
    server::body::ReplyBody,
};
use http::{
    HeaderMap, HeaderValue, Method, Response, StatusCode, header, request::Parts, uri::Authority,
};
use std::net::IpAddr;

/// The number of seconds for which a browser may cache a preflight response.
const PREFLIGHT_MAX_AGE: HeaderValue = HeaderValue::from_static("600");
const METHODS: HeaderValue = HeaderValue::from_static("GET, HEAD, PUT, POST, PATCH, DELETE");

/// The origins allowed to call the node from a browser.
#[derive(Clone, Debug)]
pub struct Origins {
    /// The node's own scheme: `http://` or `https://`.
    pub scheme: &'static str,
    /// Additional origins, such as `https://app.example.com`, or `*` for all.
    pub allowed: Vec<String>,
}

impl Origins {
    /// Checks the `Origin` header of a request.
    ///
    /// # Errors
    /// 403 if the origin is not allowed.
    pub fn check(&self, head: &Parts) -> Result<(), Problem> {
        let mut origins = head.headers.get_all(header::ORIGIN).iter();
        let Some(origin) = origins.next() else {
            return Ok(());
        };
        let origin = String::from_utf8_lossy(origin.as_bytes());
        let is_own = origins.next().is_none() && is_own(head, self.scheme, &origin);
        if is_own || self.listed(head).is_some() {
            return Ok(());
        }
        let detail = format!("origin {origin} is not allowed: it is not listed in http.origins");
        Err(Problem::new(ProblemKind::ForeignOrigin, detail))
    }

    /// Returns the request's origin if it is in the allow list.
    fn listed(&self, head: &Parts) -> Option<HeaderValue> {
        let mut origins = head.headers.get_all(header::ORIGIN).iter();
        let origin = origins.next().filter(|_| origins.next().is_none())?;
        let text = origin.to_str().ok()?;
        let mut allowed = self.allowed.iter();
        let is_allowed = allowed.any(|entry| entry == "*" || entry.eq_ignore_ascii_case(text));
        is_allowed.then(|| origin.clone())
    }

    /// Adds the CORS response headers if the request's origin is in the allow list.
    pub fn allow(&self, head: &Parts, response: &mut HeaderMap) {
        let Some(origin) = self.listed(head) else {
            return;
        };
        response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        let all = HeaderValue::from_static("*");
        response.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, all);
        response.append(header::VARY, HeaderValue::from_static("Origin"));
    }

    /// Responds to a CORS preflight request. Returns `None` for any other request.
    pub fn preflight(&self, head: &Parts) -> Option<Result<Response<ReplyBody>, Problem>> {
        let has_request_method = head
            .headers
            .get(header::ACCESS_CONTROL_REQUEST_METHOD)
            .is_some();
        if head.method != Method::OPTIONS || !has_request_method {
            return None;
        }
        if let Err(problem) = self.check(head) {
            return Some(Err(problem));
        }
        let mut response = Response::new(ReplyBody::Full(None));
        *response.status_mut() = StatusCode::NO_CONTENT;
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, METHODS);
        headers.insert(header::ACCESS_CONTROL_MAX_AGE, PREFLIGHT_MAX_AGE);
        if let Some(requested) = head.headers.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
            headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, requested.clone());
        }
        Some(Ok(response))
    }
}

/// Whether `origin` is the node's own. This can be established only if the node was reached by IP address or as
/// `localhost`.
fn is_own(head: &Parts, scheme: &str, origin: &str) -> bool {
    let named = origin.strip_prefix(scheme).and_then(|o| o.parse().ok());
    named.is_some_and(|named: Authority| {
        // The owner of a domain can point it at this node (DNS rebinding); that is not possible with an address.
        target_authority(head).as_ref() == Some(&named) && is_address(&named)
    })
}

/// Returns the authority that the client used to reach this node.
pub(crate) fn target_authority(head: &Parts) -> Option<Authority> {
    let in_target = head.uri.authority().cloned();
    in_target.or_else(|| head.headers.get(header::HOST)?.to_str().ok()?.parse().ok())
}

pub(crate) fn is_address(authority: &Authority) -> bool {
    let host = authority.host();
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host == "localhost" || host.parse::<IpAddr>().is_ok()
}

/// Rejects a body whose content type is not JSON.
pub fn check_json(head: &Parts) -> Result<(), Problem> {
    let content_type = head.headers.get(header::CONTENT_TYPE);
    let content_type = content_type.map_or("", |content_type| content_type.to_str().unwrap_or(""));
    let media_type = content_type.split(';').next().unwrap_or("").trim();
    if media_type.eq_ignore_ascii_case("application/json") {
        return Ok(());
    }
    Err(Problem::new(
        ProblemKind::UnsupportedMediaType,
        format!("the header Content-Type must be application/json, not `{content_type}`"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_headers(headers: &[(&str, &str)]) -> Result<(), Problem> {
        let mut request = http::Request::post("/v1/kv/txn");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let (head, ()) = request.body(()).expect("a request").into_parts();
        let origins = Origins {
            scheme: "http://",
            allowed: vec!["https://app.example".to_owned()],
        };
        origins.check(&head)
    }

    #[test]
    fn only_same_origin_and_allowlisted_origins_are_accepted() {
        for (host, origin) in [
            ("127.0.0.1:7480", "http://127.0.0.1:7480"),
            ("localhost:7480", "http://localhost:7480"),
            ("[::1]:7480", "http://[::1]:7480"),
        ] {
            assert_eq!(check_headers(&[("host", host), ("origin", origin)]), Ok(()));
        }
        assert_eq!(check_headers(&[("host", "anything")]), Ok(()));
        let listed = ("origin", "https://app.example");
        assert_eq!(check_headers(&[("host", "node.example"), listed]), Ok(()));
        for (host, origin) in [
            ("127.0.0.1:7480", "null"),
            ("127.0.0.1:7480", ""),
            ("127.0.0.1:7480", "http://evil.example"),
            ("127.0.0.1:7480", "http://127.0.0.1:8080"),
            ("127.0.0.1:7480", "https://127.0.0.1:7480"),
            // A name that was made to lead to this node.
            ("evil.example:7480", "http://evil.example:7480"),
        ] {
            let result = check_headers(&[("host", host), ("origin", origin)]);
            let kind = result.expect_err(origin).kind;
            assert_eq!(kind, ProblemKind::ForeignOrigin);
        }
        let own = ("origin", "http://127.0.0.1:7480");
        let twice = check_headers(&[("host", "127.0.0.1:7480"), own, own]);
        assert!(twice.is_err(), "which one?");
    }
}
