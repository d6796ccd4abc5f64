//! Tests of drift, explanations and agreement, through the public interface.

mod agreement;
mod drift;
mod explain;

use holdfast_tensor::{Data, Spec, Tensor};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

fn floats(width: usize, values: impl IntoIterator<Item = f64>) -> Tensor {
    let values: Vec<f64> = values.into_iter().collect();
    Tensor::new(vec![values.len() / width, width], Data::F64(values)).unwrap()
}

fn texts<T: ToString>(values: impl IntoIterator<Item = T>) -> Tensor {
    let values: Vec<_> = values
        .into_iter()
        .map(|value| value.to_string().into_bytes())
        .collect();
    Tensor::new(vec![values.len()], Data::Bytes(values)).unwrap()
}

fn spec(name: &str, like: &Tensor) -> Spec {
    Spec {
        name: name.to_owned(),
        datatype: like.datatype(),
        shape: None,
        labels: Vec::new(),
    }
}

fn normal(random: &mut ChaCha8Rng) -> f64 {
    let radius = (-2.0 * libm::log(1.0 - random.random::<f64>())).sqrt();
    radius * libm::cos(std::f64::consts::TAU * random.random::<f64>())
}
