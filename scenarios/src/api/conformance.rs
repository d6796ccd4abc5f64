//! Checks a response against its operation's declaration.

use super::{
    catalog::Endpoint,
    compare::Mismatch,
    request::Request,
    schema::Schemas,
    transport::{EVENT_STREAM, Response},
};
use holdfast_api::table::{Caching, Content};
use http::Method;
use serde_json::Value;

/// Checks that the status is declared and, for an error, its problem type.
pub(super) fn check_status(request: &Request<'_>, response: &Response) -> Result<(), Mismatch> {
    let operation = request.endpoint.operation;
    let is_declared = match response.status {
        // This tells a browser not to reconnect (HTML standard, section 9.2.3).
        204 if request.endpoint.is_stream() => request.has_header("Last-Event-ID"),
        206 => request.has_header("Range"),
        304 => operation.reply.caching == Caching::ByTag && request.has_header("If-None-Match"),
        ..400 => response.status == operation.reply.status,
        status => operation.problem_kinds().any(|kind| {
            let has_kind =
                request.method == Method::HEAD || response.problem() == Some(kind.slug());
            has_kind && kind.status() == status
        }),
    };
    if is_declared {
        return Ok(());
    }
    let expected = format!("status {} or a declared error", operation.reply.status);
    Err(Mismatch::new(expected, response))
}

/// Checks that the body has a declared media type and matches its schema.
pub(super) fn check_body(
    schemas: &Schemas,
    request: &Request<'_>,
    response: &Response,
) -> Result<(), Mismatch> {
    let endpoint = request.endpoint;
    if request.method == Method::HEAD || [204, 304].contains(&response.status) {
        return Ok(());
    }
    if !response.is_success() {
        return schemas.check(schemas.named("Problem"), &response.value());
    }
    if matches!(endpoint.operation.reply.content, Content::Bytes) {
        return Ok(());
    }

    let media_type = response.media_type();
    let Some(content) = endpoint.reply_contents().get(media_type) else {
        return Err(Mismatch::new("a declared media type", media_type));
    };
    if !endpoint.is_stream() {
        if media_type != "application/json" {
            return Ok(());
        }
        return schemas.check(&content["schema"], &response.value());
    }

    let text = response.text();
    // The last line may be incomplete.
    let (complete, _) = text.rsplit_once('\n').unwrap_or_default();
    let prefix = if media_type == EVENT_STREAM {
        "data:"
    } else {
        ""
    };
    let mut messages = complete
        .lines()
        .filter_map(|line| line.strip_prefix(prefix));
    messages.try_for_each(|message| check_message(schemas, endpoint, message))
}

/// Checks one message of a stream.
pub(super) fn check_message(
    schemas: &Schemas,
    endpoint: &Endpoint,
    message: &str,
) -> Result<(), Mismatch> {
    let json: Value = serde_json::from_str(message).map_err(|_| Mismatch::new("JSON", message))?;
    schemas.check(&endpoint.reply_contents()[EVENT_STREAM]["schema"], &json)
}
