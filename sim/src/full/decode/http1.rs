//! Decodes one direction of an HTTP/1 connection (RFC 9112).

use super::Parsed;

/// The maximum length of a line.
const MAX_LINE_BYTES: usize = 64 << 10;
/// The number of bytes of a target or body that a label shows.
const EXCERPT_BYTES: usize = 160;

/// Reports a message when it ends. The head and chunks of a streamed body are reported separately, because it may never
/// end.
#[derive(Default)]
pub(super) struct Parser {
    state: State,
    /// The request line, or the request and the status of its response.
    title: String,
    /// The status, if the message is a response.
    status: Option<u16>,
    content_length: Option<usize>,
    is_chunked: bool,
    excerpt: Vec<u8>,
}

#[derive(Clone, Copy, Default)]
enum State {
    #[default]
    StartLine,
    Headers,
    /// This number of bytes remains of the body or chunk.
    Body(usize),
    ChunkSize,
    Trailers,
}

impl Parser {
    /// Parses the start of `bytes`. `request` holds the connection's last request.
    pub(super) fn parse(&mut self, bytes: &[u8], request: &mut String) -> Parsed {
        if let State::Body(remaining) = self.state {
            return self.body(bytes, remaining);
        }
        let window = &bytes[..bytes.len().min(MAX_LINE_BYTES)];
        let Some(end) = window.iter().position(|byte| *byte == b'\n') else {
            return if window.len() < MAX_LINE_BYTES {
                Parsed::Incomplete
            } else {
                Parsed::Invalid
            };
        };

        let line = String::from_utf8_lossy(&bytes[..end]);
        let mut message = None;
        let next = match (self.state, line.trim_end()) {
            (State::StartLine, line) => self.start_line(line, request),
            (State::Headers, "") => {
                let next = self.after_headers(request);
                if !matches!(next, State::Body(1..usize::MAX)) {
                    message = Some(self.title.clone());
                }
                Some(next)
            }
            (State::Headers, line) => self.header(line),
            (State::Trailers, "") => {
                message = Some(format!("{} (end of the body)", self.title));
                Some(State::StartLine)
            }
            // An empty line follows the data of each chunk.
            (State::ChunkSize, line) if !line.is_empty() => chunk_size(line),
            (state, _) => Some(state),
        };
        let Some(next) = next else {
            return Parsed::Invalid;
        };
        self.state = next;
        Parsed::Consumed(end + 1, message)
    }

    fn start_line(&mut self, line: &str, request: &mut String) -> Option<State> {
        *self = Parser::default();
        if let Some(rest) = line.strip_prefix("HTTP/1.") {
            let status = rest.split(' ').nth(1)?.parse().ok()?;
            self.status = Some(status);
            self.title = format!("{request} -> {status}");
        } else {
            let (call, _) = line.rsplit_once(" HTTP/1.")?;
            self.title = excerpt(call.as_bytes());
            request.clone_from(&self.title);
        }
        Some(State::Headers)
    }

    fn header(&mut self, line: &str) -> Option<State> {
        let (name, value) = line.split_once(':')?;
        if name.eq_ignore_ascii_case("content-length") {
            self.content_length = Some(value.trim().parse().ok()?);
        }
        self.is_chunked |= name.eq_ignore_ascii_case("transfer-encoding");
        Some(State::Headers)
    }

    fn after_headers(&self, request: &str) -> State {
        let responds_to_head = self.status.is_some() && request.starts_with("HEAD ");
        if responds_to_head || matches!(self.status, Some(100..200 | 204 | 304)) {
            return State::StartLine;
        }
        if self.is_chunked {
            return State::ChunkSize;
        }
        match (self.status, self.content_length) {
            (_, Some(0)) | (None, None) => State::StartLine,
            (_, Some(length)) => State::Body(length),
            // The body ends with the connection.
            (Some(_), None) => State::Body(usize::MAX),
        }
    }

    fn body(&mut self, bytes: &[u8], remaining: usize) -> Parsed {
        let length = remaining.min(bytes.len());
        // One more byte shows whether the excerpt is complete.
        let capacity = EXCERPT_BYTES + 1 - self.excerpt.len();
        self.excerpt
            .extend_from_slice(&bytes[..length.min(capacity)]);
        if length < remaining {
            self.state = State::Body(remaining - length);
            return Parsed::Consumed(length, None);
        }

        self.state = if self.is_chunked {
            State::ChunkSize
        } else {
            State::StartLine
        };
        let body = excerpt(&std::mem::take(&mut self.excerpt));
        Parsed::Consumed(length, Some(format!("{} {body}", self.title)))
    }
}

fn chunk_size(line: &str) -> Option<State> {
    let digits = line.split(';').next()?;
    Some(match usize::from_str_radix(digits, 16).ok()? {
        0 => State::Trailers,
        size => State::Body(size),
    })
}

/// Returns the start of a text on one line.
fn excerpt(bytes: &[u8]) -> String {
    let start = &bytes[..bytes.len().min(EXCERPT_BYTES)];
    let text = start.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    // The excerpt may end inside a character, which has up to four bytes.
    let is_text =
        start.len() - text.len() < 4 && text.chars().all(|c| !c.is_control() || c.is_whitespace());
    if !is_text {
        return "(binary)".to_owned();
    }
    let ellipsis = if text.len() < bytes.len() { "..." } else { "" };
    Vec::from_iter(text.split_whitespace()).join(" ") + ellipsis
}
