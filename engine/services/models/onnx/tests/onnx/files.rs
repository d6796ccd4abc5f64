//! What is said about a file: its description, or why it is refused.

use crate::{cases, writer::*};
use holdfast_onnx::{Exact, describe};
use holdfast_tensor::{Data, ModelError, Runtime, Tensor};

fn error_of(file: &[u8]) -> ModelError {
    Exact.load(file).err().expect("a refusal")
}

#[test]
fn non_onnx_file_error_identifies_the_format() {
    let complete = cases::named("xgb_binary").file;
    for (file, expected) in [
        (&b""[..], "empty"),
        (&complete[..complete.len() / 2], "truncated"),
        (b"\x80\x04\x95\x10\x02sklearn", "pickle"),
        (b"PK\x03\x04....archive/data.pkl", "PyTorch zip file"),
        (b"PK\x03\x04....model.weights.h5", "Keras zip file"),
        (b"\x89HDF\r\n", "HDF5"),
        (b" {\"learner\":{}}", "XGBoost"),
        (b"tree\nversion=v4\n", "LightGBM"),
        (b"\x02\0\0\0\0\0\0\0{}", "safetensors"),
        (b"version https://git-lfs.github.com/spec/v1\n", "Git LFS"),
        (b"a,b\n1,2\n", "not an ONNX model"),
    ] {
        let Err(ModelError::Malformed(reason)) = describe(file) else {
            panic!("{expected} is not refused as malformed");
        };
        assert!(
            reason.contains(expected) && reason.contains("converted to ONNX"),
            "{reason}"
        );
        assert_eq!(error_of(file), ModelError::Malformed(reason));
    }
    assert!((0..complete.len()).all(|end| describe(&complete[..end]).is_err()));
}

#[test]
fn a_model_that_cannot_run_is_described() {
    let branch = attribute("then_branch", bytes(6, node("ml.CastMap x > z", &[])));
    let file = [
        model(&[
            list("w", &[1]),
            value(11, "w", &[1]),
            node("If x > y", &[branch, bytes(3, "choice")]),
        ]),
        bytes(2, "pen"),
        bytes(14, [bytes(1, "owner"), bytes(2, "Ada")].concat()),
    ];
    let description = describe(&file.concat()).unwrap();
    assert_eq!(
        (&*description.producer, &*description.metadata["owner"]),
        ("pen", "Ada")
    );
    assert_eq!(description.signature.inputs.len(), 1);
    assert_eq!(
        description.signature.inputs[0].to_string(),
        "`x` FP32 [-1, 2]"
    );
    assert_eq!(
        description.operators[1],
        ("ai.onnx.ml.CastMap".into(), "0".into())
    );
    let (operator, node) = description.operators[0].clone();
    assert_eq!((&*operator, &*node), ("If", "`choice`"));
    assert_eq!(
        error_of(&file.concat()),
        ModelError::Operator { operator, node }
    );
}

#[test]
fn deep_networks_are_rejected_for_unsupported_operators() {
    let Some(directory) = holdfast_fixtures::public("models") else {
        return;
    };
    for name in cases::FOREIGN {
        let file = std::fs::read(directory.join(format!("{name}.onnx"))).unwrap();
        let ModelError::Operator { operator, node } = error_of(&file) else {
            panic!("{name} is not refused for an operator");
        };
        assert!(
            describe(&file)
                .unwrap()
                .operators
                .contains(&(operator, node))
        );
    }
}

#[test]
fn output_signatures_are_inferred_from_operators() {
    let outputs = describe(&cases::named("lgb_words").file)
        .unwrap()
        .signature
        .outputs;
    assert_eq!(outputs[0].to_string(), "`label` BYTES [-1]");
    assert_eq!(outputs[1].to_string(), "`probabilities` FP32 [-1, 3]");
    assert_eq!(outputs[1].labels, ["low", "mid", "top"]);

    let zip = node("ml.ZipMap x > z", &[ints("classlabels_int64s", &[7, 3])]);
    let description = describe(&model(&[zip, node("Identity z > y", &[])])).unwrap();
    assert_eq!(description.signature.outputs[0].labels, ["7", "3"]);

    let loaded = Exact.load(&model(&[node("Concat x x > y", &[])])).unwrap();
    assert_eq!(
        loaded.signature().outputs[0].to_string(),
        "`y` FP32 [-1, 4]"
    );
}

/// A tree whose two branches lead to these nodes when their tests hold, and else to its leaf.
fn tree(yes: [i64; 2], feature: i64) -> Vec<u8> {
    let modes = ["BRANCH_LEQ", "BRANCH_LEQ", "LEAF"].map(|mode| bytes(9, mode));
    let attributes = [
        ints("nodes_treeids", &[0; 3]),
        ints("nodes_nodeids", &[0, 1, 2]),
        ints("nodes_featureids", &[feature; 3]),
        floats("nodes_values", &[0.0; 3]),
        attribute("nodes_modes", modes.concat()),
        ints("nodes_truenodeids", &[yes[0], yes[1], 0]),
        ints("nodes_falsenodeids", &[2, 2, 0]),
    ];
    node("ml.TreeEnsembleRegressor x > y", &attributes)
}

#[test]
fn invalid_or_unsupported_graphs_are_rejected_at_load() {
    let nest = |inner, _| node("Scan x > y", &[attribute("body", bytes(6, inner))]);
    let fill = |size| vec![list("s", &[size, size]), node("ConstantOfShape s > y", &[])];
    for (parts, expected) in [
        (vec![tree([1, 0], 0)], "a tree has a cycle"),
        (vec![tree([1, 9], 0)], "tree 0 has no node 9"),
        (vec![tree([1, 2], 2)], "the model reads feature 2"),
        (
            vec![list("k", &[1]), node("Add x k > y", &[])],
            "the type INT64",
        ),
        (vec![node("Add x y > y", &[])], "`y` is read before"),
        (vec![node("Add x > y", &[])], "input 1 is missing"),
        (vec![node("Dropout x > z y", &[])], "2 outputs"),
        (fill(1 << 20), "more than 268435456 elements"),
        (fill(1 << 14), "exceeds the compute budget"),
        (vec![(0..2000).fold(Vec::new(), nest)], "nests graphs"),
        (
            vec![bytes(5, [bytes(8, "w"), int(14, 1)].concat())],
            "in one file",
        ),
    ] {
        let reason = error_of(&model(&parts)).to_string();
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn invalid_input_values_cause_a_runtime_error() {
    let cast = node("Cast x > i", &[attribute("to", int(3, 7))]);
    for (last, element, expected) in [
        (
            "Gather k i > y",
            2.0,
            "node 1 (Gather): the index 2 is out of range",
        ),
        ("Div k i > y", 0.0, "division by zero"),
        ("ConstantOfShape i > y", -1.0, "is not a valid shape"),
        ("ConstantOfShape i > y", 1e4, "exceeds the compute budget"),
    ] {
        let file = model(&[list("k", &[5, 6]), cast.clone(), node(last, &[])]);
        let x = Tensor::new(vec![1, 2], Data::F32(vec![element; 2])).unwrap();
        let reason = Exact.load(&file).unwrap().run(&[x]).unwrap_err().0;
        assert!(reason.contains(expected), "{reason}");
    }
}
