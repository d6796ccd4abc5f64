//! Converts cells to tensor elements. Each error is the reason why a row is bad.

use crate::batch::{Result, source::Cell, survey::Mark};
use holdfast_columns::file::number;
use holdfast_sql::{Type, Value, excerpt};
use holdfast_tabular::is_missing;
use holdfast_tensor::{Data, DataType, Spec, bf16_from_f32, bf16_to_f32, f16_from_f32, f16_to_f32};
use std::borrow::Cow;

/// The reason why the values of a row do not fit an input.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ShapeError {
    #[error("found {count} values, but the input is {spec}")]
    Count { count: usize, spec: Box<Spec> },
    #[error("found shape {written:?}, but the input is {spec}")]
    Dimensions {
        written: Vec<usize>,
        spec: Box<Spec>,
    },
}

/// The magnitude below which a 64-bit float represents every integer exactly.
const EXACT: f64 = (1u64 << 53) as f64;

/// The reason why a cell cannot be converted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CellError {
    #[error("the value is missing, but type {datatype} requires one")]
    Missing { datatype: DataType },
    #[error("\"{}\" is a spreadsheet formula error", excerpt(.text))]
    FormulaError { text: String },
    #[error(
        "\"{text}\" may mean {point} or {comma}, and no other number in the file resolves the ambiguity; save \
                 the file with comma-separated cells, a decimal point and no thousands separators"
    )]
    AmbiguousMark {
        text: String,
        point: String,
        comma: String,
    },
    #[error("\"{}\" is not a number", excerpt(.text))]
    NotANumber { text: String },
    #[error("{value:e} is out of range for {datatype}")]
    FloatOutOfRange { value: f64, datatype: DataType },
    #[error("{value:e} is too large to be an exact integer")]
    InexactInteger { value: f64 },
    #[error("{} is not an integer, which type {datatype} requires", Type::Float64.show(&Value::Float(*.value)))]
    NotAnInteger { value: f64, datatype: DataType },
    #[error("{value} is out of range for {datatype}")]
    IntegerOutOfRange { value: i128, datatype: DataType },
    #[error("\"{}\" is not a list, or its inner lists differ in length", excerpt(.text))]
    MalformedList { text: String },
    #[error("expected a list")]
    ExpectedList,
    #[error(transparent)]
    Shape(#[from] ShapeError),
}

/// Appends a cell as one element.
pub(crate) fn push(data: &mut Data, cell: &Cell<'_>, mark: Mark) -> Result<(), CellError> {
    if let Data::Bytes(all) = data {
        all.push(match cell {
            Cell::Null => Vec::new(),
            Cell::Text(text) | Cell::Json(text) => text.as_bytes().to_vec(),
            Cell::Typed(Value::Text(bytes), _) => bytes.clone(),
            Cell::Typed(value, ty) => ty.show(value).into_bytes(),
        });
        return Ok(());
    }
    match cell {
        Cell::Null => push_missing(data),
        Cell::Text(text) => push_text(data, text.trim(), mark),
        Cell::Json(text) => push_text(data, text, Mark::Point),
        Cell::Typed(Value::Float(value), _) => push_float(data, *value),
        Cell::Typed(Value::Int(value), ty) if ty.is_integer() => push_integer(data, *value),
        Cell::Typed(value, ty) => push_text(data, &ty.show(value), Mark::Point),
    }
}

fn push_missing(data: &mut Data) -> Result<(), CellError> {
    match data.datatype() {
        datatype if datatype.is_float() => push_float(data, f64::NAN),
        datatype => Err(CellError::Missing { datatype }),
    }
}

fn push_text(data: &mut Data, text: &str, mark: Mark) -> Result<(), CellError> {
    let is_plain = matches!(mark, Mark::Point | Mark::LikelyPoint) || !text.contains('.');
    if is_plain && let Some(pushed) = push_plain(data, text) {
        return pushed;
    }
    if text.starts_with('#') && text.ends_with(['!', '?']) {
        return Err(CellError::FormulaError {
            text: text.to_owned(),
        });
    }
    if is_missing(text) || text == "\\N" {
        return push_missing(data);
    }
    let words = ["false", "true"];
    if let Some(boolean) = words
        .iter()
        .position(|word| word.eq_ignore_ascii_case(text))
    {
        return push_integer(data, boolean as i128);
    }
    let plain: Option<Cow<'_, str>> = match (mark, number(text, b'.'), number(text, b',')) {
        (Mark::Point, plain, _) | (Mark::Comma, _, plain) => plain,
        (_, Some(point), Some(comma)) if point != comma => {
            return Err(CellError::AmbiguousMark {
                text: text.to_owned(),
                point: point.into_owned(),
                comma: comma.into_owned(),
            });
        }
        (_, left, other) => left.or(other),
    };
    let pushed = plain.and_then(|plain| push_plain(data, &plain));
    pushed.unwrap_or_else(|| {
        Err(CellError::NotANumber {
            text: text.to_owned(),
        })
    })
}

/// Appends a number in plain, locale-independent notation. Returns `None` if the text is not such a number.
fn push_plain(data: &mut Data, text: &str) -> Option<Result<(), CellError>> {
    // Parse directly as `f32`: double rounding through `f64` could change the last bit.
    if let Data::F32(all) = data
        && let Ok(value) = text.parse::<f32>()
        && value.is_finite()
    {
        all.push(value);
        return Some(Ok(()));
    }
    if !data.datatype().is_float()
        && let Ok(value) = text.strip_suffix(".0").unwrap_or(text).parse()
    {
        return Some(push_integer(data, value));
    }
    Some(push_float(data, text.parse().ok()?))
}

fn push_float(data: &mut Data, value: f64) -> Result<(), CellError> {
    let datatype = data.datatype();
    let single = value as f32;
    let check = |narrowed: f32| {
        if narrowed.is_infinite() && value.is_finite() {
            Err(CellError::FloatOutOfRange { value, datatype })
        } else {
            Ok(())
        }
    };
    match data {
        Data::F64(all) => all.push(value),
        Data::F32(all) => all.push(check(single).map(|()| single)?),
        Data::F16(all) => {
            let bits = f16_from_f32(single);
            all.push(check(f16_to_f32(bits)).map(|()| bits)?);
        }
        Data::BF16(all) => {
            let bits = bf16_from_f32(single);
            all.push(check(bf16_to_f32(bits)).map(|()| bits)?);
        }
        _ if value.is_nan() => return push_missing(data),
        _ if value.abs() >= EXACT => {
            return Err(CellError::InexactInteger { value });
        }
        _ if value.fract() == 0.0 => return push_integer(data, value as i128),
        _ => {
            return Err(CellError::NotAnInteger { value, datatype });
        }
    }
    Ok(())
}

fn push_integer(data: &mut Data, value: i128) -> Result<(), CellError> {
    fn fit<T: TryFrom<i128>>(all: &mut Vec<T>, value: i128) -> Option<()> {
        T::try_from(value).ok().map(|value| all.push(value))
    }
    let pushed = match data {
        Data::Bool(all) => matches!(value, 0 | 1).then(|| all.push(value == 1)),
        Data::U8(all) => fit(all, value),
        Data::U16(all) => fit(all, value),
        Data::U32(all) => fit(all, value),
        Data::U64(all) => fit(all, value),
        Data::I8(all) => fit(all, value),
        Data::I16(all) => fit(all, value),
        Data::I32(all) => fit(all, value),
        Data::I64(all) => fit(all, value),
        Data::F16(_) | Data::BF16(_) | Data::F32(_) | Data::F64(_) => {
            return push_float(data, value as f64);
        }
        Data::Bytes(_) => None,
    };
    pushed.ok_or_else(|| CellError::IntegerOutOfRange {
        value,
        datatype: data.datatype(),
    })
}

/// Appends the elements of a possibly nested list, and returns its dimensions.
///
/// Accepts JSON, and lists of numbers as printed by Python and NumPy.
pub(crate) fn push_list(data: &mut Data, text: &str) -> Result<Vec<usize>, CellError> {
    let malformed = || CellError::MalformedList {
        text: text.to_owned(),
    };
    // The items so far in each open list, and the length of the closed lists at each depth.
    let (mut open, mut sizes): (Vec<usize>, Vec<Option<usize>>) = (Vec::new(), Vec::new());
    let mut rest = text.trim();
    let before = data.len();
    while let Some(first) = rest.bytes().next() {
        let mut used = 1;
        match (first, open.last_mut()) {
            (b'[', count) if count.is_some() || sizes.is_empty() => {
                count.into_iter().for_each(|count| *count += 1);
                open.push(0);
                sizes.resize(sizes.len().max(open.len()), None);
            }
            (_, None) => return Err(malformed()),
            (b']', Some(&mut count)) => {
                open.pop();
                if *sizes[open.len()].get_or_insert(count) != count {
                    return Err(malformed());
                }
            }
            (b',', _) => {}
            (_, Some(count)) => {
                *count += 1;
                used = push_item(data, rest).ok_or_else(malformed)??;
            }
        }
        rest = rest[used..].trim_ascii_start();
    }
    let sizes: Option<Vec<usize>> = sizes.into_iter().collect();
    let fits =
        |sizes: &Vec<usize>| holdfast_tensor::Tensor::count(sizes) == Some(data.len() - before);
    sizes
        .filter(|sizes| !sizes.is_empty() && fits(sizes))
        .ok_or_else(malformed)
}

/// Appends the item at the start of `rest` and returns its length, or `None` if it is malformed.
fn push_item(data: &mut Data, rest: &str) -> Option<Result<usize, CellError>> {
    if rest.starts_with('"') {
        let mut texts = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        let text = texts.next()?.ok()?;
        return Some(push(data, &Cell::Text(&text), Mark::Point).map(|()| texts.byte_offset()));
    }
    let end = rest.bytes().position(|byte| b",] \t\r\n".contains(&byte))?;
    let cell = match &rest[..end] {
        "null" => Cell::Null,
        item if item.starts_with(['\'', '{']) => return None,
        item => Cell::Json(item),
    };
    Some(push(data, &cell, Mark::Point).map(|()| end))
}
