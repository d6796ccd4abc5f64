//! The signature of a scalar function, and the arguments of a call.

use crate::{
    ErrorKind, Result, SessionZone, SqlType, Subtype, Type, Value,
    pattern::{Posix, regex},
};
use jiff::tz::TimeZone;
use regex::bytes::Regex;
use std::{borrow::Cow, cell::OnceCell, rc::Rc};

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

pub(super) const TEXT: ParameterType = ParameterType::Type(Type::Text);
pub(super) const ANY: ParameterType = ParameterType::Any;
pub(super) const ARRAY: ParameterType = ParameterType::Array;
pub(super) const TEXTS: ParameterType = ParameterType::Texts;
pub(super) const INT: ParameterType = ParameterType::Type(Type::Int64);
pub(super) const FLOAT: ParameterType = ParameterType::Type(Type::Float64);
pub(super) const INTERVAL: ParameterType = ParameterType::Type(Type::Interval);

#[derive(Debug)]
pub(crate) struct Function {
    /// The name and its aliases, separated by spaces. Names that start with a colon are internal to the planner.
    /// With the prefix `pg:`, it exists only in PostgreSQL's dialect, where it replaces a function of the same name.
    pub(super) names: &'static str,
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

pub(crate) type Run = fn(&mut Call) -> Result<Value>;

impl PartialEq for Function {
    fn eq(&self, other: &Function) -> bool {
        self.names == other.names
    }
}

pub(super) const fn function(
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

    pub(super) const fn optional(self, optional: usize) -> Function {
        Function { optional, ..self }
    }

    pub(super) const fn repeating(self) -> Function {
        Function {
            repeats: true,
            ..self
        }
    }

    pub(super) const fn typed_as(self, argument: usize) -> Function {
        Function {
            result: Err(argument),
            ..self
        }
    }

    pub(super) const fn refined(self, subtype: Subtype) -> Function {
        Function { subtype, ..self }
    }

    pub(super) const fn taking_nulls(self) -> Function {
        Function {
            takes_nulls: true,
            ..self
        }
    }

    pub(super) const fn keeping_scale(self) -> Function {
        Function {
            keeps_scale: true,
            ..self
        }
    }

    pub(super) const fn with_resolution(self, resolution: fn(&Call) -> i64) -> Function {
        Function { resolution, ..self }
    }

    pub(super) const fn extracting(self, extract: Extract) -> Function {
        Function {
            extract: Some(extract),
            ..self
        }
    }

    pub(super) const fn making_nulls(self) -> Function {
        Function {
            makes_nulls: true,
            ..self
        }
    }
}

/// The arguments of a function for one row, and the state that is cached across rows.
pub(crate) struct Call {
    pub values: Vec<Value>,
    pub(super) types: Vec<Type>,
    pub(super) subtypes: Vec<Subtype>,
    pub(super) result: Type,
    pub(super) regex: Option<(String, Regex)>,
    /// The last POSIX pattern, with its flags.
    pub(super) posix: Option<(Value, String, Rc<Posix>)>,
    pub(super) session_zone: OnceCell<Result<SessionZone>>,
    pub(super) zone: Option<(Value, TimeZone)>,
    pub(super) named_zone: Option<(Value, crate::input::Zone)>,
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

    pub(super) fn sql_type(&self, at: usize) -> SqlType {
        self.types[at].with(self.subtypes[at])
    }

    pub(super) fn text(&self, at: usize) -> Cow<'_, str> {
        self.values[at].text()
    }

    pub(super) fn text_or<'a>(&'a self, at: usize, otherwise: &'a str) -> Cow<'a, str> {
        self.values.get(at).map_or(otherwise.into(), Value::text)
    }

    pub(super) fn int(&self, at: usize) -> i64 {
        self.values[at].int() as i64
    }

    pub(super) fn int_or(&self, at: usize, otherwise: i64) -> i64 {
        self.values
            .get(at)
            .map_or(otherwise, |value| value.int() as i64)
    }

    pub(super) fn float(&self, at: usize) -> f64 {
        self.values[at].float()
    }

    /// Compiles a regular expression, reusing that of the previous row if it is the same.
    pub(super) fn regex(&mut self, source: &str) -> Result<(&Regex, &[Value])> {
        let known = match self.regex.take().filter(|(known, _)| known == source) {
            Some(known) => known,
            None => (source.to_owned(), regex(source)?),
        };
        Ok((&self.regex.insert(known).1, &self.values))
    }

    /// Returns the zone that the first argument names, which is a constant.
    pub(super) fn session_zone(&self) -> Result<&SessionZone> {
        let zone = self
            .session_zone
            .get_or_init(|| SessionZone::parse(&self.text(0)));
        zone.as_ref().map_err(Clone::clone)
    }

    pub(super) fn zone(&mut self, at: usize) -> Result<&TimeZone> {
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

pub(super) fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(ErrorKind::Value.because(message))
}
