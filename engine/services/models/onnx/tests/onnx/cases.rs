//! Models on the disk, with their inputs and the outputs of onnxruntime.

use holdfast_onnx::Exact;
use holdfast_tensor::{Data, DataType, Model, Named, Runtime, Tensor};
use serde_json::Value;
use std::{fs, path::Path};

/// The public models that others trained, which need another runtime.
pub const FOREIGN: [&str; 2] = ["silero_vad_16k", "text_direction"];

pub struct Case {
    pub name: String,
    pub file: Vec<u8>,
    pub inputs: Vec<Named>,
    pub outputs: Vec<Value>,
}

impl Case {
    /// Loads the model.
    pub fn load(&self) -> Box<dyn Model> {
        Exact.load(&self.file).unwrap()
    }

    /// Returns the inputs in the order of the model's signature.
    pub fn arranged(&self, model: &dyn Model) -> Vec<Tensor> {
        model.signature().arrange(self.inputs.clone()).unwrap()
    }
}

/// Returns one of the converted models.
pub fn named(name: &str) -> Case {
    converted()
        .into_iter()
        .find(|case| case.name == name)
        .unwrap()
}

fn number(value: &Value) -> f64 {
    let parsed = value.as_str().map(|text| text.parse().unwrap());
    parsed.or(value.as_f64()).unwrap()
}

/// Reads a tensor. Maps from class to probability become a table with the columns `labels`.
pub fn tensor(json: &Value, labels: &[String]) -> Tensor {
    if let Some(rows) = json["zipmap"].as_array() {
        assert_eq!(rows[0].as_object().unwrap().len(), labels.len());
        let cells =
            (rows.iter()).flat_map(|row| labels.iter().map(|label| number(&row[label]) as f32));
        return Tensor::new(vec![rows.len(), labels.len()], Data::F32(cells.collect())).unwrap();
    }
    let all = json["data"].as_array().unwrap().iter();
    let data = match DataType::named(json["datatype"].as_str().unwrap()).unwrap() {
        DataType::F32 => Data::F32(all.map(|value| number(value) as f32).collect()),
        DataType::F64 => Data::F64(all.map(number).collect()),
        DataType::I64 => Data::I64(all.map(|value| value.as_i64().unwrap()).collect()),
        DataType::I32 => Data::I32(all.map(|value| number(value) as i32).collect()),
        DataType::Bool => Data::Bool(all.map(|value| value.as_bool().unwrap()).collect()),
        DataType::Bytes => Data::Bytes(all.map(|value| value.as_str().unwrap().into()).collect()),
        other => panic!("no fixture has the type {other}"),
    };
    Tensor::new(serde_json::from_value(json["shape"].clone()).unwrap(), data).unwrap()
}

/// Reads the cases of a directory, in the order of their names.
pub fn read(directory: &Path) -> Vec<Case> {
    let mut cases = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        if path.extension().is_none_or(|ending| ending != "onnx") || FOREIGN.contains(&&*name) {
            continue;
        }
        let json = fs::read(path.with_extension("json")).unwrap();
        let json: Value = serde_json::from_slice(&json).unwrap();
        let named = |item: &Value| (item["name"].as_str().unwrap().to_owned(), tensor(item, &[]));
        cases.push(Case {
            name,
            file: fs::read(path).unwrap(),
            inputs: json["inputs"]
                .as_array()
                .unwrap()
                .iter()
                .map(named)
                .collect(),
            outputs: json["outputs"].as_array().unwrap().clone(),
        });
    }
    cases.sort_by(|a, b| a.name.cmp(&b.name));
    cases
}

/// The converted models of `fixtures/models`.
pub fn converted() -> Vec<Case> {
    read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../../fixtures/models"))
}

/// The models of the public data; none where it is absent.
pub fn public() -> Vec<Case> {
    holdfast_fixtures::public("models").map_or_else(Vec::new, |directory| read(&directory))
}
