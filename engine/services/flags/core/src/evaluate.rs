use crate::{
    Flag, FlagSet, Kind,
    logic::{Data, MAX_STEPS, Node, Run, StepLimitExceeded},
    set::Rules,
    value::Val,
};
use serde_json::Value;
use std::{fmt, sync::atomic::AtomicU64};

/// The value of a flag for one context.
#[derive(Clone, Debug, PartialEq)]
pub struct FlagEvaluation<'a> {
    /// The value, or `None` if the caller should use its own default.
    pub value: Option<&'a Value>,
    /// The name of the variant.
    pub variant: Option<&'a str>,
    /// The reason.
    pub reason: Reason,
    /// The error, if the reason is [`Reason::Error`].
    pub error: Option<(ErrorCode, String)>,
}

/// An OpenFeature resolution reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The flag has no rules.
    Static,
    /// A rule selected the variant.
    TargetingMatch,
    /// No rule selected a variant.
    Default,
    /// The flag is disabled.
    Disabled,
    /// Evaluation failed.
    Error,
}

impl Reason {
    /// Returns the name used on the wire.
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

/// An OpenFeature error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorCode {
    /// There is no such flag.
    FlagNotFound,
    /// The flag has values of another type.
    TypeMismatch,
    /// The flag's rules are invalid.
    ParseError,
    /// Any other error.
    General,
}

impl ErrorCode {
    /// Returns the name used on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            ErrorCode::FlagNotFound => "FLAG_NOT_FOUND",
            ErrorCode::TypeMismatch => "TYPE_MISMATCH",
            ErrorCode::ParseError => "PARSE_ERROR",
            ErrorCode::General => "GENERAL",
        }
    }
}

/// A step in a human-readable evaluation trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// A context attribute was read.
    Attribute {
        /// Its name.
        name: String,
        /// Its value, if present.
        value: Option<String>,
    },
    /// A condition was evaluated.
    Condition {
        /// The source text of the condition.
        rule: String,
        /// Whether it matched.
        holds: bool,
    },
    /// Another flag was evaluated.
    Flag {
        /// Its name.
        name: String,
        /// Its variant, if it has one.
        variant: Option<String>,
    },
    /// A percentage rollout assigned the unit to a bucket.
    Bucket {
        /// The text that is hashed.
        unit: String,
        /// Its zero-based bucket.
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

impl<'a> FlagEvaluation<'a> {
    fn failed(code: ErrorCode, message: String) -> FlagEvaluation<'a> {
        FlagEvaluation {
            value: None,
            variant: None,
            reason: Reason::Error,
            error: Some((code, message)),
        }
    }

    /// Returns a result without a value, so that callers use their own default.
    pub(crate) fn nothing(reason: Reason) -> FlagEvaluation<'a> {
        FlagEvaluation {
            value: None,
            variant: None,
            reason,
            error: None,
        }
    }

    /// Returns the result for rules that exceed the step limit.
    pub(crate) fn too_long() -> FlagEvaluation<'a> {
        let message = format!("evaluation exceeded {MAX_STEPS} steps");
        FlagEvaluation::failed(ErrorCode::General, message)
    }

    /// Turns the result into an error if its value is not of type `kind`.
    #[must_use]
    pub fn of(self, kind: Kind) -> FlagEvaluation<'a> {
        match self.value.and_then(Kind::of) {
            Some(actual) if actual != kind => FlagEvaluation::failed(
                ErrorCode::TypeMismatch,
                format!("the flag's values are {actual}, not {kind}"),
            ),
            _ => self,
        }
    }
}

impl FlagSet {
    /// Evaluates a flag for a context: a JSON object in which `targetingKey` identifies the user. `time` is in seconds
    /// since the epoch.
    pub fn evaluate(&self, key: &str, context: &Value, time: u64) -> FlagEvaluation<'_> {
        self.run(key, context, time, None, None)
    }

    /// Like [`evaluate`](FlagSet::evaluate), but picks a random bucket on each call where Unleash does: for `random`
    /// stickiness, and for users without an id. Each pick increments and hashes `rng`, which may start at any value.
    pub fn evaluate_with_rng(
        &self,
        key: &str,
        context: &Value,
        time: u64,
        rng: &AtomicU64,
    ) -> FlagEvaluation<'_> {
        self.run(key, context, time, Some(rng), None)
    }

    /// Evaluates a flag and also returns the evaluation trace.
    pub fn explain<'a>(
        &'a self,
        key: &str,
        context: &Value,
        time: u64,
    ) -> (FlagEvaluation<'a>, Vec<Step>) {
        let mut steps = Vec::new();
        let evaluation = self.run(key, context, time, None, Some(&mut steps));
        (evaluation, steps)
    }

    fn run<'a>(
        &'a self,
        key: &str,
        context: &Value,
        time: u64,
        rng: Option<&AtomicU64>,
        notes: Option<&mut Vec<Step>>,
    ) -> FlagEvaluation<'a> {
        let Some(flag) = self.get(key) else {
            let message = format!("flag `{key}` not found");
            return FlagEvaluation::failed(ErrorCode::FlagNotFound, message);
        };
        match &flag.rules {
            _ if !flag.is_on => FlagEvaluation::nothing(Reason::Disabled),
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
                    Ok(Some(Node::Variant(index))) => flag.at(*index, Reason::TargetingMatch),
                    Ok(None) => flag.by_default(Reason::Default),
                    Ok(Some(leaf)) => match run.value(leaf, data) {
                        Ok(Val::Null) => flag.by_default(Reason::Default),
                        Ok(chosen) => flag.resolve(&chosen.into_text(), Reason::TargetingMatch),
                        Err(StepLimitExceeded) => FlagEvaluation::too_long(),
                    },
                    Err(StepLimitExceeded) => FlagEvaluation::too_long(),
                }
            }
            Rules::Unleash(toggle) => toggle.evaluate(self, flag, context, time, rng),
            Rules::GrowthBook(feature) => feature.evaluate(self, flag, context),
            Rules::Broken(fault) => {
                let message = format!("the flag's rules are invalid: {fault}");
                FlagEvaluation::failed(ErrorCode::ParseError, message)
            }
        }
    }
}

impl Flag {
    /// Returns the result for the default variant, if there is one.
    pub(crate) fn by_default(&self, reason: Reason) -> FlagEvaluation<'_> {
        match &self.default {
            Some(name) => self.resolve(name, reason),
            None => FlagEvaluation::nothing(Reason::Default),
        }
    }

    /// Returns the result for the variant `name`.
    pub(crate) fn resolve(&self, name: &str, reason: Reason) -> FlagEvaluation<'_> {
        match self.variant_index(name) {
            Some(index) => self.at(index, reason),
            None => FlagEvaluation::failed(
                ErrorCode::General,
                format!("the flag has no variant `{name}`"),
            ),
        }
    }

    fn at(&self, index: usize, reason: Reason) -> FlagEvaluation<'_> {
        let (name, value) = &self.variants[index];
        FlagEvaluation {
            value: Some(value),
            variant: Some(name),
            reason,
            error: None,
        }
    }
}
