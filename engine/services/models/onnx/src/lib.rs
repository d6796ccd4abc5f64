//! Reads ONNX files, and runs classical models and simple neural networks with bit-identical results on every machine.
//!
//! [`describe`] reports the inputs, outputs and operators of any ONNX file. [`Exact`] compiles a file into a plan of
//! steps and runs it. A row's result depends neither on the processor nor on the other rows of its batch.
//!
//! [`File`] and [`Writer`] serve other runtimes and converters, which inspect, rewrite and create graphs.

mod activation;
mod analysis;
mod budget;
mod dense;
mod describe;
mod exact;
mod file;
mod foreign;
mod kernel;
mod layout;
mod ml;
mod ops;
mod plan;
mod settings;
mod values;
mod wire;
mod write;

pub use analysis::{Fact, prove_independent_rows};
pub use budget::Budget;
pub use dense::Dense;
pub use describe::{Description, describe};
pub use exact::Exact;
pub use file::{File, Graph, Node};
pub use settings::Settings;
pub use write::{Attribute, Writer, append_metadata, inline_external_data};
