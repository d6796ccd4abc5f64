//! The servent, seen through its bytes and events.

mod bytes;
mod handshake;
mod recorded;
mod rig;
mod routing;
mod tables;
mod words;
