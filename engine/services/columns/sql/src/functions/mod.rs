//! Scalar functions.

mod arrays;
pub(crate) mod clickhouse;
mod dates;
mod decimals;
mod encodings;
mod external;
mod formats;
mod json;
mod numbers;
mod postgres;
mod regexps;
mod templates;
mod texts;
mod zones;

use crate::{
    ErrorKind, Result, SessionZone, SqlType, Subtype, Type, Value,
    eval::{Posix, regex},
};
pub use external::ExternalFunction;
use jiff::tz::TimeZone;
use regex::bytes::Regex;
use std::{borrow::Cow, cell::OnceCell, rc::Rc};
pub(crate) use texts::bounded;

/// The type that a function accepts for one parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ParameterType {
    /// This type, or one that converts to it implicitly.
    Type(Type),
    /// Any array.
    Array,
    /// `text[]`.
    Texts,
    /// Any number, without conversion.
    Number,
    /// A timestamp, or a date converted to midnight.
    Moment,
    /// Any type, converted to text.
    Shown,
    /// Any type, without conversion.
    Any,
}

const TEXT: ParameterType = ParameterType::Type(Type::Text);
const ANY: ParameterType = ParameterType::Any;
const ARRAY: ParameterType = ParameterType::Array;
const TEXTS: ParameterType = ParameterType::Texts;
const INT: ParameterType = ParameterType::Type(Type::Int64);
const FLOAT: ParameterType = ParameterType::Type(Type::Float64);
const INTERVAL: ParameterType = ParameterType::Type(Type::Interval);

#[derive(Debug)]
pub(crate) struct Function {
    /// The name and its aliases, separated by spaces. Names that start with a colon are internal to the planner.
    /// With the prefix `pg:`, it exists only in PostgreSQL's dialect, where it replaces a function of the same name.
    names: &'static str,
    pub takes: &'static [ParameterType],
    /// The number of optional trailing arguments.
    pub optional: usize,
    /// Whether the last argument may be repeated.
    pub repeats: bool,
    /// The result type, or the index of the argument whose type the result has.
    pub result: std::result::Result<Type, usize>,
    /// The refinement of the result type.
    pub subtype: Subtype,
    /// Whether the function is called with null arguments. Otherwise, any null argument makes the result null.
    pub takes_nulls: bool,
    /// Whether the result can be null even if no argument is.
    pub makes_nulls: bool,
    /// Whether the function is called with tagged [scales](crate::scale), and may tag its result.
    pub keeps_scale: bool,
    /// Given the first row, returns the width of the intervals within which the result does not depend on the only
    /// argument that varies. They lie between the multiples of that width.
    pub resolution: fn(&Call) -> i64,
    pub run: Run,
    /// A faster form of `run` for a column of strings, if the other arguments are constants and not null.
    pub extract: Option<Extract>,
}

/// Returns the result for a string as the first argument, usually as a part of that string.
pub(crate) type Extract = for<'t> fn(&Call, &'t str) -> Option<Cow<'t, str>>;

type Run = fn(&mut Call) -> Result<Value>;

impl PartialEq for Function {
    fn eq(&self, other: &Function) -> bool {
        self.names == other.names
    }
}

const fn function(
    names: &'static str,
    takes: &'static [ParameterType],
    result: Type,
    run: Run,
) -> Function {
    Function {
        names,
        takes,
        optional: 0,
        repeats: false,
        result: Ok(result),
        subtype: Subtype::None,
        takes_nulls: false,
        makes_nulls: false,
        keeps_scale: false,
        resolution: |_| 1,
        run,
        extract: None,
    }
}

impl Function {
    pub fn find(name: &str) -> Option<&'static Function> {
        Function::all().find(|function| function.names.split(' ').any(|alias| alias == name))
    }

    pub fn all() -> impl Iterator<Item = &'static Function> {
        [
            texts::ALL,
            arrays::ALL,
            json::ALL,
            clickhouse::ALL,
            numbers::ALL,
            dates::ALL,
            decimals::ALL,
            encodings::ALL,
            templates::ALL,
            zones::ALL,
            regexps::ALL,
            postgres::ALL,
            formats::ALL,
        ]
        .into_iter()
        .flatten()
    }

    pub fn name(&self) -> &'static str {
        self.names
            .split(' ')
            .next()
            .unwrap_or_default()
            .trim_start_matches("pg:")
            .trim_start_matches(':')
    }

    /// Returns whether only the planner calls it.
    pub fn is_internal(&self) -> bool {
        self.names.trim_start_matches("pg:").starts_with(':')
    }

    const fn optional(self, optional: usize) -> Function {
        Function { optional, ..self }
    }

    const fn repeating(self) -> Function {
        Function {
            repeats: true,
            ..self
        }
    }

    const fn typed_as(self, argument: usize) -> Function {
        Function {
            result: Err(argument),
            ..self
        }
    }

    const fn refined(self, subtype: Subtype) -> Function {
        Function { subtype, ..self }
    }

    const fn taking_nulls(self) -> Function {
        Function {
            takes_nulls: true,
            ..self
        }
    }

    const fn keeping_scale(self) -> Function {
        Function {
            keeps_scale: true,
            ..self
        }
    }

    const fn with_resolution(self, resolution: fn(&Call) -> i64) -> Function {
        Function { resolution, ..self }
    }

    const fn extracting(self, extract: Extract) -> Function {
        Function {
            extract: Some(extract),
            ..self
        }
    }

    const fn making_nulls(self) -> Function {
        Function {
            makes_nulls: true,
            ..self
        }
    }
}

/// The arguments of a function for one row, and the state that is cached across rows.
pub(crate) struct Call {
    pub values: Vec<Value>,
    types: Vec<Type>,
    subtypes: Vec<Subtype>,
    result: Type,
    regex: Option<(String, Regex)>,
    /// The last POSIX pattern, with its flags.
    posix: Option<(Value, String, Rc<Posix>)>,
    session_zone: OnceCell<Result<SessionZone>>,
    zone: Option<(Value, TimeZone)>,
    named_zone: Option<(Value, crate::input::Zone)>,
}

impl Call {
    pub fn new(values: Vec<Value>, types: &[SqlType], result: Type) -> Call {
        Call {
            values,
            types: types.iter().map(|ty| ty.ty).collect(),
            subtypes: types.iter().map(|ty| ty.subtype).collect(),
            result,
            regex: None,
            posix: None,
            session_zone: OnceCell::new(),
            zone: None,
            named_zone: None,
        }
    }

    fn sql_type(&self, at: usize) -> SqlType {
        self.types[at].with(self.subtypes[at])
    }

    fn text(&self, at: usize) -> Cow<'_, str> {
        self.values[at].text()
    }

    fn text_or<'a>(&'a self, at: usize, otherwise: &'a str) -> Cow<'a, str> {
        self.values.get(at).map_or(otherwise.into(), Value::text)
    }

    fn int(&self, at: usize) -> i64 {
        self.values[at].int() as i64
    }

    fn int_or(&self, at: usize, otherwise: i64) -> i64 {
        self.values
            .get(at)
            .map_or(otherwise, |value| value.int() as i64)
    }

    fn float(&self, at: usize) -> f64 {
        self.values[at].float()
    }

    /// Compiles a regular expression, reusing that of the previous row if it is the same.
    fn regex(&mut self, source: &str) -> Result<(&Regex, &[Value])> {
        let known = match self.regex.take().filter(|(known, _)| known == source) {
            Some(known) => known,
            None => (source.to_owned(), regex(source)?),
        };
        Ok((&self.regex.insert(known).1, &self.values))
    }

    /// Returns the zone that the first argument names, which is a constant.
    fn session_zone(&self) -> Result<&SessionZone> {
        let zone = self
            .session_zone
            .get_or_init(|| SessionZone::parse(&self.text(0)));
        zone.as_ref().map_err(Clone::clone)
    }

    fn zone(&mut self, at: usize) -> Result<&TimeZone> {
        let known = match self
            .zone
            .take()
            .filter(|(name, _)| *name == self.values[at])
        {
            Some(known) => known,
            None => (self.values[at].clone(), crate::time::zone(&self.text(at))?),
        };
        Ok(&self.zone.insert(known).1)
    }
}

fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(ErrorKind::Value.because(message))
}

#[cfg(test)]
mod tests {
    use super::Function;
    use std::collections::BTreeSet;

    #[test]
    fn function_names_are_unique() {
        let mut seen = BTreeSet::new();
        let names = Function::all().flat_map(|function| function.names.split(' '));
        let duplicates: Vec<_> = names.filter(|name| !seen.insert(*name)).collect();
        assert!(duplicates.is_empty(), "{duplicates:?}");
    }
}
