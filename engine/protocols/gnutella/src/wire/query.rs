//! The query.

use super::{Cursor, Extensions, WireError};

/// The payload of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Query<'a> {
    /// Flags if [`Query::FLAGS`] is set, and otherwise a minimum speed, which nobody obeys.
    pub flags: u16,
    /// The words.
    pub text: &'a [u8],
    /// Hashes and other extensions.
    pub extensions: Extensions<'a>,
}

impl<'a> Query<'a> {
    /// The first field holds flags.
    pub const FLAGS: u16 = 0x8000;
    /// The asker cannot be called.
    pub const FIREWALLED: u16 = 0x4000;
    /// The longest payload.
    pub const MAX_BYTES: usize = 4 << 10;

    /// Reads a payload.
    ///
    /// # Errors
    /// It is too long, or its text has no end.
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

    /// Returns the payload.
    pub fn to_bytes(self) -> Vec<u8> {
        [
            &self.flags.to_be_bytes(),
            self.text,
            &[0],
            self.extensions.0,
        ]
        .concat()
    }

    /// Whether the asker says that it cannot be called.
    pub fn is_firewalled(&self) -> bool {
        let both = Self::FLAGS | Self::FIREWALLED;
        self.flags & both == both
    }

    /// The number of results that the asker wants, if it says so.
    pub fn wanted(&self) -> Option<u8> {
        Some(self.flags as u8).filter(|wanted| *wanted > 0 && self.flags & Self::FLAGS != 0)
    }
}
