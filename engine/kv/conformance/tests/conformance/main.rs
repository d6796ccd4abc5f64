//! The built engine, held against the real etcd and its clients.
//!
//! With `HOLDFAST_CHECK_ETCD=1` the real etcd takes the place of the engine. Every test but those of `interfaces` and `migration` passes then, too, which shows that the tests
//! expect what etcd does.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "these tests start processes"
)]

mod bad_input;
mod differential;
mod etcdctl;
mod interfaces;
mod libraries;
mod migration;
mod server;
