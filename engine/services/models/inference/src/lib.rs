//! The messages of the Open Inference Protocol, over REST and gRPC.
//!
//! Implements version 2 of the protocol, with Triton's binary tensor and classification extensions. Both [`rest`] and
//! [`grpc`] read a [`Request`] and write a [`Reply`]. Allocation is proportional to the message size, regardless of the
//! declared shapes.

mod classify;
pub mod grpc;
mod layout;
mod message;
pub mod rest;

pub use classify::classify;
pub use message::{
    Malformed, Output, Parameter, Parameters, Reply, Request, RequestedOutput, WARNING,
};
