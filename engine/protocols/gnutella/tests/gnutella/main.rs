//! The servent, seen through its bytes and events.

mod bytes;
mod handshake;
mod harness;
mod recorded;
mod routing;
mod tables;
mod words;
