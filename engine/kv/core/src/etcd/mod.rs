//! The part of etcd's v3 API that does no I/O: log commands, request checks, users and lease deadlines.

pub mod check;
pub mod command;
pub mod lessor;
pub mod users;
