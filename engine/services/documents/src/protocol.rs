//! The messages of the Yjs providers. `y-websocket` defines the basic ones. y-sweet adds [`SAVE_STATUS`], and Hocuspocus adds others
//! and puts the document's name before each.

use bytes::Bytes;
use holdfast_crdt::{put_buffer, put_number};

pub const SYNC: u64 = 0;
pub const AWARENESS: u64 = 1;
pub const AUTH: u64 = 2;
pub const QUERY_AWARENESS: u64 = 3;
/// Hocuspocus: one document of a socket is closed.
pub const CLOSE: u64 = 7;
/// Hocuspocus: an update was stored (1) or rejected (0).
pub const SYNC_STATUS: u64 = 8;
/// y-sweet: the server echoes this message once it has stored all earlier updates.
pub const SAVE_STATUS: u64 = 102;

/// The kinds of [`SYNC`].
pub const STEP_1: u64 = 0;
pub const STEP_2: u64 = 1;
pub const UPDATE: u64 = 2;

/// The kind of [`AUTH`] in `y-websocket`.
pub const READ_ONLY: u64 = 0;
/// The kinds of [`AUTH`] in Hocuspocus.
pub const TOKEN: u64 = 0;
pub const DENIED: u64 = 1;
pub const AUTHENTICATED: u64 = 2;

/// An empty awareness update, which keeps a connection alive.
pub const HEARTBEAT: Bytes = Bytes::from_static(&[1, 1, 0]);

/// A WebSocket close code and reason.
#[derive(Clone, Copy)]
pub struct Close(pub u16, pub &'static str);

impl Close {
    pub const MALFORMED: Close = Close(4400, "invalid document update");
    pub const DELETED: Close = Close(
        4404,
        "the document was deleted: start again with a new local copy",
    );
    pub const TOO_LARGE: Close = Close(4413, "too large: the limit is 32 MiB per document");
    pub const UNAUTHORIZED: Close =
        Close(1008, "the token or API key is missing or no longer valid");
    pub const REOPENING: Close = Close(1012, "the document is being reopened");
    pub const OVERLOADED: Close = Close(1013, "the node cannot store or deliver more edits now");

    /// Returns whether the client must not reconnect.
    pub fn is_final(self) -> bool {
        (4400..4500).contains(&self.0)
    }
}

/// A message in two parts, of which the second may be shared.
#[derive(Clone)]
pub struct Parts {
    pub head: Bytes,
    pub body: Bytes,
}

impl From<Bytes> for Parts {
    fn from(body: Bytes) -> Parts {
        let head = Bytes::new();
        Parts { head, body }
    }
}

/// Encodes a message: type numbers, then a length-prefixed body.
pub fn message(kind: &[u64], body: &[u8]) -> Bytes {
    let mut out = Vec::new();
    for number in kind {
        put_number(&mut out, *number);
    }
    put_buffer(&mut out, body);
    out.into()
}
