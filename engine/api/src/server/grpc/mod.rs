//! gRPC on the client port: routing, keys and scopes, deadlines.
//!
//! A service is added to [`GrpcServices`] with its required scope. Calls pass the same checks as HTTP requests,
//! and rejections are returned as gRPC statuses.

mod call;
mod framing;
mod metered;
mod reflection;

use crate::{
    auth::scope::Access,
    protocol::problem::{Problem, ProblemKind},
    server::{body::ReplyBody, handler::Handler},
};
use holdfast_host::{BoxFuture, Host};
use http::{HeaderMap, Request, Response, Uri, header};
use std::{collections::BTreeMap, convert::Infallible, sync::Arc, time::Duration};
use tonic::{Code, Status, body::Body, codegen::Service, server::NamedService};

pub use call::{Call, Requests};
pub use framing::{Messages, ReadError, response};
pub use metered::MeteredBody;
pub use reflection::Reflection;

type Run = Box<dyn Fn(Request<Body>) -> BoxFuture<'static, Response<Body>> + Send + Sync>;

/// The gRPC services of a node.
#[derive(Default)]
pub struct GrpcServices(
    BTreeMap<&'static str, (Access, Run)>,
    BTreeMap<&'static str, Arc<dyn Handler>>,
);

/// A matched service and the access that it requires.
pub(crate) struct MatchedService<'a> {
    pub access: Access,
    run: &'a Run,
}

impl GrpcServices {
    /// Adds a service that tonic generated.
    #[must_use]
    pub fn with<S>(mut self, access: Access, service: S) -> Self
    where
        S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>
            + NamedService
            + Clone
            + Send
            + Sync
            + 'static,
        S::Future: Send,
    {
        let run: Run = Box::new(move |request| {
            let mut service = service.clone();
            Box::pin(async move {
                let Ok(response) = service.call(request).await;
                response
            })
        });
        self.0.insert(S::NAME, (access, run));
        self
    }

    /// Adds a service implemented by a function. A name of the form `Service/Method` sets the access for a single method.
    #[must_use]
    pub fn with_calls(
        mut self,
        name: &'static str,
        access: Access,
        handler: impl Fn(Request<Body>) -> BoxFuture<'static, Response<Body>> + Send + Sync + 'static,
    ) -> Self {
        self.0.insert(name, (access, Box::new(handler)));
        self
    }

    /// Adds a service that does its own authentication. The dispatcher checks only the origin and the rate limit; the
    /// handler checks keys, enforces deadlines and writes the audit log.
    #[must_use]
    pub fn with_handler(mut self, name: &'static str, handler: Arc<dyn Handler>) -> Self {
        self.1.insert(name, handler);
        self
    }

    /// Finds the handler of a call, if its service was added with one.
    pub(crate) fn handler(&self, path: &str) -> Option<&dyn Handler> {
        let handler = self.1.get(path.split('/').nth(1)?)?;
        Some(&**handler)
    }

    /// Finds the service of a call.
    ///
    /// # Errors
    /// Fails if no service has this name.
    pub(crate) fn find(&self, path: &str) -> Result<MatchedService<'_>, Problem> {
        let name = path.split('/').nth(1).unwrap_or_default();
        let own = self.0.get(path.trim_start_matches('/'));
        let found = own.or_else(|| self.0.get(name));
        found
            .map(|(access, run)| MatchedService {
                access: *access,
                run,
            })
            .ok_or_else(|| {
                let known: Vec<&str> = self
                    .0
                    .keys()
                    .chain(self.1.keys())
                    .copied()
                    .filter(|name| !name.contains('/'))
                    .collect();
                let detail = format!(
                    "gRPC service `{name}` not found (available: {})",
                    known.join(", ")
                );
                Problem::new(ProblemKind::UnknownRoute, detail)
            })
    }
}

/// Returns the name of the method that a request calls.
pub fn method(uri: &Uri) -> &str {
    uri.path().rsplit('/').next().unwrap_or_default()
}

/// Whether a request is a gRPC call.
pub fn is_call(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE);
    content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

impl MatchedService<'_> {
    /// Runs a call, enforcing the client's deadline.
    pub async fn call(&self, host: &Host, request: Request<MeteredBody>) -> Response<ReplyBody> {
        let deadline = timeout(request.headers());
        let future = (self.run)(request.map(Body::new));
        let response = match deadline {
            None => future.await,
            Some(time) => host.timeout(time, future).await.unwrap_or_else(|_| {
                Status::new(Code::DeadlineExceeded, "deadline exceeded").into_http()
            }),
        };
        response.map(ReplyBody::Grpc)
    }
}

/// Parses the `grpc-timeout` header: up to eight digits and a unit.
pub fn timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number: u64 = digits.parse().ok().filter(|_| digits.len() <= 8)?;
    Some(match unit {
        "H" => Duration::from_secs(number * 3600),
        "M" => Duration::from_secs(number * 60),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

/// Converts a problem into a gRPC response: HTTP status 200, with the gRPC code in a header.
pub(crate) fn error_response(problem: &Problem) -> Response<ReplyBody> {
    status(problem).into_http().map(ReplyBody::Grpc)
}

/// Returns the gRPC status for a problem.
pub fn status(problem: &Problem) -> Status {
    use ProblemKind as P;
    let code = match problem.kind {
        P::Unauthenticated => Code::Unauthenticated,
        P::InsufficientScope | P::ForeignOrigin => Code::PermissionDenied,
        P::RateLimited | P::Overloaded | P::QuotaReached | P::TooLarge | P::HeadersTooLarge => {
            Code::ResourceExhausted
        }
        P::UnknownRoute | P::MethodNotAllowed => Code::Unimplemented,
        P::NoLeader | P::Unavailable | P::ReadTimeout | P::OutcomeUnknown => Code::Unavailable,
        P::RequestTimeout => Code::DeadlineExceeded,
        P::NotFound => Code::NotFound,
        P::BadRequest => Code::InvalidArgument,
        _ => Code::Internal,
    };
    Status::new(code, problem.detail.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    #[test]
    fn grpc_timeout_header_is_parsed() {
        for (text, time) in [
            ("5S", Some(Duration::from_secs(5))),
            ("250m", Some(Duration::from_millis(250))),
            ("99999999H", Some(Duration::from_secs(359_999_996_400))),
            ("", None),
            ("5", None),
            ("123456789S", None),
            ("-1S", None),
            ("1\u{e9}", None),
        ] {
            let mut headers = HeaderMap::new();
            let value = HeaderValue::from_bytes(text.as_bytes()).expect("a value");
            headers.insert("grpc-timeout", value);
            assert_eq!(timeout(&headers), time, "{text}");
        }
    }
}
