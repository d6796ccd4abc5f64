//! The servent, seen through its bytes and events.

mod bytes;
mod handshake;
mod recorded;
mod harness;
mod routing;
mod tables;
mod words;
