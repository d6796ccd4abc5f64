//! The service on the operating system's host, over loopback.
// These tests write files and open sockets of their own.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod downloads;
mod foreign;
mod names;
mod network;
mod shares;
mod support;
mod uploads;
