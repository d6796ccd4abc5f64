//! The parts of encrypted backups that a build without the feature `encryption` needs too.

/// The first bytes of an encrypted file.
pub const AGE_MAGIC: &[u8] = b"age-encryption.org/";

/// A key that cannot be used. The message never contains the key, which may be a secret.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidKey(pub(super) &'static str);
