//! Runs both runtimes on models with known results, and on files that they must refuse.
#![allow(
    clippy::disallowed_methods,
    reason = "tests read files, and call from several threads"
)]

mod depthwise;
mod files;
mod forms;
mod library;
mod load_errors;
mod references;
mod threads;
mod types;

use holdfast_runtimes::{OnnxRuntime, Rten};
use holdfast_tensor::{Data, Runtime, Tensor};
use std::path::PathBuf;

/// The Python environment with ONNX Runtime, if there is one.
fn installed() -> Option<PathBuf> {
    if holdfast_fixtures::left_out() {
        return None;
    }
    let path = std::env::var_os("HOLDFAST_ONNXRUNTIME");
    if path.is_none() {
        holdfast_fixtures::skip("models on ONNX Runtime: HOLDFAST_ONNXRUNTIME is missing");
    }
    path.map(PathBuf::from)
}

fn onnxruntime() -> Option<OnnxRuntime> {
    Some(OnnxRuntime::open(&installed()?, 1).unwrap())
}

/// The runtimes that are there.
fn runtimes() -> Vec<Box<dyn Runtime>> {
    let mut all: Vec<Box<dyn Runtime>> = vec![Box::new(Rten::new(1))];
    all.extend(onnxruntime().map(|runtime| Box::new(runtime) as _));
    all
}

/// A tensor of one dimension.
fn list(data: Data) -> Tensor {
    Tensor::new(vec![data.len()], data).unwrap()
}
