//! Integration tests of CRDT documents.

mod converge;
mod difference;
mod histories;
mod json;
mod malformed;
mod nested;
mod shared;
mod updates;
mod yjs;
