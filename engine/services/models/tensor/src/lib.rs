//! Tensors, and what a model takes and gives.
//!
//! A [`Runtime`] loads a file into a [`Model`]. Its [`Signature`] says which [`Tensor`]s it takes, and checks them before
//! anything runs.

mod compat;
mod half;
mod model;
mod signature;
mod tensor;

pub use compat::*;
pub use half::{bf16_from_f32, bf16_to_f32, f16_from_f32, f16_to_f32};
pub use model::{Failed, Model, ModelError, Runtime};
pub use signature::{Mismatch, Named, Signature, Spec};
pub use tensor::{Data, DataType, Tensor};
