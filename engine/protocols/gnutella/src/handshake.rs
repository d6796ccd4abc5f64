//! Handshake parsing: an HTTP-style start line and headers.

use crate::wire::text;
use std::net::SocketAddrV4;

/// The maximum size of one handshake message.
pub const MAX_HEAD_BYTES: usize = 8 << 10;

/// The error returned when a handshake message is too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no empty line within {MAX_HEAD_BYTES} bytes of headers")]
pub struct HeadTooLong;

/// A start line and its headers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The start line.
    pub line: String,
    /// Lower-case header names and their values. Continuation lines are joined with a space, repeated headers with a
    /// comma.
    pub headers: Vec<(String, String)>,
}

impl Head {
    /// Parses the head at the start of `bytes` and returns it with its length, or `None` until the terminating empty
    /// line has arrived. Lines end in CRLF or LF.
    ///
    /// # Errors
    /// Fails if the head is longer than [`MAX_HEAD_BYTES`].
    pub fn parse(bytes: &[u8]) -> Result<Option<(Head, usize)>, HeadTooLong> {
        let within = &bytes[..bytes.len().min(MAX_HEAD_BYTES)];
        let ends =
            |end: &usize| within[..*end].ends_with(b"\n\r\n") || within[..*end].ends_with(b"\n\n");
        let mut line_ends = (1..=within.len()).filter(|end| within[end - 1] == b'\n');
        let Some(length) = line_ends.find(ends) else {
            return if within.len() == MAX_HEAD_BYTES {
                Err(HeadTooLong)
            } else {
                Ok(None)
            };
        };
        let decoded = text(&bytes[..length]);
        let mut lines = decoded.lines();
        let mut head = Head {
            line: lines.next().unwrap_or("").to_owned(),
            headers: Vec::new(),
        };
        let mut last: Option<usize> = None;
        for line in lines {
            match (last, line.split_once(':')) {
                (Some(last), _) if line.starts_with([' ', '\t']) => {
                    head.headers[last].1.extend([" ", line.trim()])
                }
                (_, Some((name, value))) => last = Some(head.add(name.trim(), value.trim())),
                _ => last = None,
            }
        }
        Ok(Some((head, length)))
    }

    /// Adds a header and returns its index.
    fn add(&mut self, name: &str, value: &str) -> usize {
        let index = self
            .headers
            .iter()
            .position(|(known, _)| known.eq_ignore_ascii_case(name));
        match index {
            Some(index) => self.headers[index].1.extend([",", value]),
            None => self
                .headers
                .push((name.to_ascii_lowercase(), value.to_owned())),
        }
        index.unwrap_or(self.headers.len() - 1)
    }

    /// Returns the value of a header. The name is case-insensitive.
    pub fn get(&self, name: &str) -> Option<&str> {
        let found = self
            .headers
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.trim())
    }

    /// Returns the items of a comma-separated header.
    pub fn list(&self, name: &str) -> impl Iterator<Item = &str> {
        let items = self.get(name).unwrap_or("").split(',');
        items.map(str::trim).filter(|item| !item.is_empty())
    }

    /// Returns whether a header lists `word`, ignoring any version or weight.
    pub fn lists(&self, name: &str, word: &str) -> bool {
        let mut words = self
            .list(name)
            .filter_map(|item| item.split(['/', ';']).next());
        words.any(|listed| listed.trim().eq_ignore_ascii_case(word))
    }

    /// Returns the IPv4 addresses listed in a header. Some servents append a timestamp to each.
    pub fn addresses(&self, name: &str) -> impl Iterator<Item = SocketAddrV4> {
        self.list(name)
            .filter_map(|item| item.split_whitespace().next()?.parse().ok())
    }

    /// Returns the status code of a start line such as `GNUTELLA/0.6 200 OK` or `HTTP/1.1 206 Partial Content`.
    pub fn status(&self) -> Option<u16> {
        self.line.split_whitespace().nth(1)?.parse().ok()
    }
}
