//! Handwritten models, intact and corrupt. `../../tests/native_files.py` compares trained ones with their libraries.

use holdfast_boosters::convert;
use holdfast_onnx::Exact;
use holdfast_tensor::{
    Data, DataType, Runtime, Tensor,
    categories::{CATEGORIES_KEY, Categories},
};
use rand::{RngExt, SeedableRng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

/// Both models give 1 if the first feature is below 2, else 2 for the categories 1 and 3 of the second, else 4.
const LIGHTGBM: &str = "tree\nnum_tree_per_iteration=1\nmax_feature_idx=1\nobjective=regression\n\nTree=0\nnum_leaves=3
num_cat=1\nsplit_feature=0 1\nthreshold=1.9 0\ndecision_type=10 1\nleft_child=-1 -2\nright_child=1 -3\nleaf_value=1 2 4
cat_boundaries=0 1\ncat_threshold=10\n\nend of trees\n";
const XGBOOST: &str = r#"{"learner": {"objective": {"name": "reg:squarederror"},
"learner_model_param": {"num_feature": "2", "base_score": "1"},
"gradient_booster": {"name": "gbtree", "model": {"tree_info": [0], "trees": [{
"left_children": [1, -1, 3, -1, -1], "right_children": [2, -1, 4, -1, -1], "split_indices": [0, 0, 1, 0, 0],
"split_conditions": [2.0, 0.0, NaN, 3.0, 1.0], "default_left": [1, 0, 1, 0, 0],
"categories": [1, 3], "categories_nodes": [2], "categories_segments": [0], "categories_sizes": [2]}]}}}}"#;

fn ubjson(value: &Value) -> Vec<u8> {
    let text = |text: &str| {
        [
            b"L",
            &(text.len() as u64).to_be_bytes()[..],
            text.as_bytes(),
        ]
        .concat()
    };
    match value {
        Value::Object(all) => {
            let members = all
                .iter()
                .flat_map(|(key, value)| [text(key), ubjson(value)].concat());
            [vec![b'{'], members.collect(), vec![b'}']].concat()
        }
        Value::Array(all) => [
            vec![b'[', b'#', b'U', all.len() as u8],
            all.iter().flat_map(ubjson).collect(),
        ]
        .concat(),
        Value::String(value) => [vec![b'S'], text(value)].concat(),
        _ => match value.as_i64() {
            Some(number) => vec![b'i', number as u8],
            None => [
                b"d",
                &(value.as_f64().unwrap_or(f64::NAN) as f32).to_be_bytes()[..],
            ]
            .concat(),
        },
    }
}

fn files() -> [Vec<u8>; 4] {
    let parsed = serde_json::from_str(&XGBOOST.replace("NaN", "null")).unwrap();
    let windows = format!("\u{feff}{}", LIGHTGBM.replace('\n', "\r\n"));
    [
        LIGHTGBM.into(),
        windows.into(),
        XGBOOST.into(),
        ubjson(&parsed),
    ]
}

fn predict(file: &[u8]) -> Option<Vec<f64>> {
    let model = Exact.load(&convert(file).ok()??.onnx).ok()?;
    let rows = [1.0, 1.0, f32::NAN, 1.0, 2.0, 3.5, 2.0, 2.0, 2.0, f32::NAN];
    let data = match model.signature().inputs[0].datatype {
        DataType::F32 => Data::F32(rows.into()),
        _ => Data::F64(rows.map(f64::from).into()),
    };
    let output = model
        .run(&[Tensor::new(vec![5, 2], data).unwrap()])
        .ok()?
        .remove(0);
    (0..output.data().len())
        .map(|at| output.data().number(at))
        .collect()
}

#[test]
fn every_format_predicts_the_same() {
    for file in files() {
        assert_eq!(predict(&file).unwrap(), [1.0, 1.0, 2.0, 4.0, 4.0]);
    }
}

#[test]
fn a_truncated_file_is_rejected() {
    for file in files() {
        assert!((30..file.len() - 2).all(|length| convert(&file[..length]).is_err()));
    }
}

#[test]
fn a_corrupt_file_causes_no_panic() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut accepted = 0;
    let frames = [
        lightgbm_frame("[0:1] -1:2", "1", r#"[["a", "b"], [1, 2, 3]]"#),
        ubjson(&xgboost_frame(Some(
            json!({"offsets": [0, 2, 3], "values": b"abc"}),
        ))),
    ];
    for _ in 0..2_000 {
        for mut file in files().into_iter().chain(frames.clone()) {
            for _ in 0..rng.random_range(1..3) {
                let at = rng.random_range(0..file.len());
                let byte = *b"012349- \0\x01\x02\xff".choose(&mut rng).unwrap();
                file.splice(at..at + rng.random_range(0..2), [byte]);
            }
            accepted += usize::from(predict(&file).is_some());
        }
    }
    assert!(accepted > 100, "{accepted}");
}

/// Returns the index and the categories of each categorical feature.
fn categories(file: &[u8]) -> Value {
    let onnx = convert(file).unwrap().unwrap().onnx;
    let metadata = holdfast_onnx::describe(&onnx).unwrap().metadata;
    let Some(stored) = metadata.get(CATEGORIES_KEY) else {
        return json!([]);
    };
    let stored: Categories = serde_json::from_str(stored).unwrap();
    let features = stored.features.iter();
    features
        .map(|feature| json!([feature.index, feature.values]))
        .collect()
}

fn lightgbm_frame(infos: &str, listed: &str, lists: &str) -> Vec<u8> {
    let last = infos.split(' ').count() - 1;
    let header = format!("max_feature_idx={last}\nfeature_infos={infos}");
    let model = LIGHTGBM.replace("max_feature_idx=1", &header);
    format!("{model}\n[categorical_feature: {listed}]\n\npandas_categorical:{lists}\n").into()
}

#[test]
fn lightgbm_category_lists_are_assigned_only_when_unambiguous() {
    let two = r#"[["a", "b"], ["x", "y", "z"]]"#;
    let first = json!(["a", "b"]);
    let second = json!(["x", "y", "z"]);
    for (infos, listed, lists, expected) in [
        (
            "[0:1] -1:1:0 -1:2",
            "1,2",
            two,
            json!([[1, first], [2, second]]),
        ),
        // The first category is constant, or ordered.
        (
            "[0:1] none -1:2",
            "1,2",
            two,
            json!([[1, first], [2, second]]),
        ),
        (
            "[0:9] [0:1] -1:2",
            "2",
            two,
            json!([[1, first], [2, second]]),
        ),
        // Either of two columns can be the ordered one.
        (
            "[0:1] [0:1] -1:2",
            "2",
            two,
            json!([[0, null], [1, null], [2, second]]),
        ),
        // A column of integers is categorical too.
        (
            "-1:70 -1:1 -1:2",
            "0,1,2",
            two,
            json!([[1, first], [2, second]]),
        ),
        (
            "-1:70 [0:1] -1:2",
            "0,2",
            two,
            json!([[1, first], [2, second]]),
        ),
        ("[0:9] -1:70", "1", two, json!([[1, null]])),
        ("[0:9] -1:1", "1", "[[5, true]]", json!([[1, [5.0, 1.0]]])),
        (
            "[0:9] -1:0",
            "1",
            "[[9007199254740993]]",
            json!([[1, ["9007199254740993"]]]),
        ),
        ("[0:9] -1:1", "1", "null", json!([])),
        ("[0:9] -1:1", "1", "[]", json!([])),
    ] {
        let file = lightgbm_frame(infos, listed, lists);
        assert_eq!(categories(&file), expected, "{infos} {lists}");
    }
    assert!(convert(&lightgbm_frame("[0:9] -1:1", "1", r#"[["a", "#)).is_err());
}

fn xgboost_frame(list: Option<Value>) -> Value {
    let mut model: Value = serde_json::from_str(&XGBOOST.replace("NaN", "null")).unwrap();
    let learner = &mut model["learner"];
    learner["feature_names"] = json!(["fee", "store"]);
    learner["feature_types"] = json!(["float", "c"]);
    learner["gradient_booster"]["model"]["cats"] =
        json!(list.map(|list| json!({"enc": [{"offsets": [], "values": []}, list]})));
    model
}

#[test]
fn the_categories_of_xgboost_are_read_if_they_are_intact() {
    for (list, expected) in [
        (
            Some(json!({"type": 15, "values": [20, -3]})),
            json!([20.0, -3.0]),
        ),
        (
            Some(json!({"offsets": [0, 2, 3], "values": b"abc"})),
            json!(["ab", "c"]),
        ),
        (
            Some(json!({"offsets": [0, 1, 2], "values": [-61, -74]})),
            json!(null),
        ),
        (
            Some(json!({"offsets": [0, 9], "values": b"abc"})),
            json!(null),
        ),
        (None, json!(null)),
    ] {
        let model = xgboost_frame(list);
        for file in [model.to_string().into_bytes(), ubjson(&model)] {
            assert_eq!(categories(&file), json!([[1, expected]]), "{model}");
        }
    }
}
