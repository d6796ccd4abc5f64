//! The public models give their reference outputs.

use crate::{list, onnxruntime, runtimes};
use holdfast_runtimes::Rten;
use holdfast_tensor::{Data, DataType, Model, ModelError, Runtime, Spec, Tensor};
use serde_json::Value;
use std::{assert_matches, fs, thread};

const CLASSICAL: [&str; 10] = [
    "gbc_even",
    "gbc_wine",
    "gbr_friedman",
    "lin_diabetes",
    "lr_pipe_even",
    "lr_pipe_wine",
    "mixed_columns",
    "mlp_digits",
    "rf_cancer",
    "rf_wine",
];

fn read(name: &str) -> Option<(Vec<u8>, Value)> {
    let directory = holdfast_fixtures::public("models")?;
    let file = |ending: &str| fs::read(directory.join(format!("{name}.{ending}"))).unwrap();
    Some((file("onnx"), serde_json::from_slice(&file("json")).unwrap()))
}

fn map_array<T>(list: &Value, convert: impl Fn(&Value) -> T) -> Vec<T> {
    list.as_array().unwrap().iter().map(convert).collect()
}

fn float(number: &Value) -> f32 {
    number.as_f64().unwrap() as f32
}

fn tensor(json: &Value) -> Tensor {
    let all = &json["data"];
    let data = match DataType::named(json["datatype"].as_str().unwrap()).unwrap() {
        DataType::I64 => Data::I64(map_array(all, |value| value.as_i64().unwrap())),
        DataType::Bytes => Data::Bytes(map_array(all, |value| value.as_str().unwrap().into())),
        _ => Data::F32(map_array(all, float)),
    };
    let shape = map_array(&json["shape"], |size| size.as_u64().unwrap() as usize);
    Tensor::new(shape, data).unwrap()
}

fn expected(spec: &Spec, outputs: &Value) -> Tensor {
    let mut outputs = outputs.as_array().unwrap().iter();
    let json = outputs.find(|output| output["name"] == spec.name).unwrap();
    let Some(maps) = json["zipmap"].as_array() else {
        return tensor(json);
    };
    let all = (maps.iter()).flat_map(|map| spec.labels.iter().map(|label| float(&map[label])));
    Tensor::new(
        vec![maps.len(), spec.labels.len()],
        Data::F32(all.collect()),
    )
    .unwrap()
}

/// Compares to 1e-5, and prints the largest difference.
fn compare(label: &str, found: &Tensor, expected: &Tensor) {
    let differences = (0..expected.data().len().min(found.data().len()))
        .filter_map(|at| Some((found.data().number(at)? - expected.data().number(at)?).abs()));
    println!("{label}: {:.1e}", differences.fold(0.0, f64::max));
    assert_eq!(found.difference(expected, 1e-5), None, "{label}");
}

fn check(label: &str, model: &dyn Model, inputs: &[Tensor], json: &Value) {
    let specs = &model.signature().outputs;
    let found = model.run(inputs).unwrap();
    assert_eq!(found.len(), json["outputs"].as_array().unwrap().len());
    for (spec, found) in specs.iter().zip(&found) {
        compare(label, found, &expected(spec, &json["outputs"]));
    }
}

fn inputs(model: &dyn Model, json: &Value) -> Vec<Tensor> {
    let named = |entry: &Value| (entry["name"].as_str().unwrap().to_owned(), tensor(entry));
    (model.signature().arrange(map_array(&json["inputs"], named))).unwrap()
}

#[test]
fn onnx_runtime_runs_the_classical_models() {
    let Some(runtime) = onnxruntime() else { return };
    for name in CLASSICAL {
        let Some((file, json)) = read(name) else {
            return;
        };
        let model = runtime.load(&file).unwrap();
        check(name, &*model, &inputs(&*model, &json), &json);
    }
}

#[test]
fn rten_rejects_the_classical_models() {
    for name in CLASSICAL {
        let Some((file, _)) = read(name) else { return };
        let error = Rten::new(1).load(&file).err().unwrap();
        let is_named = matches!(&error, ModelError::Operator { operator, .. } if operator.starts_with("ai.onnx.ml."));
        assert!(is_named, "{name}: {error:?}");
    }
}

#[test]
fn concurrent_mlp_runs_match_reference_outputs() {
    let Some((file, json)) = read("mlp_plain") else {
        return;
    };
    let mut runtimes = runtimes();
    runtimes.push(Box::new(Rten::new(2)));
    for runtime in runtimes {
        let model = runtime.load(&file).unwrap();
        let label = format!("mlp_plain, {}", runtime.name());
        let inputs = inputs(&*model, &json);
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..5).for_each(|_| check(&label, &*model, &inputs, &json)));
            }
        });
    }
}

#[test]
fn stateful_voice_activity_detector_matches_reference_outputs() {
    let Some((file, json)) = read("silero_vad_16k") else {
        return;
    };
    let samples = [vec![0.0; 64], map_array(&json["samples"]["data"], float)].concat();
    for runtime in runtimes() {
        let model = runtime.load(&file).unwrap();
        let mut state = Tensor::new(vec![2, 1, 128], Data::F32(vec![0.0; 256])).unwrap();
        let mut speech = Data::F32(Vec::new());
        for window in samples.windows(576).step_by(512) {
            let window = Tensor::new(vec![1, 576], Data::F32(window.to_vec())).unwrap();
            let inputs = vec![("input".into(), window), ("state".into(), state)];
            let outputs = model.run(&model.signature().arrange(inputs).unwrap());
            let [probability, next] = outputs.unwrap().try_into().unwrap();
            speech.extend_from(probability.data(), 0..1);
            state = next;
        }
        let label = format!("silero_vad_16k, {}", runtime.name());
        compare(&label, &list(speech), &tensor(&json["speech_probability"]));
        compare(&label, &state, &tensor(&json["last_state"]));
    }
}

#[test]
fn text_direction_classifier_matches_reference_outputs() {
    let Some((file, json)) = read("text_direction") else {
        return;
    };
    let grey = map_array(&json["grey"]["data"], |value| {
        (float(value) / 255.0 - 0.5) / 0.5
    });
    let channels = grey.chunks(48 * 192).flat_map(|picture| picture.repeat(3));
    let pictures = [Tensor::new(vec![4, 3, 48, 192], Data::F32(channels.collect())).unwrap()];
    for runtime in runtimes() {
        let label = format!("text_direction, {}", runtime.name());
        check(&label, &*runtime.load(&file).unwrap(), &pictures, &json);
    }
}

#[test]
fn truncated_model_is_rejected_as_malformed() {
    let Some((file, _)) = read("mlp_plain") else {
        return;
    };
    for runtime in runtimes() {
        for length in [0, 1, 100, file.len() / 2, file.len() - 1] {
            let error = runtime.load(&file[..length]).err();
            assert_matches!(error, Some(ModelError::Malformed(_)));
        }
    }
}
