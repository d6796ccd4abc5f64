//! Triton's classification extension.

use crate::Malformed;
use holdfast_tensor::{Data, DataType, Tensor};
use std::cmp::Ordering;

/// Replaces the last dimension with its top `count` classes, each as a string `score:index` or `score:index:label`.
///
/// Ties go to the lower index, and NaN sorts last. Returns all classes if there are fewer than `count`.
pub fn classify(tensor: &Tensor, count: usize, labels: &[String]) -> Result<Tensor, Malformed> {
    let data = tensor.data();
    let datatype = tensor.datatype();
    if matches!(datatype, DataType::Bytes | DataType::Bool) {
        return Err(Malformed(format!(
            "classification requires a numeric output, but this one is {datatype}"
        )));
    }
    let Some((&classes, outer)) = tensor.shape().split_last() else {
        return Err(Malformed(
            "classification requires a class dimension, but this output is a scalar".into(),
        ));
    };
    let count = count.min(classes);
    let mut texts = Vec::new();
    let mut order = Vec::new();
    for start in (0..data.len()).step_by(classes.max(1)) {
        let rank = |a: &usize, b: &usize| compare(data, start + b, start + a).then(a.cmp(b));
        order.clear();
        order.extend(0..classes);
        if count < classes {
            order.select_nth_unstable_by(count, rank);
            order.truncate(count);
        }
        order.sort_unstable_by(rank);
        texts.extend(order.iter().map(|&index| {
            let score = data.show(start + index);
            match labels.get(index) {
                Some(label) => format!("{score}:{index}:{label}").into_bytes(),
                None => format!("{score}:{index}").into_bytes(),
            }
        }));
    }
    Tensor::new([outer, &[count]].concat(), Data::Bytes(texts)).map_err(|error| Malformed(error.0))
}

/// Compares two elements. NaN is less than any number.
fn compare(data: &Data, a: usize, b: usize) -> Ordering {
    match data {
        Data::I64(all) => all[a].cmp(&all[b]),
        Data::U64(all) => all[a].cmp(&all[b]),
        _ => {
            let score = |at| data.number(at).filter(|score| !score.is_nan());
            score(a).partial_cmp(&score(b)).unwrap_or(Ordering::Equal)
        }
    }
}
