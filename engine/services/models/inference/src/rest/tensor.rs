//! Reads tensors and parameters.

use super::{
    cursor::Cursor,
    elements::{self, Nesting},
    number,
};
use crate::{
    Malformed, Output, Parameter,
    layout::{self, MAX_RANK},
    message::{
        LABELS, check_content_type, check_unused, excerpt, reject_shared_memory, unsupported,
    },
};
use holdfast_tensor::{Data, DataType, Tensor};
use std::collections::BTreeMap;

/// The policy for fields and parameters that have no effect.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum UnknownFields {
    /// For requests, where the client expects them to take effect.
    Reject,
    /// For replies and example files, which other programs may extend.
    #[default]
    Skip,
}

/// Reads a `parameters` object and passes each entry to `take`. Omits MLServer's `content_type` and `headers`.
pub(super) fn parameters(
    cursor: &mut Cursor<'_>,
    unknown: UnknownFields,
    mut take: impl FnMut(&str, Parameter) -> Result<(), Malformed>,
) -> Result<(), Malformed> {
    cursor.object("an object for `parameters`", |cursor, name| {
        reject_shared_memory(name)?;
        match cursor.peek() {
            Some(b'"') if name == "content_type" && unknown == UnknownFields::Reject => {
                check_content_type(&cursor.text("a text")?)
            }
            _ if matches!(name, "content_type" | "headers") => cursor.skip(),
            Some(b'[' | b'{') if unknown == UnknownFields::Reject => {
                Err(cursor.expected(&format!(
                    "a string, a number or a boolean for parameter `{}`",
                    excerpt(name)
                )))
            }
            Some(b'[' | b'{') => cursor.skip(),
            Some(b'"') => take(name, Parameter::Text(cursor.text("a text")?.into_owned())),
            _ => {
                let start = *cursor;
                let value = bare_parameter(cursor.word());
                take(
                    name,
                    value.ok_or_else(|| start.expected("a string, a number or a boolean"))?,
                )
            }
        }
    })
}

fn bare_parameter(word: &str) -> Option<Parameter> {
    Some(match (word, word.parse()) {
        ("", _) => return None,
        ("true", _) => Parameter::Bool(true),
        ("false", _) => Parameter::Bool(false),
        (_, Ok(value)) => Parameter::Int(value),
        _ if word.bytes().all(|byte| byte.is_ascii_digit()) => Parameter::Text(word.to_owned()),
        _ => Parameter::Float(word.parse().ok()?),
    })
}

/// Prefixes an error with the input or output that starts at `cursor`, identified by name if available, otherwise by
/// index.
#[cold]
pub(super) fn locate(
    error: Malformed,
    mut cursor: Cursor<'_>,
    role: &str,
    index: usize,
) -> Malformed {
    let mut location = format!("{role} {index}");
    // The object may be malformed after its name.
    let _ = cursor.object("", |cursor, member| match member {
        "name" => cursor
            .text("")
            .map(|name| location = format!("{role} `{}`", excerpt(&name))),
        _ => cursor.skip(),
    });
    error.within(location)
}

/// The members of a tensor object, which may appear in any order.
#[derive(Default)]
struct Members<'a> {
    unknown: UnknownFields,
    name: Option<String>,
    datatype: Option<DataType>,
    shape: Option<Vec<i64>>,
    data: Option<Data>,
    /// The position of a `data` member that preceded `datatype`.
    postponed: Option<Cursor<'a>>,
    nesting: Nesting,
    binary_size: Option<usize>,
    labels: Vec<String>,
    zipmap: Option<Tensor>,
}

fn missing(member: &str) -> Malformed {
    Malformed(format!(
        "`{member}` is missing; a tensor requires `name`, `datatype`, `shape` and `data`"
    ))
}

/// Reads a tensor. A binary tensor consumes its bytes from the front of `raw`.
pub(super) fn read(
    cursor: &mut Cursor<'_>,
    raw: &mut Option<&[u8]>,
    unknown: UnknownFields,
) -> Result<Output, Malformed> {
    let mut members = Members {
        unknown,
        ..Members::default()
    };
    cursor.object(
        r#"a tensor such as {"name": "x", "datatype": "FP32", "shape": [1, 2], "data": [0.5, 3]}"#,
        |cursor, name| members.read(cursor, name),
    )?;
    Ok(Output {
        name: members.name.take().ok_or_else(|| missing("name"))?,
        tensor: members.tensor(raw)?,
        is_binary: members.binary_size.is_some(),
        labels: members.labels,
    })
}

impl<'a> Members<'a> {
    fn read(&mut self, cursor: &mut Cursor<'a>, member: &str) -> Result<(), Malformed> {
        let twice = || Err(Malformed(format!("`{member}` is specified twice")));
        match member {
            "name" => self.name = Some(cursor.text("a string for `name`")?.into_owned()),
            "datatype" if self.datatype.is_some() => return twice(),
            "datatype" => {
                self.datatype = Some(layout::datatype(&cursor.text("a string for `datatype`")?)?)
            }
            "shape" if self.shape.is_some() => return twice(),
            "shape" => self.shape = Some(shape(cursor)?),
            "data" if self.data.is_some() || self.postponed.is_some() => return twice(),
            "data" => match self.datatype {
                Some(datatype) => self.data = Some(self.elements(cursor, datatype)?),
                None => {
                    self.postponed = Some(*cursor);
                    cursor.skip()?;
                }
            },
            "zipmap" => self.zipmap = Some(zipmap(cursor)?),
            "parameters" => parameters(cursor, self.unknown, |name, value| {
                match (name, &value) {
                    ("binary_data_size", _) => self.binary_size = Some(value.count(name)?),
                    // Other servers may use this parameter differently.
                    (LABELS, Parameter::Text(text)) => {
                        self.labels = serde_json::from_str(text).unwrap_or_default()
                    }
                    _ if self.unknown == UnknownFields::Reject => check_unused(name)?,
                    _ => {}
                }
                Ok(())
            })?,
            // Human-readable annotations.
            "note" | "comment" | "description" => cursor.skip()?,
            _ if self.unknown == UnknownFields::Reject => return Err(unsupported("field", member)),
            _ => cursor.skip()?,
        }
        Ok(())
    }

    fn elements(&mut self, cursor: &mut Cursor<'_>, datatype: DataType) -> Result<Data, Malformed> {
        let claimed = self.shape.as_ref().and_then(|shape| {
            let mut sizes = shape.iter().map(|size| usize::try_from(*size).ok());
            sizes.try_fold(1usize, |all, size| all.checked_mul(size?))
        });
        elements::read(cursor, datatype, claimed.unwrap_or(0), &mut self.nesting)
    }

    fn tensor(&mut self, raw: &mut Option<&[u8]>) -> Result<Tensor, Malformed> {
        if let Some(tensor) = self.zipmap.take() {
            return Ok(tensor);
        }
        let datatype = self.datatype.ok_or_else(|| missing("datatype"))?;
        if let Some(mut cursor) = self.postponed {
            self.data = Some(self.elements(&mut cursor, datatype)?);
        }
        match (self.data.take(), self.binary_size) {
            (Some(data), None) => self.shaped(data),
            (None, Some(size)) => {
                let shape = self.shape.as_ref().ok_or_else(|| missing("shape"))?;
                layout::from_raw(datatype, shape, take_raw(raw, size)?)
            }
            (None, None) => Err(missing("data")),
            (Some(_), Some(_)) => Err(Malformed(
                "both `data` and `binary_data_size` are set; expected only one".into(),
            )),
        }
    }

    fn shaped(&self, data: Data) -> Result<Tensor, Malformed> {
        let nested = self.nesting.sizes();
        let shape = self.shape.as_deref().unwrap_or(nested);
        let agrees = |(size, found): (&i64, &i64)| *size < 0 || size == found;
        if nested.len() > 1
            && !(shape.len() == nested.len() && shape.iter().zip(nested).all(agrees))
        {
            return Err(Malformed(format!(
                "`data` is nested as {nested:?}, but the shape is {shape:?}; expected matching nesting or a flat array"
            )));
        }
        layout::shaped(shape, data)
    }
}

fn shape(cursor: &mut Cursor<'_>) -> Result<Vec<i64>, Malformed> {
    let mut shape = Vec::new();
    cursor.array("an array of sizes for `shape`", |cursor, index| {
        if index == MAX_RANK {
            return Err(layout::too_many_dimensions());
        }
        let start = *cursor;
        shape.push(number::integer(cursor).ok_or_else(|| start.expected("an integer in `shape`"))?);
        Ok(())
    })?;
    Ok(shape)
}

fn take_raw<'a>(raw: &mut Option<&'a [u8]>, size: usize) -> Result<&'a [u8], Malformed> {
    match raw {
        Some(raw) => raw.split_off(..size).ok_or_else(|| {
            Malformed(format!(
                "`binary_data_size` is {size}, but only {} bytes remain in the body",
                raw.len()
            ))
        }),
        None if size == 0 => Ok(&[]),
        None => Err(Malformed(
            "`binary_data_size` requires the Inference-Header-Content-Length header, set to the length of the JSON".into(),
        )),
    }
}

/// Reads rows of objects that map class to probability. The first row determines the class order.
fn zipmap(cursor: &mut Cursor<'_>) -> Result<Tensor, Malformed> {
    let mut columns = BTreeMap::<String, usize>::new();
    let mut all = Vec::new();
    let rows = cursor.array("an array for `zipmap`", |cursor, index| {
        let mut row = vec![None; columns.len()];
        let differs = |detail: String| {
            Malformed(format!(
                "row {index} of `zipmap` {detail}; expected the same classes as row 0"
            ))
        };
        cursor.object(
            "an object that maps classes to probabilities",
            |cursor, class| {
                if index == 0 && !columns.contains_key(class) {
                    columns.insert(class.to_owned(), row.len());
                    row.push(None);
                }
                let column = columns
                    .get(class)
                    .ok_or_else(|| differs(format!("has the class `{}`", excerpt(class))))?;
                let start = *cursor;
                row[*column] =
                    Some(number::single(cursor).ok_or_else(|| start.expected("a probability"))?);
                Ok(())
            },
        )?;
        if let Some((class, _)) = columns.iter().find(|(_, column)| row[**column].is_none()) {
            return Err(differs(format!("lacks the class `{}`", excerpt(class))));
        }
        all.extend(row.into_iter().flatten());
        Ok(())
    })?;
    layout::shaped(&[rows as i64, columns.len() as i64], Data::F32(all))
}
