//! The binary `engine` as an operator meets it: how it starts, what it refuses, how it stops, what survives.

mod backup;
mod blobs;
mod bounds;
mod cluster;
mod curl;
mod demo;
mod deploy;
mod dht;
mod discovery;
mod doors;
mod encryption;
mod engine;
mod etcd_flags;
mod folder;
mod gnutella;
mod keys;
mod large;
mod life;
mod links;
mod load;
mod members;
mod people;
mod readme;
mod released;
mod schemathesis;
mod service;
