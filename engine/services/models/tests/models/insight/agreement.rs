use crate::insight::{floats, spec, texts};
use holdfast_models::insight::agreement;
use holdfast_tensor::Signature;

#[test]
fn rows_agree_within_the_tolerance_and_only_in_the_same_shape() {
    let nan = f64::NAN;
    let infinity = f64::INFINITY;
    let first = [
        floats(2, [0.5, nan, 1.0, 2.0, 3.0, infinity]),
        texts(["a", "b", "c"]),
        floats(1, [1.0; 3]),
        floats(1, [1.0; 3]),
        floats(1, []),
    ];
    let second = [
        floats(2, [0.500_001, nan, 1.0, 2.5, 3.0, 0.0]),
        texts(["a", "x", "c"]),
        floats(1, [1.0; 2]),
        texts(["1"; 3]),
        floats(1, []),
    ];
    let outputs = first.iter().map(|tensor| spec("y", tensor)).collect();
    let found = agreement(
        &Signature {
            inputs: Vec::new(),
            outputs,
        },
        &first,
        &second,
    );
    let brief: Vec<_> = found
        .iter()
        .map(|output| (output.rows, output.equal_rows, output.largest_difference))
        .collect();
    assert_eq!(
        brief,
        [(3, 1, Some(0.5)), (3, 2, None), (3, 0, None), (3, 0, None)]
    );
    assert_eq!(
        found[0].to_string(),
        "output  rows  equal  mean difference  largest difference\n\
         y          3      1           0.1250              0.5000"
    );
}
