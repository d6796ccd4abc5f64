//! The text of the handshake: a first line and headers, as in HTTP.

use crate::wire::text;
use std::net::SocketAddrV4;

/// The longest part of a handshake.
pub const MAX_HEAD_BYTES: usize = 8 << 10;

/// A part of a handshake is too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no empty line within {MAX_HEAD_BYTES} bytes of headers")]
pub struct HeadTooLong;

/// A first line and its headers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The first line.
    pub line: String,
    /// The names in lower case, and their values. Continued lines are joined by a blank, repeated headers by a comma.
    pub headers: Vec<(String, String)>,
}

impl Head {
    /// Returns the head with which `bytes` begin and its length, once its empty line is there. Lines end in CR LF or in LF.
    ///
    /// # Errors
    /// The head is longer than [`MAX_HEAD_BYTES`].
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
        let whole = text(&bytes[..length]);
        let mut lines = whole.lines();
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

    /// Adds a header, and returns its place.
    fn add(&mut self, name: &str, value: &str) -> usize {
        let place = self
            .headers
            .iter()
            .position(|(known, _)| known.eq_ignore_ascii_case(name));
        match place {
            Some(place) => self.headers[place].1.extend([",", value]),
            None => self
                .headers
                .push((name.to_ascii_lowercase(), value.to_owned())),
        }
        place.unwrap_or(self.headers.len() - 1)
    }

    /// Returns the value of a header, whose name may be in any case.
    pub fn get(&self, name: &str) -> Option<&str> {
        let found = self
            .headers
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.trim())
    }

    /// Returns the items of a header that lists them with commas.
    pub fn list(&self, name: &str) -> impl Iterator<Item = &str> {
        let items = self.get(name).unwrap_or("").split(',');
        items.map(str::trim).filter(|item| !item.is_empty())
    }

    /// Whether a header lists this word, with or without a version or a weight.
    pub fn lists(&self, name: &str, word: &str) -> bool {
        let mut words = self
            .list(name)
            .filter_map(|item| item.split(['/', ';']).next());
        words.any(|listed| listed.trim().eq_ignore_ascii_case(word))
    }

    /// Returns the IPv4 addresses that a header lists. Some servents write a time after each.
    pub fn addresses(&self, name: &str) -> impl Iterator<Item = SocketAddrV4> {
        self.list(name)
            .filter_map(|item| item.split_whitespace().next()?.parse().ok())
    }

    /// Returns the code of a first line such as `GNUTELLA/0.6 200 OK` or `HTTP/1.1 206 Partial Content`.
    pub fn status(&self) -> Option<u16> {
        self.line.split_whitespace().nth(1)?.parse().ok()
    }
}
