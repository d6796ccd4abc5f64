//! The production functions that checkers and Byzantine nodes use, without the planted bug.

use holdfast_kademlia::{
    Id,
    krpc::{Malformed, Message},
    secure_id,
};
use holdfast_planted::select;
use std::net::IpAddr;

/// See [`Message::decode`].
pub(crate) fn decode(datagram: &[u8]) -> Result<Message<'_>, Malformed<'_>> {
    let _correct = select(None);
    Message::decode(datagram)
}

/// See [`secure_id::is_valid`].
pub(crate) fn is_secure_id(id: Id, ip: IpAddr) -> bool {
    let _correct = select(None);
    secure_id::is_valid(id, ip)
}
