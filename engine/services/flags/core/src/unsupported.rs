//! The reasons that a flag is omitted from an export.

use crate::set::Format;

/// The reason that a client library cannot evaluate a flag as the server does.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unsupported {
    #[error("the file is in {0} format")]
    Format(Format),
    /// The library's bucketing algorithm, named here, differs from the set's.
    #[error(
        "the flag uses a different bucketing algorithm; set `\"$bucketing\": \"{0}\"` in the file to match this library"
    )]
    Bucketing(&'static str),
    #[error(
        "the flag has a percentage split, and flagd's Python evaluator assigns different variants than the other \
         evaluators: use server-side evaluation (ResolverType.RPC)"
    )]
    PythonBucketing,
    #[error("the flag depends on flag `{0}`")]
    Dependency(String),
    #[error("the rules have more than {limit} cases")]
    TooManyCases { limit: usize },
    #[error("the rules require more than {limit} strategies")]
    TooManyStrategies { limit: usize },
    #[error(
        "a rule uses `{0}` alone as a condition; write {{\"==\": [{{\"var\": \"{0}\"}}, true]}} instead"
    )]
    BareAttribute(String),
    #[error("`{0}` is a nested attribute")]
    NestedAttribute(String),
    #[error("`{0}` is empty or has leading or trailing whitespace")]
    Whitespace(String),
    #[error("the flag's rules are invalid")]
    InvalidRules,
    #[error("the percentage split is not keyed on a single attribute")]
    SplitKey,
    #[error("the percentage split has computed variants or weights")]
    ComputedSplit,
    #[error("the variant is computed")]
    ComputedVariant,
    #[error("a rule uses a computed list")]
    ComputedList,
    #[error("a rule applies `in` to a computed value")]
    ComputedMembership,
    #[error("a rule compares computed strings")]
    ComputedStrings,
    #[error("a rule compares computed values")]
    ComputedValues,
    #[error("a rule compares computed versions")]
    ComputedVersions,
    #[error("an attribute has a computed name or a default value")]
    ComputedAttribute,
    #[error("a rule uses an operator that the library does not support")]
    Operator,
    #[error("a rule depends on the current time")]
    CurrentTime,
    #[error("a rule compares strings by order")]
    StringOrder,
    #[error("a rule selects an unknown variant")]
    UnknownVariant,
    #[error("the weights do not add up to 100")]
    WeightTotal,
    #[error("the true variant is not first in the percentage split")]
    TrueNotFirst,
    #[error("the flag defaults to true for users who lack the bucketing attribute")]
    DefaultsToTrue,
}
