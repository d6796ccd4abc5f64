//! The messages of the Open Inference Protocol, over REST and gRPC.
//!
//! This is version 2 of the protocol, with Triton's extensions for binary tensors and classification. Both [`rest`] and
//! [`grpc`] read a [`Request`] and write a [`Reply`]. What they allocate is proportional to the message, whatever its
//! shapes claim.

mod classify;
pub mod grpc;
mod layout;
mod message;
pub mod rest;

pub use classify::classify;
pub use message::{Malformed, Output, Parameter, Parameters, Reply, Request, Wanted};
