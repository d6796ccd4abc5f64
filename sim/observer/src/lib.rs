//! Shows Holdfast's replicas and their messages in the simulator's timeline.
//!
//! The simulator itself knows nothing of the engine. [`observer`] reports a replica's role to it, so that faults can target
//! the leader, and [`detect_peer_protocol`] lets it name the messages between replicas.

mod labels;
mod observer;
mod peer;

pub use labels::{describe, describe_message, role_name};
pub use observer::{Onlooker, observer};
pub use peer::detect_peer_protocol;
