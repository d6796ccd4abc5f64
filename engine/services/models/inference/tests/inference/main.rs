//! Tests of the Open Inference Protocol's messages.
#![allow(clippy::disallowed_methods, reason = "recordings are files")]

mod forms;
mod recorded;
mod round_trips;

use holdfast_tensor::{Data, Tensor};

fn tensor(shape: &[usize], data: Data) -> Tensor {
    Tensor::new(shape.to_vec(), data).unwrap()
}
