//! Writes small ONNX files.

fn varint(mut value: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
    bytes
}

pub fn int(field: u64, value: i64) -> Vec<u8> {
    [varint(field << 3), varint(value as u64)].concat()
}

pub fn bytes(field: u64, value: impl AsRef<[u8]>) -> Vec<u8> {
    let value = value.as_ref();
    [&varint(field << 3 | 2), &varint(value.len() as u64), value].concat()
}

/// An attribute of a node.
pub fn attribute(name: &str, value: Vec<u8>) -> Vec<u8> {
    bytes(5, [bytes(1, name), value].concat())
}

pub fn ints(name: &str, all: &[i64]) -> Vec<u8> {
    attribute(name, all.iter().flat_map(|value| int(8, *value)).collect())
}

pub fn floats(name: &str, all: &[f32]) -> Vec<u8> {
    let raw: Vec<u8> = all.iter().flat_map(|value| value.to_le_bytes()).collect();
    attribute(name, bytes(7, raw))
}

/// A node of a graph, from a line such as `Add a b > c`. `ml.` before the operator stands for its domain.
pub fn node(line: &str, attributes: &[Vec<u8>]) -> Vec<u8> {
    let mut words = line.split(' ');
    let mut all = attributes.concat();
    let mut field = 1;
    let operator = words.next().unwrap();
    all.extend(match operator.strip_prefix("ml.") {
        Some(operator) => [bytes(4, operator), bytes(7, "ai.onnx.ml")].concat(),
        None => bytes(4, operator),
    });
    for word in words {
        match word {
            ">" => field = 2,
            name => all.extend(bytes(field, name)),
        }
    }
    bytes(1, all)
}

/// An initializer that is a list of integers.
pub fn list(name: &str, all: &[i64]) -> Vec<u8> {
    let data = all.iter().flat_map(|value| int(7, *value)).collect();
    bytes(
        5,
        [int(1, all.len() as i64), int(2, 7), bytes(8, name), data].concat(),
    )
}

/// An input (field 11) or output (field 12) of floats.
pub fn value(field: u64, name: &str, shape: &[i64]) -> Vec<u8> {
    let sizes: Vec<u8> = shape
        .iter()
        .flat_map(|size| bytes(1, int(1, *size)))
        .collect();
    let tensor = bytes(1, [int(1, 1), bytes(2, sizes)].concat());
    bytes(field, [bytes(1, name), bytes(2, tensor)].concat())
}

/// A model from `x` to `y`, both declared with two columns.
pub fn model(parts: &[Vec<u8>]) -> Vec<u8> {
    let graph = [
        parts.concat(),
        value(11, "x", &[-1, 2]),
        value(12, "y", &[-1, 2]),
    ];
    [int(1, 9), bytes(7, graph.concat()), bytes(8, int(2, 18))].concat()
}
