//! Tests of the Raft fast lane and its checker.

mod raft_checker;
mod replicas;
