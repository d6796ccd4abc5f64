//! The activation functions that both operator domains use.

use holdfast_tensor::DataType;

/// The logistic function.
pub fn logistic(x: f64) -> f64 {
    1.0 / (1.0 + libm::exp(-x))
}

/// Converts lanes of `width` scores to probabilities, with the precision that the type `to` requires.
pub fn softmax(all: &mut [f64], width: usize, to: DataType) {
    for lane in all.chunks_mut(width) {
        let top = (lane.iter()).fold(f64::NEG_INFINITY, |top, x| if *x > top { *x } else { top });
        lane.iter_mut().for_each(|x| *x -= top);
    }
    match to {
        DataType::F64 => all.iter_mut().for_each(|x| *x = libm::exp(*x)),
        _ => (all.iter_mut()).for_each(|x| *x = libm::expf(*x as f32).into()),
    }
    for lane in all.chunks_mut(width) {
        let share = 1.0 / lane.iter().sum::<f64>();
        lane.iter_mut().for_each(|x| *x *= share);
    }
}
