//! Formats a request and its result in one line, for the simulator's failure reports.

use super::{Call, Content, RawResponse, connection::Failed};

/// The maximum number of characters shown of a body.
const MAX_CHARACTERS: usize = 160;

pub(super) fn describe(
    endpoint: &str,
    call: &Call,
    result: &Result<RawResponse, Failed>,
) -> String {
    let body = match &call.body {
        Content::Bytes(bytes) => excerpt(bytes),
        Content::File(file) => format!(" {}", file.path.display()),
    };
    let result = match result {
        Ok(response) => format!("{}{}", response.status.as_u16(), excerpt(&response.body)),
        Err(Failed::BeforeSending(detail)) => format!("not sent ({detail})"),
        Err(Failed::AfterSending(detail)) => format!("no response ({detail})"),
    };
    let node = endpoint.split(':').next().unwrap_or(endpoint);
    format!("{} {}{body} -> {node}: {result}", call.method, call.target)
}

/// Returns the start of a body after a space, or nothing if it is empty.
fn excerpt(body: &[u8]) -> String {
    let Ok(text) = std::str::from_utf8(body) else {
        return format!(" ({} bytes)", body.len());
    };
    let mut characters = text
        .split_whitespace()
        .flat_map(|word| " ".chars().chain(word.chars()));
    let mut excerpt: String = characters.by_ref().take(MAX_CHARACTERS).collect();
    if characters.next().is_some() {
        excerpt.push_str("...");
    }
    excerpt
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::Effect;
    use http::{Method, StatusCode};

    #[test]
    fn call_description_is_a_single_truncated_line() {
        let mut call = Call::new(Method::PUT, "/v1/kv/a", Effect::Command);
        call.body = Content::Bytes("one\n  two".into());
        let response = RawResponse {
            status: StatusCode::OK,
            body: "é".repeat(500).into(),
        };

        let line = describe("node-2:7480", &call, &Ok(response));
        let shown = "é".repeat(MAX_CHARACTERS - 1);
        assert_eq!(
            line,
            format!("PUT /v1/kv/a one two -> node-2: 200 {shown}...")
        );
    }
}
