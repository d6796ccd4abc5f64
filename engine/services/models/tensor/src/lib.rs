//! Tensors and model signatures.
//!
//! A [`Runtime`] loads a file into a [`Model`]. The model's [`Signature`] declares which [`Tensor`]s it accepts, and
//! validates them before a run.

pub mod categories;
mod half;
mod model;
mod signature;
mod tensor;
pub mod text;

pub use half::{bf16_from_f32, bf16_to_f32, f16_from_f32, f16_to_f32};
pub use model::{Failed, Model, ModelError, Runtime};
pub use signature::{Mismatch, Named, Signature, Spec};
pub use tensor::{Data, DataType, Tensor};
