//! Parses complete request and reply bodies.

use super::{
    cursor::Cursor,
    tensor::{self, UnknownFields, locate, parameters},
};
use crate::{
    Malformed, Output, Reply, Request, RequestedOutput,
    message::{CLASSIFICATION, check_unused, excerpt, unsupported},
};
use holdfast_tensor::Named;

/// An example request, for error messages.
const REQUEST: &str = r#"a body such as {"inputs": [{"name": "x", "datatype": "FP32", "shape": [1, 2], "data": [0.5, 3]}]}"#;

/// Reads a request. `header_length` is the value of [`HEADER_LENGTH`](super::HEADER_LENGTH).
pub fn read_request(body: &[u8], header_length: Option<usize>) -> Result<Request, Malformed> {
    if header_length == Some(0) {
        return Err(Malformed(
            "Inference-Header-Content-Length is 0, but raw binary requests are not supported; send a JSON header that \
             describes the inputs before their bytes, and set this header to its length"
                .into(),
        ));
    }
    let (mut cursor, mut raw) = split(body, header_length)?;
    let mut request = Request::default();
    let mut inputs = None;
    let mut requested = Vec::new();
    let mut unknown = None;
    cursor.object(REQUEST, |cursor, member| {
        match member {
            "id" => request.id = text_or_number(cursor, "a string or a number for `id`")?,
            "inputs" if inputs.is_some() => {
                return Err(Malformed("`inputs` is specified twice".into()));
            }
            "inputs" => {
                inputs = Some(tensors(
                    cursor,
                    "input",
                    &mut raw,
                    UnknownFields::Reject,
                    named,
                )?)
            }
            "outputs" => {
                requested = list(
                    cursor,
                    "an array for `outputs`",
                    "output",
                    read_requested_output,
                )?
            }
            "parameters" => parameters(cursor, UnknownFields::Reject, |name, value| {
                match name {
                    "binary_data_output" => request.is_binary = value.switch(name)?,
                    _ => request.parameters.push((name.to_owned(), value)),
                }
                Ok(())
            })?,
            // KServe's client repeats the model name from the URL path.
            "model_name" => cursor.skip()?,
            _ => {
                // Prefer reporting an array or object: it may hold the inputs in another protocol's format.
                if unknown.is_none() || matches!(cursor.peek(), Some(b'[' | b'{')) {
                    unknown = Some(excerpt(member));
                }
                cursor.skip()?;
            }
        }
        Ok(())
    })?;
    request.inputs = inputs.ok_or_else(|| no_inputs(unknown.take()))?;
    if let Some(member) = unknown {
        return Err(unsupported("field", &member));
    }
    finish(cursor, raw)?;
    let settle = |(requested, is_binary): (RequestedOutput, Option<bool>)| RequestedOutput {
        is_binary: is_binary.unwrap_or(request.is_binary),
        ..requested
    };
    request.outputs = requested.into_iter().map(settle).collect();
    Ok(request)
}

/// Reads a reply. `header_length` is the value of [`HEADER_LENGTH`](super::HEADER_LENGTH).
pub fn read_reply(body: &[u8], header_length: Option<usize>) -> Result<Reply, Malformed> {
    let (mut cursor, mut raw) = split(body, header_length)?;
    let mut reply = Reply::default();
    let mut outputs = None;
    let mut error = None;
    cursor.object("an object with `outputs`", |cursor, member| {
        match member {
            "model_name" => {
                reply.model_name = cursor.text("a string for `model_name`")?.into_owned()
            }
            "model_version" => {
                reply.model_version = text_or_number(cursor, "a string for `model_version`")?
            }
            "id" => reply.id = text_or_number(cursor, "a string or a number for `id`")?,
            "outputs" => {
                outputs = Some(tensors(
                    cursor,
                    "output",
                    &mut raw,
                    UnknownFields::Skip,
                    |output| output,
                )?)
            }
            "error" if cursor.peek() == Some(b'"') => {
                error = Some(cursor.text("a string for `error`")?)
            }
            "parameters" => parameters(cursor, UnknownFields::Skip, |name, value| {
                reply.parameters.push((name.to_owned(), value));
                Ok(())
            })?,
            _ => cursor.skip()?,
        }
        Ok(())
    })?;
    reply.outputs = outputs.ok_or_else(|| match error {
        Some(error) => Malformed(format!("the response is an error: {error}")),
        None => Malformed("the response has no `outputs`".into()),
    })?;
    finish(cursor, raw)?;
    Ok(reply)
}

/// Reads the tensors under `inputs`, and the expected results under `outputs`, if any.
///
/// A tensor may be a `zipmap`: one object per row, mapping class to probability. It becomes FP32 `[rows, classes]`,
/// with classes in the first object's order.
pub fn read_examples(json: &[u8]) -> Result<(Vec<Named>, Vec<Named>), Malformed> {
    let (mut cursor, mut raw) = split(json, None)?;
    let mut inputs = None;
    let mut outputs = Vec::new();
    cursor.object(REQUEST, |cursor, member| {
        match member {
            "inputs" => {
                inputs = Some(tensors(
                    cursor,
                    "input",
                    &mut raw,
                    UnknownFields::Skip,
                    named,
                )?)
            }
            "outputs" => outputs = tensors(cursor, "output", &mut raw, UnknownFields::Skip, named)?,
            _ => cursor.skip()?,
        }
        Ok(())
    })?;
    finish(cursor, raw)?;
    Ok((inputs.ok_or_else(|| no_inputs(None))?, outputs))
}

fn named(output: Output) -> Named {
    (output.name, output.tensor)
}

fn no_inputs(unknown: Option<String>) -> Malformed {
    let instead = unknown.map(|member| format!("`{member}` but "));
    Malformed(format!(
        "the body has {}no `inputs`; the Open Inference Protocol expects {REQUEST}",
        instead.unwrap_or_default()
    ))
}

/// Separates the JSON from the raw tensors after it.
pub(super) fn split(
    body: &[u8],
    header_length: Option<usize>,
) -> Result<(Cursor<'_>, Option<&[u8]>), Malformed> {
    let length = header_length.unwrap_or(body.len());
    let (json, raw) = body.split_at_checked(length).ok_or_else(|| {
        Malformed(format!(
            "Inference-Header-Content-Length is {length}, but the body has only {} bytes",
            body.len()
        ))
    })?;
    let json = str::from_utf8(json).map_err(|error| {
        Malformed(format!(
            "invalid UTF-8 at byte {}; expected UTF-8 JSON, with its length in Inference-Header-Content-Length if raw \
             tensors follow it",
            error.valid_up_to()
        ))
    })?;
    Ok((Cursor::new(json), header_length.map(|_| raw)))
}

/// Checks that the JSON and the raw tensors have been fully consumed.
pub(super) fn finish(mut cursor: Cursor<'_>, raw: Option<&[u8]>) -> Result<(), Malformed> {
    if cursor.peek().is_some() {
        return Err(cursor.expected("the end of the JSON"));
    }
    match raw.map_or(0, <[u8]>::len) {
        0 => Ok(()),
        left => Err(Malformed(format!(
            "the last {left} bytes of the body do not belong to any tensor; the binary data must match the sum of all \
             `binary_data_size` values"
        ))),
    }
}

fn text_or_number(cursor: &mut Cursor<'_>, expected: &str) -> Result<String, Malformed> {
    match cursor.peek() {
        Some(b'-' | b'0'..=b'9') => {
            let start = *cursor;
            let word = cursor.word();
            word.parse::<f64>()
                .map(|_| word.to_owned())
                .map_err(|_| start.expected(expected))
        }
        _ => Ok(cursor.text(expected)?.into_owned()),
    }
}

/// Reads an array of inputs or outputs. An error identifies the invalid item.
fn list<T>(
    cursor: &mut Cursor<'_>,
    expected: &str,
    role: &str,
    mut item: impl FnMut(&mut Cursor<'_>) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    let mut all = Vec::new();
    cursor.array(expected, |cursor, index| {
        let start = *cursor;
        all.push(item(cursor).map_err(|error| locate(error, start, role, index))?);
        Ok(())
    })?;
    Ok(all)
}

fn tensors<T>(
    cursor: &mut Cursor<'_>,
    role: &str,
    raw: &mut Option<&[u8]>,
    unknown: UnknownFields,
    keep: impl Fn(Output) -> T,
) -> Result<Vec<T>, Malformed> {
    let expected = r#"an array of tensors such as [{"name": "x", "datatype": "FP32", "shape": [1, 2], "data": [0.5, 3]}]"#;
    list(cursor, expected, role, |cursor| {
        tensor::read(cursor, raw, unknown).map(&keep)
    })
}

/// Reads a requested output, which may be a bare name, and its `binary_data` parameter, if any.
fn read_requested_output(
    cursor: &mut Cursor<'_>,
) -> Result<(RequestedOutput, Option<bool>), Malformed> {
    let expected = r#"an output such as {"name": "y"}"#;
    let mut name = None;
    let mut is_binary = None;
    let mut classification = 0;
    if cursor.peek() == Some(b'"') {
        name = Some(cursor.text(expected)?.into_owned());
    } else {
        cursor.object(expected, |cursor, member| match member {
            "name" => cursor
                .text("a string for `name`")
                .map(|text| name = Some(text.into_owned())),
            "parameters" => parameters(cursor, UnknownFields::Reject, |name, value| {
                match name {
                    "binary_data" => is_binary = Some(value.switch(name)?),
                    CLASSIFICATION => classification = value.count(name)?,
                    _ => check_unused(name)?,
                }
                Ok(())
            }),
            _ => Err(unsupported("field", member)),
        })?;
    }
    let requested = RequestedOutput {
        name: name.ok_or_else(|| Malformed(format!("`name` is missing; expected {expected}")))?,
        is_binary: false,
        classification,
    };
    Ok((requested, is_binary))
}
