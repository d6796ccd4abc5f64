//! Files and inputs that a runtime cannot take.

use crate::files::{field, input, model, node, number, output, unary};
use crate::{list, onnxruntime, runtimes};
use holdfast_runtimes::Rten;
use holdfast_tensor::{Data, DataType, ModelError, Runtime};

fn lacks(operator: &str, node: &str) -> Option<ModelError> {
    let operator = operator.to_owned();
    let node = node.to_owned();
    Some(ModelError::Operator { operator, node })
}

#[test]
fn unknown_operator_error_identifies_the_operator_and_node() {
    for runtime in runtimes() {
        for operator in ["Guess", "ai.onnx.ml.Guess", "com.example.Relu"] {
            for name in ["second", ""] {
                let file = model(&[
                    node("first", "Relu", &["x"], "between", &[]),
                    node(name, operator, &["between"], "y", &[]),
                    input("x", DataType::F32, 1),
                    output("y", DataType::F32, 1),
                ]);
                let operators = holdfast_onnx::describe(&file).unwrap().operators;
                let (_, location) = operators.iter().find(|entry| entry.0 == operator).unwrap();
                assert!(location.contains(name));
                assert_eq!(runtime.load(&file).err(), lacks(operator, location));
            }
        }
    }
}

#[test]
fn operator_missing_from_the_build_is_reported() {
    for operator in ["RandomUniformLike", "com.microsoft.FastGelu"] {
        let error = Rten::new(1).load(&unary(operator, DataType::F32)).err();
        assert_eq!(error, lacks(operator, "`only`"));
    }
    let Some(runtime) = onnxruntime() else { return };
    let error = runtime.load(&unary("Erf", DataType::BF16)).err();
    assert_eq!(error, lacks("Erf", "`only`"));
}

#[test]
fn invalid_model_file_is_rejected_as_malformed() {
    let dangling = model(&[
        node("only", "Relu", &["nowhere"], "y", &[]),
        input("x", DataType::F32, 1),
        output("y", DataType::F32, 1),
    ]);
    for runtime in runtimes() {
        for file in [&b"<html>Not found</html>"[..], &[0xff; 64], &dangling] {
            let error = runtime.load(file).err();
            assert!(
                matches!(error, Some(ModelError::Malformed(_))),
                "{}: {error:?}",
                runtime.name()
            );
        }
    }
}

#[test]
fn model_with_external_weights_is_rejected() {
    // Tests run in the package's directory.
    let entry = |key, value| field(13, [field(1, key), field(2, value)].concat());
    let weights = [
        number(1, 8),
        number(2, 2),
        field(8, "w"),
        entry("location", "Cargo.toml"),
        entry("offset", "0"),
        entry("length", "8"),
        number(14, 1),
    ];
    let file = model(&[
        node("only", "Identity", &["w"], "y", &[]),
        field(5, weights.concat()),
        input("x", DataType::U8, 1),
        output("y", DataType::U8, 1),
    ]);
    for runtime in runtimes() {
        assert!(runtime.load(&file).is_err(), "{}", runtime.name());
    }
}

/// Runs an operator of two lists of integers, first with a `b` that fails and then with 1. Returns the failure.
fn fail_and_recover(runtime: &dyn Runtime, operator: &str, b: i64) -> String {
    let file = model(&[
        node("only", operator, &["a", "b"], "y", &[]),
        input("a", DataType::I64, 1),
        input("b", DataType::I64, 1),
        output("y", DataType::I64, 1),
    ]);
    let model = runtime.load(&file).unwrap();
    let a = list(Data::I64(vec![i32::MIN.into(), 5]));
    let run = |b| model.run(&[a.clone(), list(Data::I64(vec![b]))]);
    let failed = run(b).unwrap_err();
    assert!(run(1).is_ok());
    failed.0
}

#[test]
fn an_index_out_of_range_fails_one_run() {
    for runtime in runtimes() {
        let failed = fail_and_recover(&*runtime, "Gather", 2);
        assert!(failed.contains("only"), "{failed}");
    }
}

#[test]
fn a_panic_of_rten_fails_one_run() {
    let failed = fail_and_recover(&Rten::new(1), "Div", -1);
    assert!(
        failed.starts_with("rten panicked: attempt to divide"),
        "{failed}"
    );
}
