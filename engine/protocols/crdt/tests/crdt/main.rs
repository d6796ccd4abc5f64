//! Integration tests of CRDT documents.

mod compactness;
mod converge;
mod counts;
mod difference;
mod edits;
mod foreign;
mod grammar;
mod histories;
mod json;
mod malformed;
mod nested;
mod random;
mod reading;
mod shared;
mod updates;
mod yjs;
