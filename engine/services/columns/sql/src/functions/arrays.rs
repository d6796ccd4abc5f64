//! Array and map functions. The planner gives their arguments a common element type, and refines their results.

use super::{
    definition::{ANY, ARRAY, Call, Function, INT, ParameterType, TEXT, function, invalid},
    texts::flagged,
};
use crate::{
    Result, Subtype,
    Type::{self, Bool, Bytes, Int32, Int64, Text},
    Value,
    convert::cast_value,
    list,
    value::bounded,
};
use std::collections::BTreeSet;

pub(super) const ALL: &[Function] = &[
    function(":array", &[ANY], Text, |c| {
        list::write(c.types[0], &c.values)
    })
    .repeating()
    .taking_nulls(),
    function(":element_text", &[ANY], Text, |c| {
        let mut text = Vec::new();
        list::write_element(c.types[0], &c.values[0], &mut text);
        Ok(Value::Text(text))
    })
    .taking_nulls(),
    // The second argument is an empty array or map of the result type.
    function(":array_cast", &[ANY, ANY], Text, cast),
    function(":array_key", &[ARRAY], Bytes, |c| {
        list::sort_key(c.element(0), &c.values[0])
    }),
    function(":array_element", &[ARRAY, INT], Text, |c| {
        let at = usize::try_from(c.int(1).saturating_sub(lower_bound(c))).ok();
        Ok(c.list(0)?.into_iter().nth(at.unwrap_or(usize::MAX)).into())
    })
    .making_nulls(),
    function(":array_slice", &[ARRAY, INT, INT], Text, |c| {
        let elements = (lower_bound(c)..).zip(c.list(0)?);
        c.array(
            elements
                .filter(|(at, _)| (c.int(1)..=c.int(2)).contains(at))
                .map(|(_, value)| value),
        )
    }),
    function(":array_any", &[ARRAY, ANY, INT], Bool, any)
        .taking_nulls()
        .making_nulls(),
    function(":array_contains", &[ARRAY, ARRAY], Bool, |c| {
        let own = present(c, 0)?;
        Ok(c.list(1)?
            .iter()
            .all(|element| own.contains(element))
            .into())
    }),
    function(":array_overlaps", &[ARRAY, ARRAY], Bool, |c| {
        Ok((!present(c, 0)?.is_disjoint(&present(c, 1)?)).into())
    }),
    function(":array_cat", &[ARRAY, ARRAY], Text, |c| {
        if c.values.iter().all(Value::is_null) {
            Ok(Value::Null)
        } else {
            c.array([c.list(0)?, c.list(1)?].concat())
        }
    })
    .taking_nulls(),
    function(":array_positions", &[ARRAY, ANY], Text, |c| {
        let found = (lower_bound(c)..)
            .zip(c.list(0)?)
            .filter(|(_, value)| *value == c.values[1]);
        unless_null(
            c,
            list::write(Int32, &found.map(|(at, _)| at.into()).collect::<Vec<_>>()),
        )
    })
    .taking_nulls(),
    function(":array_remove", &[ARRAY, ANY], Text, |c| {
        unless_null(
            c,
            c.array(c.list(0)?.into_iter().filter(|value| *value != c.values[1])),
        )
    })
    .taking_nulls(),
    function(":array_replace", &[ARRAY, ANY, ANY], Text, |c| {
        let replaced = |value| {
            if value == c.values[1] {
                c.values[2].clone()
            } else {
                value
            }
        };
        unless_null(c, c.array(c.list(0)?.into_iter().map(replaced)))
    })
    .taking_nulls(),
    function("cardinality", &[ARRAY], Int32, |c| {
        Ok((list::split(&c.text(0))?.len() as i64).into())
    }),
    function("array_length", &[ARRAY, INT], Int32, |c| {
        dimension(c, |_, length| length)
    })
    .making_nulls(),
    function("array_lower", &[ARRAY, INT], Int32, |c| {
        dimension(c, |lower, _| lower)
    })
    .making_nulls(),
    function("array_upper", &[ARRAY, INT], Int32, |c| {
        dimension(c, |lower, length| lower + length - 1)
    })
    .making_nulls(),
    function("array_ndims", &[ARRAY], Int32, |c| dimension(c, |_, _| 1)).making_nulls(),
    function(":subscripts", &[ARRAY, INT], Text, |c| {
        let length = dimension(c, |_, length| length)?.int() as usize;
        list::write(
            Int32,
            &(lower_bound(c)..)
                .take(length)
                .map(Value::from)
                .collect::<Vec<_>>(),
        )
    }),
    function(":series", &[INT, INT, INT], Text, series).optional(1),
    function("array_to_string", &[ARRAY, TEXT, TEXT], Text, to_string)
        .optional(1)
        .taking_nulls(),
    function("string_to_array", &[TEXT, TEXT, TEXT], Text, from_string)
        .optional(1)
        .taking_nulls()
        .refined(Subtype::Array(Text)),
    function(
        "regexp_split_to_array",
        &[TEXT, TEXT, TEXT],
        Text,
        regexp_split,
    )
    .optional(1)
    .refined(Subtype::Array(Text)),
    function("regexp_match", &[TEXT, TEXT, TEXT], Text, |c| {
        Ok(regexp_matches(c, 1)?.pop().into())
    })
    .optional(1)
    .making_nulls()
    .refined(Subtype::Array(Text)),
    function(":regexp_matches", &[TEXT, TEXT, TEXT], Text, |c| {
        let max_matches = if c.text_or(2, "").contains('g') {
            usize::MAX
        } else {
            1
        };
        list::write(Text, &regexp_matches(c, max_matches)?)
    })
    .optional(1),
    function("parse_ident", &[TEXT], Text, |c| {
        let parts = crate::parse::parse_identifiers(&c.text(0))?;
        list::write(
            Text,
            &parts.into_iter().map(Value::from).collect::<Vec<_>>(),
        )
    })
    .refined(Subtype::Array(Text)),
    // Returns the names of options such as `name=value` for 0, and their values for 1.
    function(":option_parts", &[ARRAY, INT], Text, |c| {
        c.array(
            c.list(0)?
                .iter()
                .map(|option| option.text().splitn(2, '=').nth(c.int(1) as usize).into()),
        )
    }),
    function("array_sort arraysort", &[ARRAY], Text, |c| {
        c.array(sorted(c)?)
    })
    .typed_as(0),
    function("array_reverse arrayreverse", &[ARRAY], Text, |c| {
        c.array(c.list(0)?.into_iter().rev())
    })
    .typed_as(0),
    function("arraydistinct", &[ARRAY], Text, |c| {
        let mut seen = BTreeSet::from([Value::Null]);
        c.array(
            c.list(0)?
                .into_iter()
                .filter(|value| seen.insert(value.clone())),
        )
    })
    .typed_as(0),
    function(":map", &[ANY], Text, |c| {
        list::write_map([c.types[0], c.types[1]], &c.values)
    })
    .repeating()
    .taking_nulls(),
    // Returns the keys for 0, and the values for 1.
    function(":map_part", &[ANY, INT], Text, |c| {
        let types = map_types(c.subtypes[0]);
        let part = c.int(1) as usize;
        let values = list::entries(types, &c.values[0])?
            .into_iter()
            .skip(part)
            .step_by(2);
        list::write(types[part], &values.collect::<Vec<_>>())
    }),
    function(":clickhouse_text", &[ParameterType::Any], Text, |c| {
        list::in_clickhouse(c.sql_type(0), &c.values[0]).map(Value::from)
    }),
];

impl Call {
    /// Returns the element type of an array argument.
    pub(super) fn element(&self, at: usize) -> Type {
        self.sql_type(at)
            .element()
            .map_or(Text, |element| element.ty)
    }

    /// Returns the elements of an array argument. A null array has none.
    pub(super) fn list(&self, at: usize) -> Result<Vec<Value>> {
        if self.values[at].is_null() {
            Ok(Vec::new())
        } else {
            list::read(self.element(at), &self.text(at))
        }
    }

    /// Builds an array of the same type as the first argument.
    pub(super) fn array(&self, elements: impl IntoIterator<Item = Value>) -> Result<Value> {
        list::write(self.element(0), &elements.into_iter().collect::<Vec<_>>())
    }
}

fn map_types(subtype: Subtype) -> [Type; 2] {
    match subtype {
        Subtype::Map(key, value) => [key, value],
        _ => {
            [Text.with(subtype)
                .element()
                .map_or(Text, |element| element.ty); 2]
        }
    }
}

fn lower_bound(call: &Call) -> i64 {
    i64::from(call.subtypes[0] != Subtype::Vector)
}

fn unless_null(call: &Call, result: Result<Value>) -> Result<Value> {
    if call.values[0].is_null() {
        Ok(Value::Null)
    } else {
        result
    }
}

/// Returns the elements that are not null.
fn present(call: &Call, at: usize) -> Result<BTreeSet<Value>> {
    Ok(call
        .list(at)?
        .into_iter()
        .filter(|value| !value.is_null())
        .collect())
}

fn sorted(call: &Call) -> Result<Vec<Value>> {
    let mut elements = call.list(0)?;
    elements.sort();
    Ok(elements)
}

/// Converts text, an array or a map to the type of the second argument.
fn cast(call: &mut Call) -> Result<Value> {
    let to = map_types(call.subtypes[1]);
    if !call.subtypes[0].is_composite() {
        return match call.subtypes[1] {
            Subtype::Map(..) => list::read_map(to, &call.text(0)),
            _ => list::write(to[0], &list::read(to[0], &call.text(0))?),
        };
    }
    let from = map_types(call.subtypes[0]);
    let values = list::entries(from, &call.values[0])?
        .into_iter()
        .enumerate();
    let values = values.map(|(at, value)| cast_value(value, from[at % 2], to[at % 2]));
    list::write_map(to, &values.collect::<Result<Vec<_>>>()?)
}

/// Evaluates `value op ANY (array)`. The third argument has a bit for each of less, equal and greater.
fn any(call: &mut Call) -> Result<Value> {
    let value = &call.values[1];
    let mut is_unknown = call.values[0].is_null();
    for element in call.list(0)? {
        if value.is_null() || element.is_null() {
            is_unknown = true;
        } else if call.int(2) >> (value.cmp(&element) as i8 + 1) & 1 == 1 {
            return Ok(true.into());
        }
    }
    Ok((!is_unknown).then_some(false).into())
}

/// Computes a property of the first dimension from its lower bound and length. An empty array has no dimension.
fn dimension(call: &Call, property: fn(i64, i64) -> i64) -> Result<Value> {
    let length = list::split(&call.text(0))?.len() as i64;
    Ok((length > 0 && call.int_or(1, 1) == 1)
        .then(|| property(lower_bound(call), length))
        .into())
}

fn series(call: &mut Call) -> Result<Value> {
    let first = call.values[0].int();
    let step = i128::from(call.int_or(2, 1));
    if step == 0 {
        return invalid("the step of generate_series must not be zero");
    }
    let count = ((call.values[1].int() - first + step) / step).max(0);
    bounded(
        (count * size_of::<Value>() as i128)
            .try_into()
            .unwrap_or(usize::MAX),
    )?;
    list::write(
        Int64,
        &(0..count)
            .map(|at| Value::Int(first + at * step))
            .collect::<Vec<_>>(),
    )
}

fn to_string(call: &mut Call) -> Result<Value> {
    if call.values[..2].iter().any(Value::is_null) {
        return Ok(Value::Null);
    }
    let text = call.text(0);
    let null = call
        .values
        .get(2)
        .filter(|null| !null.is_null())
        .map(Value::text);
    let parts: Vec<_> = list::split(&text)?
        .into_iter()
        .filter_map(|part| part.or(null.clone()))
        .collect();
    bounded(
        parts
            .iter()
            .map(|part| part.len() + call.values[1].bytes().len())
            .sum(),
    )?;
    Ok(parts.join(&*call.text(1)).into())
}

fn from_string(call: &mut Call) -> Result<Value> {
    let text = call.text(0);
    let separator = call.text(1);
    let parts: Vec<&str> = match &*separator {
        _ if text.is_empty() => Vec::new(),
        _ if call.values[1].is_null() => text.split_inclusive(|_| true).collect(),
        "" => vec![&text],
        separator => text.split(separator).collect(),
    };
    let value = |part: &str| {
        Some(Value::from(part))
            .filter(|value| Some(value) != call.values.get(2))
            .into()
    };
    unless_null(
        call,
        list::write(Text, &parts.into_iter().map(value).collect::<Vec<_>>()),
    )
}

fn regexp_split(call: &mut Call) -> Result<Value> {
    let (regex, values) = call.regex(&flagged(call, 2)?)?;
    let text = values[0].text();
    let mut parts = Vec::new();
    let mut start = 0;
    for found in regex.find_iter(text.as_bytes()) {
        // An empty match is ignored at either end, and directly after another match.
        if found.end() > start
            && found.start() < text.len()
            && let Some(part) = text.get(start..found.start())
        {
            parts.push(part.into());
            start = found.end();
        }
    }
    parts.push(text.get(start..).into());
    list::write(Text, &parts)
}

/// Returns an array of the capture groups of each match, or of the whole match if there are no groups.
fn regexp_matches(call: &mut Call, max_matches: usize) -> Result<Vec<Value>> {
    let (regex, values) = call.regex(&flagged(call, 2)?)?;
    let matches = regex
        .captures_iter(values[0].bytes())
        .take(max_matches)
        .map(|groups| {
            let text = |group: Option<regex::bytes::Match<'_>>| {
                group
                    .map(|group| Value::Text(group.as_bytes().to_vec()))
                    .into()
            };
            list::write(
                Text,
                &groups
                    .iter()
                    .skip(usize::from(groups.len() > 1))
                    .map(text)
                    .collect::<Vec<_>>(),
            )
        });
    matches.collect()
}
