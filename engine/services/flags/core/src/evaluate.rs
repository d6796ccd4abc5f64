use crate::{
    Flag, FlagSet, Kind,
    logic::{Data, MAX_STEPS, Node, Run, TooLong},
    set::Rules,
    value::Val,
};
use serde_json::Value;
use std::{fmt, sync::atomic::AtomicU64};

/// The value of a flag for one context.
#[derive(Clone, Debug, PartialEq)]
pub struct Answer<'a> {
    /// The value. `None`: the caller's own default.
    pub value: Option<&'a Value>,
    /// The name of the variant.
    pub variant: Option<&'a str>,
    /// The reason.
    pub reason: Reason,
    /// The fault, if the reason is [`Reason::Error`].
    pub error: Option<(ErrorCode, String)>,
}

/// Why somebody gets a variant, as OpenFeature names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The flag has no rules.
    Static,
    /// A rule has chosen the variant.
    TargetingMatch,
    /// No rule has chosen any.
    Default,
    /// The flag is switched off.
    Disabled,
    /// There is none that could be given.
    Error,
}

impl Reason {
    /// The name in the protocols.
    pub fn as_str(self) -> &'static str {
        match self {
            Reason::Static => "STATIC",
            Reason::TargetingMatch => "TARGETING_MATCH",
            Reason::Default => "DEFAULT",
            Reason::Disabled => "DISABLED",
            Reason::Error => "ERROR",
        }
    }
}

/// A kind of fault, as OpenFeature names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorCode {
    /// There is no such flag.
    FlagNotFound,
    /// The flag has values of another type.
    TypeMismatch,
    /// The flag's rules cannot be read.
    ParseError,
    /// Anything else.
    General,
}

impl ErrorCode {
    /// The name in the protocols.
    pub fn as_str(self) -> &'static str {
        match self {
            ErrorCode::FlagNotFound => "FLAG_NOT_FOUND",
            ErrorCode::TypeMismatch => "TYPE_MISMATCH",
            ErrorCode::ParseError => "PARSE_ERROR",
            ErrorCode::General => "GENERAL",
        }
    }
}

/// A step on the way to an answer, told to people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// An attribute of the context was looked at.
    Attribute {
        /// Its name.
        name: String,
        /// Its value, if it is there.
        value: Option<String>,
    },
    /// A condition was judged.
    Condition {
        /// The condition as it is written.
        rule: String,
        /// True if it holds.
        holds: bool,
    },
    /// Another flag was asked.
    Flag {
        /// Its name.
        name: String,
        /// Its variant, if it has one.
        variant: Option<String>,
    },
    /// A percentage rollout has placed the unit.
    Bucket {
        /// The text that is hashed.
        unit: String,
        /// Its bucket, from 0.
        bucket: u32,
        /// The number of buckets.
        total: u32,
    },
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Attribute { name, value: None } => write!(f, "{name} is missing"),
            Step::Attribute {
                name,
                value: Some(value),
            } => write!(f, "{name} is {value}"),
            Step::Condition { rule, holds } => {
                let verb = if *holds { "is true" } else { "is false" };
                write!(f, "{rule} {verb}")
            }
            Step::Flag { name, variant } => {
                let variant = variant.as_deref().unwrap_or("off");
                write!(f, "flag `{name}` is {variant}")
            }
            Step::Bucket {
                unit,
                bucket,
                total,
            } => write!(f, "`{unit}` is in bucket {bucket} of {total} (zero-based)"),
        }
    }
}

impl<'a> Answer<'a> {
    fn failed(code: ErrorCode, message: String) -> Answer<'a> {
        Answer {
            value: None,
            variant: None,
            reason: Reason::Error,
            error: Some((code, message)),
        }
    }

    /// The answer for which callers have their own default.
    pub(crate) fn nothing(reason: Reason) -> Answer<'a> {
        Answer {
            value: None,
            variant: None,
            reason,
            error: None,
        }
    }

    /// The answer of rules that need too many steps.
    pub(crate) fn too_long() -> Answer<'a> {
        let message = format!("evaluation exceeded {MAX_STEPS} steps");
        Answer::failed(ErrorCode::General, message)
    }

    /// Turns the answer into a fault if its value is not of this type.
    #[must_use]
    pub fn of(self, kind: Kind) -> Answer<'a> {
        match self.value.and_then(Kind::of) {
            Some(own) if own != kind => Answer::failed(
                ErrorCode::TypeMismatch,
                format!("the flag's values are {own}, not {kind}"),
            ),
            _ => self,
        }
    }
}

impl FlagSet {
    /// Says what a flag is in a context: a JSON object in which `targetingKey` names the user. `time` is in seconds since the
    /// epoch.
    pub fn evaluate(&self, key: &str, context: &Value, time: u64) -> Answer<'_> {
        self.run(key, context, time, None, None)
    }

    /// Like [`evaluate`](FlagSet::evaluate), but draws anew on each call where Unleash does: for the stickiness `random`, and for
    /// users without an id. A draw increments `draws`, which may start at any value, and hashes it.
    pub fn evaluate_with_draws(
        &self,
        key: &str,
        context: &Value,
        time: u64,
        draws: &AtomicU64,
    ) -> Answer<'_> {
        self.run(key, context, time, Some(draws), None)
    }

    /// Says the same, and how it came about.
    pub fn explain<'a>(&'a self, key: &str, context: &Value, time: u64) -> (Answer<'a>, Vec<Step>) {
        let mut steps = Vec::new();
        let answer = self.run(key, context, time, None, Some(&mut steps));
        (answer, steps)
    }

    fn run<'a>(
        &'a self,
        key: &str,
        context: &Value,
        time: u64,
        draws: Option<&AtomicU64>,
        notes: Option<&mut Vec<Step>>,
    ) -> Answer<'a> {
        let Some(flag) = self.get(key) else {
            let message = format!("flag `{key}` not found");
            return Answer::failed(ErrorCode::FlagNotFound, message);
        };
        match &flag.rules {
            _ if !flag.is_on => Answer::nothing(Reason::Disabled),
            Rules::None => flag.by_default(Reason::Static),
            Rules::Logic(rules) => {
                let mut run = Run {
                    set: self,
                    flag,
                    context,
                    time,
                    steps: MAX_STEPS,
                    notes,
                };
                let data = Data::Context(context);
                match run.follow(rules, data) {
                    Ok(Some(Node::Variant(place))) => flag.at(*place, Reason::TargetingMatch),
                    Ok(None) => flag.by_default(Reason::Default),
                    Ok(Some(leaf)) => match run.value(leaf, data) {
                        Ok(Val::Null) => flag.by_default(Reason::Default),
                        Ok(chosen) => flag.answer(&chosen.into_text(), Reason::TargetingMatch),
                        Err(TooLong) => Answer::too_long(),
                    },
                    Err(TooLong) => Answer::too_long(),
                }
            }
            Rules::Unleash(toggle) => toggle.evaluate(self, flag, context, time, draws),
            Rules::GrowthBook(feature) => feature.evaluate(self, flag, context),
            Rules::Broken(fault) => {
                let message = format!("the flag's rules are invalid: {fault}");
                Answer::failed(ErrorCode::ParseError, message)
            }
        }
    }
}

impl Flag {
    /// The answer with the default variant, if there is one.
    pub(crate) fn by_default(&self, reason: Reason) -> Answer<'_> {
        match &self.default {
            Some(name) => self.answer(name, reason),
            None => Answer::nothing(Reason::Default),
        }
    }

    /// The answer with a variant.
    pub(crate) fn answer(&self, name: &str, reason: Reason) -> Answer<'_> {
        match self.place(name) {
            Some(place) => self.at(place, reason),
            None => Answer::failed(
                ErrorCode::General,
                format!("the flag has no variant `{name}`"),
            ),
        }
    }

    fn at(&self, place: usize, reason: Reason) -> Answer<'_> {
        let (name, value) = &self.variants[place];
        Answer {
            value: Some(value),
            variant: Some(name),
            reason,
            error: None,
        }
    }
}
