//! Integration tests of CRDT documents.

mod converge;
mod difference;
mod histories;
mod malformed;
mod shared;
mod yjs;
