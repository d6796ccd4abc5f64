//! A client's request, as it is stored in the log.

use serde::{Deserialize, Serialize, Serializer};

/// A client request, validated except for its session.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request<'a> {
    /// The client id.
    pub client: u128,
    /// The client's version.
    pub release: u32,
    /// The session number, or 0 during registration.
    pub session: u64,
    /// The request number within the session.
    pub number: u32,
    /// The checksum of the request.
    pub checksum: u128,
    /// The context of the last reply.
    pub parent: u128,
    /// The operation code.
    pub operation: u8,
    /// The operation's argument, as the client sent it.
    #[serde(serialize_with = "as_bytes")]
    pub body: &'a [u8],
}

/// Copies a batch at once. The encoding is that of a sequence, which serde would write byte by byte.
pub(crate) fn as_bytes<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}
