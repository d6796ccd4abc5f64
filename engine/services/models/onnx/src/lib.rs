//! Reads ONNX files, and runs classical models and plain networks with the same bits on every machine.
//!
//! [`describe`] tells what any ONNX file takes, gives and needs. [`Exact`] turns a file into a plan of steps and runs it.
//! A row's result depends neither on the processor nor on the other rows of its batch.

mod budget;
mod dense;
mod describe;
mod exact;
mod file;
mod foreign;
mod kernel;
mod layout;
mod ml;
mod mutant;
mod ops;
mod plan;
mod values;
mod wire;

pub use describe::{Description, describe};
pub use exact::Exact;
pub use mutant::Mutant;
