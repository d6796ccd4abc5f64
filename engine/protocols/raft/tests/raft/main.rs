//! Raft against public test data, by hand, at random, and as bytes.
#![allow(clippy::disallowed_methods, reason = "a test reads its fixtures")]

mod bytes;
mod catch_up;
mod cluster;
mod election_safety;
mod eviction;
mod facts;
mod group;
mod interaction;
mod joining;
mod limits;
mod quorum;
mod random;
mod reads;
mod rest;
mod script;
mod validation;
mod world;
