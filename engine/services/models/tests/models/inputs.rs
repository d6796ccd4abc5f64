//! The arrangement of a request's tensors.

use holdfast_models::inputs::{Layout, arrange};
use holdfast_tensor::{Data, Tensor, categories::Encoder};

fn adapt(datatype: &str, provided: &[(&str, &[usize], Data)]) -> Result<Data, String> {
    let signature = serde_json::json!({"inputs": [{"name": "x", "datatype": datatype, "shape": [-1, 2]}], "outputs": []});
    let layout = Layout {
        signature: &serde_json::from_value(signature).unwrap(),
        columns: &["months".to_owned(), "fee".to_owned()],
        encoder: &Encoder::default(),
    };
    let named = |(name, shape, data): &(&str, &[usize], Data)| {
        (
            (*name).to_owned(),
            Tensor::new(shape.to_vec(), data.clone()).unwrap(),
        )
    };
    let tensors = arrange(layout, provided.iter().map(named).collect());
    Ok(tensors.map_err(|error| error.0)?.0[0].data().clone())
}

#[test]
fn columns_are_matched_by_name() {
    let fee = ("fee", &[2, 1][..], Data::F64(vec![0.5, 1.5]));
    let months = ("months", &[2][..], Data::I64(vec![3, 4]));
    let rows = Data::F32(vec![3.0, 0.5, 4.0, 1.5]);
    assert_eq!(adapt("FP32", &[fee.clone(), months.clone()]), Ok(rows));
    for (other, message) in [
        (None, "column `months` is missing"),
        (Some(fee.clone()), "specified twice"),
        (
            Some(("month", months.1, months.2)),
            "unknown column `month`",
        ),
        (
            Some(("months", &[1], Data::I64(vec![3]))),
            "must have 2 rows",
        ),
    ] {
        let provided = Vec::from_iter([fee.clone()].into_iter().chain(other));
        let error = adapt("FP32", &provided).unwrap_err();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn a_conversion_keeps_the_values_or_fails() {
    let array = |to, data| adapt(to, &[("input-1", &[1, 2], data)]);
    assert_eq!(
        array("FP32", Data::F64(vec![0.1, 2.0])),
        Ok(Data::F32(vec![0.1, 2.0]))
    );
    assert_eq!(
        array("INT8", Data::F64(vec![-128.0, 2.0])),
        Ok(Data::I8(vec![-128, 2]))
    );
    for (to, data) in [
        ("FP32", Data::F64(vec![0.0, 1e300])),
        ("INT64", Data::F64(vec![0.0, 0.5])),
        ("INT64", Data::F64(vec![0.0, f64::NAN])),
        ("INT64", Data::U64(vec![0, (1 << 53) + 1])),
        ("UINT8", Data::I64(vec![0, -1])),
        ("BOOL", Data::I64(vec![0, 2])),
    ] {
        assert!(
            array(to, data)
                .unwrap_err()
                .starts_with("element 1 of input `x`")
        );
    }
    let error = array("FP32", Data::Bytes(vec![b"1".to_vec(); 2])).unwrap_err();
    assert!(error.contains("has the type BYTES"), "{error}");
}
