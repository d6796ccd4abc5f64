//! Writes small ONNX files. The numbers are those of the fields in `onnx.proto`.

use holdfast_tensor::DataType;

fn varint(mut value: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
    bytes
}

/// A field with a number.
pub fn number(field: u64, value: u64) -> Vec<u8> {
    [varint(field << 3), varint(value)].concat()
}

/// A field with a text or a message.
pub fn field(field: u64, content: impl AsRef<[u8]>) -> Vec<u8> {
    let content = content.as_ref();
    let length = varint(content.len() as u64);
    [&varint(field << 3 | 2), &length, content].concat()
}

/// A node of the graph. `operator` may begin with a domain, and `more` are further fields.
pub fn node(name: &str, operator: &str, inputs: &[&str], output: &str, more: &[u8]) -> Vec<u8> {
    let (domain, operator) = operator.rsplit_once('.').unwrap_or(("", operator));
    let mut fields: Vec<_> = inputs.iter().map(|input| field(1, input)).collect();
    fields.extend([field(2, output), field(3, name), field(4, operator)]);
    fields.extend([field(7, domain), more.to_vec()]);
    field(1, fields.concat())
}

fn value(name: &str, datatype: DataType, rank: usize) -> Vec<u8> {
    use DataType as T;
    let code = match datatype {
        T::F32 => 1,
        T::U8 => 2,
        T::I8 => 3,
        T::U16 => 4,
        T::I16 => 5,
        T::I32 => 6,
        T::I64 => 7,
        T::Bytes => 8,
        T::Bool => 9,
        T::F16 => 10,
        T::F64 => 11,
        T::U32 => 12,
        T::U64 => 13,
        T::BF16 => 16,
    };
    let sizes = (0..rank).flat_map(|at| field(1, field(2, format!("{name}{at}"))));
    let tensor = [number(1, code), field(2, sizes.collect::<Vec<u8>>())].concat();
    [field(1, name), field(2, field(1, tensor))].concat()
}

/// An input of the graph, with `rank` dimensions of any size.
pub fn input(name: &str, datatype: DataType, rank: usize) -> Vec<u8> {
    field(11, value(name, datatype, rank))
}

/// An output of the graph, with `rank` dimensions of any size.
pub fn output(name: &str, datatype: DataType, rank: usize) -> Vec<u8> {
    field(12, value(name, datatype, rank))
}

/// A file with a graph of these parts.
pub fn model(parts: &[Vec<u8>]) -> Vec<u8> {
    let opsets = [
        ("", 17),
        ("ai.onnx.ml", 1),
        ("com.example", 1),
        ("com.microsoft", 1),
    ];
    let opsets =
        opsets.map(|(domain, version)| field(8, [field(1, domain), number(2, version)].concat()));
    let graph = [field(2, "graph"), parts.concat()].concat();
    [number(1, 8), field(7, graph), opsets.concat()].concat()
}

/// A file whose only node, `only`, makes a list `y` of a list `x`.
pub fn unary(operator: &str, datatype: DataType) -> Vec<u8> {
    let only = node("only", operator, &["x"], "y", &[]);
    model(&[only, input("x", datatype, 1), output("y", datatype, 1)])
}
