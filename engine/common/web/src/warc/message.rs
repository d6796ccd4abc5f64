use std::borrow::Cow;

/// An HTTP message stored in a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message<'a> {
    /// The status of a response.
    pub status: Option<u16>,
    /// Its headers.
    pub headers: Vec<(String, String)>,
    /// Its body as it was sent.
    pub body: &'a [u8],
}

pub(super) fn find<'a>(fields: &'a [(String, String)], name: &str) -> Option<&'a str> {
    let found = fields
        .iter()
        .find(|(known, _)| known.eq_ignore_ascii_case(name));
    found.map(|(_, value)| value.as_str())
}

/// Adds a header line to the fields. A line that begins with whitespace continues the previous one.
pub(super) fn push_field(fields: &mut Vec<(String, String)>, line: &[u8]) {
    let line = String::from_utf8_lossy(line);
    match (fields.last_mut(), line.split_once(':')) {
        (Some((_, value)), _) if line.starts_with([' ', '\t']) => value.extend([" ", line.trim()]),
        (_, Some((name, value))) => fields.push((name.trim().into(), value.trim().into())),
        _ => {}
    }
}

impl<'a> Message<'a> {
    pub(super) fn parse(block: &'a [u8]) -> Option<Message<'a>> {
        let mut lines = block.split_inclusive(|byte| *byte == b'\n');
        let first = lines.next()?;
        let mut headers = Vec::new();
        let mut length = first.len();
        for line in lines {
            length += line.len();
            if line.trim_ascii().is_empty() {
                break;
            }
            push_field(&mut headers, line);
        }
        let first = String::from_utf8_lossy(first);
        let status = first
            .split_whitespace()
            .nth(1)
            .and_then(|code| code.parse().ok());
        Some(Message {
            status,
            headers,
            body: &block[length..],
        })
    }

    /// Returns the value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        find(&self.headers, name)
    }

    /// Returns the body with chunked encoding removed. Some tools remove the encoding but leave the header.
    pub fn unchunked(&self) -> Cow<'a, [u8]> {
        let coding = self.header("Transfer-Encoding").unwrap_or_default();
        let is_chunked = coding.to_ascii_lowercase().contains("chunked");
        let joined = is_chunked.then(|| join_chunks(self.body)).flatten();
        joined.map_or(Cow::Borrowed(self.body), Cow::Owned)
    }
}

fn join_chunks(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let (line, after) = rest.split_at(rest.iter().position(|byte| *byte == b'\n')? + 1);
        let size = std::str::from_utf8(line).ok()?.split(';').next()?.trim();
        match usize::from_str_radix(size, 16).ok()? {
            0 => return Some(body),
            size => {
                let (chunk, after) = after.split_at_checked(size)?;
                body.extend_from_slice(chunk);
                rest = after.strip_prefix(b"\r\n")?;
            }
        }
    }
}
