//! Runs neural networks with rten, or with ONNX Runtime where it is installed.
//!
//! [`Rten`] and [`OnnxRuntime`] are two [`Runtime`](holdfast_tensor::Runtime)s. Both start threads, and the last bits of
//! their results depend on the processor, so no simulation may use them. [`TextRuntime`] adds a tokenizer and
//! pooling to any runtime.

mod guard;
mod native;
mod onnxruntime;
mod operator;
mod pool;
mod text;

pub use native::{Rten, is_on_own_thread};
pub use onnxruntime::{OnnxRuntime, switch_telemetry_off};
pub use text::TextRuntime;
