//! Web archives (WARC 1.1, ISO 28500): [`Record::to_gzip`] writes a record, and a [`Reader`] reads a file.
//!
//! Each record is a separate gzip member, so that tools can seek to it.

mod message;
mod read;

pub use message::Message;
pub use read::{Reader, WarcError};

use data_encoding::{BASE32, HEXLOWER};
use sha1::{Digest, Sha1};
use sha2::Sha256;

/// The `WARC-Profile` of a revisit for which the server returned 304.
pub const NOT_MODIFIED: &str = "http://netpreserve.org/warc/1.1/revisit/server-not-modified";

/// One record of an archive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// Its header fields, without `Content-Length`.
    pub fields: Vec<(String, String)>,
    /// Its content.
    pub block: Vec<u8>,
}

/// Formats 128 random bits as a record id.
pub fn record_id(random: u128) -> String {
    let hex = format!("{random:032x}");
    let [a, b, c, d, e] = [0..8, 8..12, 13..16, 17..20, 20..32].map(|part| &hex[part]);
    format!("<urn:uuid:{a}-{b}-4{c}-8{d}-{e}>")
}

/// Returns the digest of a block or a payload.
pub fn sha1(bytes: &[u8]) -> String {
    format!("sha1:{}", BASE32.encode(&Sha1::digest(bytes)))
}

/// Verifies bytes against a base32 or hexadecimal digest. A digest with an unknown algorithm passes.
fn matches(digest: &str, bytes: &[u8]) -> bool {
    let (algorithm, expected) = digest.split_once(':').unwrap_or_default();
    let hash = match algorithm.to_ascii_lowercase().as_str() {
        "sha1" | "sha-1" => Sha1::digest(bytes).to_vec(),
        "sha256" | "sha-256" => Sha256::digest(bytes).to_vec(),
        _ => return true,
    };
    let is_match = |written: String| {
        let [written, expected] = [&written, expected].map(|text| text.trim_end_matches('='));
        written.eq_ignore_ascii_case(expected)
    };
    is_match(BASE32.encode(&hash)) || is_match(HEXLOWER.encode(&hash))
}

/// The reason why a record is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidRecord {
    /// A required field is missing.
    #[error("it has no {0}")]
    MissingField(&'static str),
    /// `WARC-Block-Digest` is wrong.
    #[error("its block digest does not match")]
    BlockDigest,
    /// `WARC-Payload-Digest` is wrong.
    #[error("its payload digest does not match")]
    PayloadDigest,
}

impl Record {
    /// Creates a record with the fields common to all types. `date` is an RFC 3339 timestamp in UTC.
    pub fn new(kind: &str, id: &str, date: &str, content_type: &str, block: Vec<u8>) -> Record {
        let digest = sha1(&block);
        let fields = Vec::new();
        Record { fields, block }
            .with("WARC-Type", kind)
            .with("WARC-Record-ID", id)
            .with("WARC-Date", date)
            .with("Content-Type", content_type)
            .with("WARC-Block-Digest", &digest)
    }

    /// Adds a field.
    #[must_use]
    pub fn with(mut self, name: &str, value: &str) -> Record {
        self.fields
            .push((name.to_owned(), value.replace(['\r', '\n'], " ")));
        self
    }

    /// Adds the payload digest for the HTTP body in the block.
    #[must_use]
    pub fn with_payload(self, body: &[u8]) -> Record {
        self.with("WARC-Payload-Digest", &sha1(body))
    }

    /// Returns the value of a field.
    pub fn field(&self, name: &str) -> Option<&str> {
        message::find(&self.fields, name)
    }

    /// Returns the record type, such as `response`.
    pub fn kind(&self) -> &str {
        self.field("WARC-Type").unwrap_or_default()
    }

    /// Returns the target URL, without the angle brackets that version 1.0 uses.
    pub fn target(&self) -> Option<&str> {
        Some(self.field("WARC-Target-URI")?.trim_matches(['<', '>']))
    }

    /// Returns the HTTP message in the block, if any.
    pub fn message(&self) -> Option<Message<'_>> {
        let is_http = self.field("Content-Type")?.starts_with("application/http");
        Message::parse(&self.block).filter(|_| is_http)
    }

    /// Checks the required fields and the digests.
    pub fn validate(&self) -> Result<(), InvalidRecord> {
        let needed = ["WARC-Type", "WARC-Record-ID", "WARC-Date"];
        if let Some(name) = needed.iter().find(|name| self.field(name).is_none()) {
            return Err(InvalidRecord::MissingField(name));
        }
        let block = self.field("WARC-Block-Digest");
        if block.is_some_and(|digest| !matches(digest, &self.block)) {
            return Err(InvalidRecord::BlockDigest);
        }
        // The payload of revisit and segmented records is in other records.
        let is_whole = self.kind() != "revisit" && self.field("WARC-Segment-Number").is_none();
        let Some(digest) = self.field("WARC-Payload-Digest").filter(|_| is_whole) else {
            return Ok(());
        };
        // Tools disagree on whether the payload includes the chunked encoding.
        let fits = match self.message() {
            Some(message) => matches(digest, message.body) || matches(digest, &message.unchunked()),
            None => matches(digest, &self.block),
        };
        if !fits {
            return Err(InvalidRecord::PayloadDigest);
        }
        Ok(())
    }

    /// Serializes the record without compression.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut head = String::from("WARC/1.1\r\n");
        for (name, value) in &self.fields {
            head.extend([name, ": ", value, "\r\n"]);
        }
        head += &format!("Content-Length: {}\r\n\r\n", self.block.len());
        [head.as_bytes(), &self.block, b"\r\n\r\n"].concat()
    }

    /// Serializes the record as a gzip member.
    pub fn to_gzip(&self) -> Vec<u8> {
        crate::gzip::zipped(&self.to_bytes())
    }
}
