//! The Query message.

use super::{Cursor, Extensions, WireError};

/// The payload of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Query<'a> {
    /// Flags if [`Query::FLAGS`] is set, otherwise a minimum speed, which servents ignore.
    pub flags: u16,
    /// The search text.
    pub text: &'a [u8],
    /// Hashes and other extensions.
    pub extensions: Extensions<'a>,
}

impl<'a> Query<'a> {
    /// Indicates that the minimum speed field holds flags.
    pub const FLAGS: u16 = 0x8000;
    /// Indicates that the requester is firewalled.
    pub const FIREWALLED: u16 = 0x4000;
    /// The maximum payload size.
    pub const MAX_BYTES: usize = 4 << 10;

    /// Decodes a payload.
    ///
    /// # Errors
    /// Fails if the payload is too long or the search text is unterminated.
    pub fn read(payload: &'a [u8]) -> Result<Query<'a>, WireError> {
        let mut rest = Cursor(payload);
        match (rest.array().map(u16::from_be_bytes), rest.until_zero()) {
            (Some(flags), Some(text)) if payload.len() <= Self::MAX_BYTES => Ok(Query {
                flags,
                text,
                extensions: Extensions(rest.0),
            }),
            _ => Err(WireError::Malformed("query")),
        }
    }

    /// Encodes the payload.
    pub fn to_bytes(self) -> Vec<u8> {
        [
            &self.flags.to_be_bytes(),
            self.text,
            &[0],
            self.extensions.0,
        ]
        .concat()
    }

    /// Returns whether the requester reports being firewalled.
    pub fn is_firewalled(&self) -> bool {
        let both = Self::FLAGS | Self::FIREWALLED;
        self.flags & both == both
    }

    /// Returns the requested number of results, if specified.
    pub fn requested_results(&self) -> Option<u8> {
        Some(self.flags as u8).filter(|count| *count > 0 && self.flags & Self::FLAGS != 0)
    }
}
