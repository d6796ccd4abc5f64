//! Tests that use the simulator, or the parts of these scenarios.

mod etcd;
mod gnutella;
mod groups;
