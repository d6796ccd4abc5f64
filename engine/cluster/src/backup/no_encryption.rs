//! Stands in for `encryption.rs` in a build without the feature `encryption`, and rejects every key.

use super::InvalidKey;
use std::io::{self, Read};

const UNSUPPORTED: &str = "this build lacks the Cargo feature `encryption`";

/// An empty list of public keys.
#[derive(Default)]
pub struct Recipients(());

impl Recipients {
    /// Accepts only an empty list.
    pub fn parse(keys: &[String]) -> Result<Recipients, InvalidKey> {
        match keys {
            [] => Ok(Recipients::default()),
            _ => Err(InvalidKey(UNSUPPORTED)),
        }
    }

    /// Returns the extension of a backup's file name.
    pub fn extension(&self) -> &'static str {
        "backup"
    }

    /// Starts a file.
    pub fn encrypt(&self) -> io::Result<Encryption> {
        Ok(Encryption)
    }
}

/// Passes a backup's bytes through.
pub struct Encryption;

impl Encryption {
    /// Adds bytes of the backup, and returns the next bytes of the file.
    pub fn update(&mut self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        Ok(bytes.to_vec())
    }

    /// Returns the last bytes of the file.
    pub fn finish(self) -> io::Result<Vec<u8>> {
        Ok(Vec::new())
    }
}

/// An empty list of private keys.
#[derive(Default)]
pub struct Identities(());

impl Identities {
    pub(super) fn is_empty(&self) -> bool {
        true
    }

    pub(super) fn decrypt<R: Read>(&self, _file: R) -> io::Result<R> {
        Err(io::Error::other(UNSUPPORTED))
    }
}
