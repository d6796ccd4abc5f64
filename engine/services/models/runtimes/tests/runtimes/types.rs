//! Tensors have the types and the order of the signature.

use crate::files::{field, input, model, node, number, output, unary};
use crate::{list, onnxruntime, runtimes};
use holdfast_runtimes::Rten;
use holdfast_tensor::{Data, DataType, ModelError, Runtime, Tensor};

#[test]
fn every_datatype_round_trips_or_is_rejected_at_load() {
    use DataType as T;
    let beyond_rten = [T::U16, T::U32, T::U64, T::I16, T::BF16, T::Bytes];
    for runtime in runtimes() {
        for &datatype in DataType::ALL {
            let model = runtime.load(&unary("Identity", datatype));
            if runtime.name() == "rten" && beyond_rten.contains(&datatype) {
                assert!(
                    matches!(model, Err(ModelError::Unsupported(_))),
                    "{datatype}"
                );
                continue;
            }
            let some = match datatype {
                T::Bytes => Data::Bytes(vec!["grün".into(), Vec::new()]),
                T::F64 => Data::F64(vec![-1.5, f64::INFINITY]),
                T::I64 => Data::I64(vec![i32::MIN.into(), i32::MAX.into()]),
                _ => Data::from_raw(datatype, &[1, 0, 0xc0, 0x3f, 0, 7, 0x80, 0xbf]).unwrap(),
            };
            let model = model.unwrap();
            for data in [some, Data::zeros(datatype, 0)] {
                let inputs = [list(data)];
                assert_eq!(model.run(&inputs).unwrap(), inputs);
            }
        }
    }
}

#[test]
fn rten_fails_for_values_beyond_32_bits() {
    for (data, expected) in [
        (Data::I64(vec![1, 1 << 31]), "is 2147483648, which"),
        (Data::F64(vec![1.0, -1e300]), "is -1e300, which"),
    ] {
        let model = Rten::new(1).load(&unary("Identity", data.datatype()));
        let failed = model.unwrap().run(&[list(data)]).unwrap_err().0;
        assert!(
            failed.contains(&format!("element 1 of input `x` {expected}")),
            "{failed}"
        );
    }
}

#[test]
fn outputs_come_in_the_order_of_the_signature() {
    let file = model(&[
        node("turn", "Transpose", &["x"], "a", &[]),
        node("compare", "Less", &["x", "a"], "b", &[]),
        input("x", DataType::I64, 2),
        output("b", DataType::Bool, 2),
        output("a", DataType::I64, 2),
    ]);
    let square = |data| Tensor::new(vec![2, 2], data).unwrap();
    let less = square(Data::Bool(vec![false, true, false, false]));
    let expected = [less, square(Data::I64(vec![1, 3, 2, 4]))];
    for runtime in runtimes() {
        let inputs = [square(Data::I64(vec![1, 2, 3, 4]))];
        assert_eq!(runtime.load(&file).unwrap().run(&inputs).unwrap(), expected);
    }
}

#[test]
fn onnx_runtime_rejects_invalid_utf8_and_nul_bytes() {
    let Some(runtime) = onnxruntime() else { return };
    let model = runtime.load(&unary("Identity", DataType::Bytes)).unwrap();
    for bytes in [b"a\xff", b"a\0"] {
        let inputs = [list(Data::Bytes(vec![Vec::new(), bytes.to_vec()]))];
        let failed = model.run(&inputs).unwrap_err().0;
        assert!(failed.starts_with("input `x`: element 1 must"), "{failed}");
    }
}

#[test]
fn maps_become_columns_in_the_order_of_the_labels() {
    let Some(runtime) = onnxruntime() else { return };
    let labels = [
        field(1, "classlabels_strings"),
        number(20, 8),
        field(9, "yes"),
        field(9, "no"),
    ];
    let map = [number(1, 8), field(2, field(1, number(1, 1)))].concat();
    let maps = field(4, field(1, field(5, map)));
    let file = model(&[
        node(
            "zip",
            "ai.onnx.ml.ZipMap",
            &["x"],
            "y",
            &field(5, labels.concat()),
        ),
        input("x", DataType::F32, 2),
        field(12, [field(1, "y"), field(2, maps)].concat()),
    ]);
    let model = runtime.load(&file).unwrap();
    assert_eq!(model.signature().outputs[0].labels, ["yes", "no"]);
    for all in [vec![0.25, 0.75, 1.0, 0.0], Vec::new()] {
        let inputs = [Tensor::new(vec![all.len() / 2, 2], Data::F32(all)).unwrap()];
        assert_eq!(model.run(&inputs).unwrap(), inputs);
    }
}
