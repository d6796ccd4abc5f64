//! The row format of KServe's V1 protocol and of TensorFlow Serving: `instances` in, `predictions` out.

use super::{
    cursor::Cursor,
    elements::{self, Nesting},
    read::{finish, split},
    tensor_json,
};
use crate::{
    Malformed, Output, Reply, Request,
    message::{excerpt, unsupported},
};
use holdfast_tensor::{DataType, Named, Tensor};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// The name of the input if instances are not objects.
const UNNAMED: &str = "input-0";
const BODY: &str =
    r#"a body such as {"instances": [[0.5, 3]]} or {"instances": [{"a": 0.5, "b": 3}]}"#;

/// Reads a request. An instance is a row of the only input, or an object with a row of each input or column.
pub fn read_instances(body: &[u8]) -> Result<Request, Malformed> {
    let (mut cursor, _) = split(body, None)?;
    let mut inputs = None;
    cursor.object(BODY, |cursor, member| match member {
        "instances" if inputs.is_none() => instances(cursor).map(|read| inputs = Some(read)),
        _ => Err(unsupported("field", member)),
    })?;
    finish(cursor, None)?;
    Ok(Request {
        inputs: inputs.ok_or_else(|| Malformed(format!("expected {BODY}")))?,
        ..Request::default()
    })
}

fn instances(cursor: &mut Cursor<'_>) -> Result<Vec<Named>, Malformed> {
    let mut ahead = *cursor;
    if !ahead.eat(b'[') || ahead.peek() == Some(b']') {
        return Err(cursor.expected("an array of at least one instance"));
    }
    if ahead.peek() != Some(b'{') {
        return Ok(vec![(UNNAMED.to_owned(), tensor(cursor)?)]);
    }
    // The JSON of each member in each instance.
    let mut members: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    let rows = cursor.array(BODY, |cursor, row| {
        cursor.members("an object, as the first instance is", |cursor, name| {
            let before = cursor.rest();
            cursor.skip()?;
            let json = str::from_utf8(&before[..before.len() - cursor.rest().len()]);
            let values = members.entry(name.to_owned()).or_default();
            values.push(json.unwrap_or_default());
            (values.len() == row + 1)
                .then_some(())
                .ok_or_else(|| uneven(name))
        })
    })?;
    let named = |(name, values): (String, Vec<&str>)| {
        if values.len() != rows {
            return Err(uneven(&name));
        }
        let read = tensor(&mut Cursor::new(&format!("[{}]", values.join(","))));
        let read = read.map_err(|error| error.within(format_args!("`{}`", excerpt(&name))))?;
        Ok((name, read))
    };
    members.into_iter().map(named).collect()
}

fn uneven(name: &str) -> Malformed {
    Malformed(format!(
        "every instance must have `{}` once; use null for a missing value",
        excerpt(name)
    ))
}

/// Reads nested arrays, with the first type that fits all their elements.
fn tensor(cursor: &mut Cursor<'_>) -> Result<Tensor, Malformed> {
    let mut first = *cursor;
    while first.eat(b'[') {}
    let mut read = |datatype| {
        let mut lookahead = *cursor;
        let mut nesting = Nesting::default();
        let data = elements::read(&mut lookahead, datatype, 0, &mut nesting)?;
        *cursor = lookahead;
        let shape = nesting.sizes().iter().map(|size| *size as usize).collect();
        Tensor::new(shape, data).map_err(|error| Malformed(error.0))
    };
    match first.peek() {
        Some(b'"') if !first.rest().starts_with(b"\"NaN\"") => read(DataType::Bytes),
        Some(b't' | b'f') => read(DataType::Bool),
        _ => read(DataType::I64).or_else(|_| read(DataType::F64)),
    }
}

/// Returns the response: the rows of the only output, or for each row an object with all outputs.
pub fn predictions_json(reply: &Reply) -> Value {
    let nested = |output: &Output| {
        let mut json = tensor_json("", &output.tensor);
        let flat = json["data"].as_array_mut().map(std::mem::take);
        nest(
            &mut flat.unwrap_or_default().into_iter(),
            output.tensor.shape(),
        )
    };
    let predictions = match &reply.outputs[..] {
        [only] => nested(only),
        outputs => {
            let all = Map::from_iter(
                outputs
                    .iter()
                    .map(|output| (output.name.clone(), nested(output))),
            );
            let mut lengths = all.values().map(|rows| rows.as_array().map(Vec::len));
            let rows = lengths
                .next()
                .flatten()
                .filter(|rows| lengths.all(|other| other == Some(*rows)));
            let row = |at| {
                Value::from_iter(
                    all.iter()
                        .map(|(name, rows)| (name.clone(), rows[at].clone())),
                )
            };
            rows.map_or_else(|| all.clone().into(), |rows| (0..rows).map(row).collect())
        }
    };
    let mut json = json!({"predictions": predictions});
    if let Some(warning) = reply.warning() {
        json[crate::WARNING] = warning.into();
    }
    json
}

fn nest(flat: &mut dyn Iterator<Item = Value>, shape: &[usize]) -> Value {
    match shape {
        [] => flat.next().unwrap_or_default(),
        [size, rest @ ..] => (0..*size).map(|_| nest(flat, rest)).collect(),
    }
}
