//! The scenario's ONNX files and their expected outputs.
//!
//! Each file is identified by a mark. It takes features `x` and an index `pick`, and outputs a forest's `label`, a
//! product `y`, and `tag`, which encodes the mark and the index. An index beyond the tag table makes inference fail.

use holdfast_onnx::Exact;
use holdfast_tensor::{Data, Runtime, Tensor};

pub(super) const FEATURES: usize = 24;
pub(super) const PICKS: i64 = 50;
/// Rows whose first feature is at most this have the label 0.
pub(super) const SPLIT: f32 = 0.5;
const FLOAT: u64 = 1;
const INT64: u64 = 7;

/// A protobuf message.
#[derive(Default)]
struct Message(Vec<u8>);

impl Message {
    fn varint(mut self, mut value: u64) -> Message {
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
        self
    }

    fn number(self, field: u64, value: u64) -> Message {
        self.varint(field << 3).varint(value)
    }

    fn bytes(self, field: u64, bytes: impl AsRef<[u8]>) -> Message {
        let mut message = self
            .varint(field << 3 | 2)
            .varint(bytes.as_ref().len() as u64);
        message.0.extend(bytes.as_ref());
        message
    }

    fn texts(self, field: u64, texts: &[&str]) -> Message {
        texts
            .iter()
            .fold(self, |message, text| message.bytes(field, text))
    }

    fn numbers(self, field: u64, values: &[u64]) -> Message {
        values
            .iter()
            .fold(self, |message, value| message.number(field, *value))
    }

    fn floats(self, field: u64, values: &[f32]) -> Message {
        self.bytes(
            field,
            Vec::from_iter(values.iter().flat_map(|value| value.to_le_bytes())),
        )
    }

    fn all(self, field: u64, messages: impl IntoIterator<Item = Message>) -> Message {
        messages
            .into_iter()
            .fold(self, |message, nested| message.bytes(field, nested.0))
    }
}

fn new() -> Message {
    Message::default()
}

/// Describes a tensor with any number of rows.
fn value(name: &str, element: u64, width: Option<u64>) -> Message {
    let sizes = [new().bytes(2, "rows")]
        .into_iter()
        .chain(width.map(|width| new().number(1, width)));
    let tensor = new().number(1, element).all(2, [new().all(1, sizes)]);
    new().bytes(1, name).all(2, [new().all(1, [tensor])])
}

fn node(operator: &str, inputs: &[&str], outputs: &[&str]) -> Message {
    new().texts(1, inputs).texts(2, outputs).bytes(4, operator)
}

/// Builds a single tree with one split, encoded as scikit-learn's converter encodes two-class forests.
fn forest() -> Message {
    let attribute = |name: &str, kind| new().bytes(1, name).number(20, kind);
    let ints = |name, values: &[u64]| attribute(name, 7).numbers(8, values);
    let attributes = [
        ints("nodes_treeids", &[0, 0, 0]),
        ints("nodes_nodeids", &[0, 1, 2]),
        ints("nodes_featureids", &[0, 0, 0]),
        ints("nodes_truenodeids", &[1, 0, 0]),
        ints("nodes_falsenodeids", &[2, 0, 0]),
        attribute("nodes_modes", 8).texts(9, &["BRANCH_LEQ", "LEAF", "LEAF"]),
        attribute("nodes_values", 6).floats(7, &[SPLIT, 0.0, 0.0]),
        ints("class_treeids", &[0, 0]),
        ints("class_nodeids", &[1, 2]),
        ints("class_ids", &[0, 0]),
        attribute("class_weights", 6).floats(7, &[0.25, 0.75]),
        ints("classlabels_int64s", &[0, 1]),
    ];
    node("TreeEnsembleClassifier", &["x"], &["label", "chances"])
        .bytes(7, "ai.onnx.ml")
        .all(5, attributes)
}

fn weights(mark: u32) -> Vec<f32> {
    (0..FEATURES as u32)
        .map(|at| ((mark * 31 + at * 17) % 23) as f32 / 7.0 - 1.5)
        .collect()
}

fn tag(mark: u32, pick: i64) -> f32 {
    (i64::from(mark) * PICKS + pick) as f32
}

pub(super) fn file(mark: u32) -> Vec<u8> {
    let constant = |name: &str, shape: &[u64], values: &[f32]| {
        new()
            .numbers(1, shape)
            .number(2, FLOAT)
            .bytes(8, name)
            .floats(9, values)
    };
    let tags = Vec::from_iter((0..PICKS).map(|pick| tag(mark, pick)));
    let graph = new()
        .all(
            1,
            [
                forest(),
                node("MatMul", &["x", "weights"], &["y"]),
                node("Gather", &["tags", "pick"], &["tag"]),
            ],
        )
        .all(
            5,
            [
                constant("weights", &[FEATURES as u64, 1], &weights(mark)),
                constant("tags", &[PICKS as u64], &tags),
            ],
        )
        .all(
            11,
            [
                value("x", FLOAT, Some(FEATURES as u64)),
                value("pick", INT64, None),
            ],
        )
        .all(
            12,
            [
                value("label", INT64, None),
                value("y", FLOAT, Some(1)),
                value("tag", FLOAT, None),
            ],
        );
    let operators = [
        new().number(2, 18),
        new().bytes(1, "ai.onnx.ml").number(2, 3),
    ];
    new().number(1, 9).all(7, [graph]).all(8, operators).0
}

/// Checks the outputs of the file with this mark. Returns a description of the first error.
pub(super) fn fault(mark: u32, inputs: &[Tensor], outputs: &[Tensor]) -> Option<String> {
    let all = Vec::from_iter(inputs.iter().chain(outputs).map(Tensor::data));
    let [
        Data::F32(x),
        Data::I64(picks),
        Data::I64(labels),
        Data::F32(ys),
        Data::F32(tags),
    ] = &all[..]
    else {
        return Some(format!(
            "expected labels, products and tags, got {outputs:?}"
        ));
    };
    let expected_tags = Vec::from_iter(picks.iter().map(|pick| tag(mark, *pick)));
    if *tags != expected_tags {
        return Some(format!("expected the tags {expected_tags:?}, got {tags:?}"));
    }
    // The reference has no planted bug.
    let _correct = holdfast_planted::select(None);
    let reference = Exact.load(&file(mark)).expect("the file is a model");
    for (row, x) in x.chunks(FEATURES).enumerate() {
        let product: f32 = x
            .iter()
            .zip(weights(mark))
            .map(|(x, weight)| x * weight)
            .sum();
        let label = i64::from(x[0] > SPLIT);
        if labels[row] != label {
            let feature = x[0];
            let got = labels[row];
            return Some(format!(
                "expected label {label} for first feature {feature}, got {got}"
            ));
        }
        if (ys[row] - product).abs() > 1e-4 {
            return Some(format!("expected product {product}, got {}", ys[row]));
        }

        let own = reference.run(&Vec::from_iter(
            inputs.iter().map(|input| input.slice(row..row + 1)),
        ));
        let expected = &own.expect("the row is valid")[1];
        let got = outputs[1].slice(row..row + 1);
        if !expected.is_identical(&got) {
            let expected = expected.data();
            let got = got.data();
            return Some(format!(
                "expected product {expected:?}, as for the row alone, got {got:?}"
            ));
        }
    }
    None
}
