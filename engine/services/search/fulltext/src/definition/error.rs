//! Errors in mappings, and in the documents and values that are checked against them.

use super::TIMESTAMP;
use crate::{
    Error, ErrorKind,
    analysis::AnalysisError,
    source::{FlattenError, MAX_NESTING},
};

/// The reason why settings or mappings are invalid, or cannot be changed.
#[derive(Debug, thiserror::Error)]
pub enum MappingError {
    /// A message from [`Options`](crate::options::Options), or from the parser of an option's value.
    #[error("{0}")]
    Options(String),
    #[error(transparent)]
    Analysis(#[from] AnalysisError),
    #[error(transparent)]
    SavedState(serde_json::Error),
    #[error("type [{type_name}] of field [{name}] is not supported{hint}")]
    UnsupportedType {
        hint: String,
        type_name: String,
        name: String,
    },
    #[error("unknown similarity [{name}]; define it in [index.similarity] with the type [BM25]")]
    UnknownSimilarity { name: String },
    #[error("similarity [{name}] requires a [k1] of 0.001 to 1000 and a [b] of 0 to 1")]
    InvalidSimilarity { name: String },
    #[error("{label} would be {value}, but the limit is {limit} (index.mapping.{name}.limit)")]
    LimitExceeded {
        label: String,
        value: usize,
        limit: usize,
        name: String,
    },
    #[error(
        "the sizes of [{kind}] differ by {difference}, but the limit is {limit} (index.{setting})"
    )]
    SizeDifference {
        kind: &'static str,
        difference: usize,
        limit: usize,
        setting: &'static str,
    },
    #[error("object [{path}] cannot be changed to [nested]; reindex into a new index")]
    ObjectToNested { path: String },
    #[error("[{path}] cannot be both a field alias and a field with values")]
    AliasConflict { path: String },
    #[error("[{path}] cannot be both an object and a field with values")]
    ObjectConflict { path: String },
    #[error("optional sections in the [format] of [{name}] require data version 29")]
    OptionalSections { name: String },
    #[error(
        "field [{name}] is of type [{kind}], and its type and analyzer cannot be changed; reindex into a new index"
    )]
    FieldChanged { name: String, kind: String },
    #[error("field alias [{name}] must refer to a field with values, not [{target}]")]
    InvalidAliasTarget { name: String, target: String },
    #[error("the index would exceed the limit of {limit} fields")]
    TooManyFields { limit: usize },
    #[error("a setting is nested more than {MAX_NESTING} levels deep")]
    SettingTooDeep,
    #[error("[{name}] is a metadata field and cannot be used inside a document")]
    MetadataField { name: String },
    #[error("field name [{path}] must have 1 to {MAX_NESTING} non-empty, dot-separated parts")]
    InvalidName { path: String },
    #[error("[index] in [settings] must be an object")]
    IndexNotObject,
    #[error("cannot store [routing]: documents in the index already have a [_routing] field")]
    RoutingConflict,
    #[error("[index.sort] is not supported; remove it, and give [sort] in each search")]
    IndexSort,
    #[error("subfield [{path}] does not support [{key}]; move it to the parent field")]
    UnsupportedInSubfield { path: String, key: &'static str },
    #[error("field [{path}] of type [{kind}] does not support [{key}]")]
    UnsupportedForType {
        path: String,
        kind: String,
        key: &'static str,
    },
    #[error(
        "dynamic template [{name}] does not support [match_mapping_type] [object]; map the object by name"
    )]
    ObjectTemplate { name: String },
    #[error("dynamic template [{name}] does not support the placeholder {{name}}")]
    NamePlaceholder { name: String },
    #[error(
        "[{key}] of [{path}] cannot be changed from [{old}] to [{new}]; reindex into a new index"
    )]
    ImmutableOption {
        key: String,
        path: String,
        old: String,
        new: String,
    },
}

impl From<String> for MappingError {
    fn from(message: String) -> MappingError {
        MappingError::Options(message)
    }
}

impl From<MappingError> for Error {
    fn from(error: MappingError) -> Error {
        ErrorKind::Invalid.because(error)
    }
}

impl From<MappingError> for String {
    fn from(error: MappingError) -> String {
        error.to_string()
    }
}

/// The reason why a value in a document or a query does not fit its field.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ValueError {
    /// A message from a public parser, such as that of dates.
    #[error("{0}")]
    Invalid(String),
    #[error("[{text}] is not a number")]
    NotNumber { text: String },
    #[error("[{text}] is not an IP address")]
    NotAddress { text: String },
    #[error("[{text}] is out of range")]
    OutOfRange { text: String },
    #[error("expected an object with [gte] and [lte]")]
    NotRange,
    #[error("the lower bound is above the upper bound")]
    ReversedRange,
    #[error("field [{field}] is of type [{type_name}]: {cause}")]
    InvalidBound {
        field: String,
        type_name: String,
        cause: Box<ValueError>,
    },
    #[error("the value is a string, but [coerce] is disabled")]
    NotCoerced,
    #[error("the value is outside the nested object that contains the field")]
    OutsideNested,
    #[error(
        "a term is limited to {max_term} bytes, and all terms of a document to {max_total} bytes"
    )]
    TermTooLong { max_term: usize, max_total: usize },
    #[error("too many values")]
    TooManyValues,
    #[error("a document can have only one vector in a field; put several in [nested] objects")]
    SeveralVectors,
}

impl From<String> for ValueError {
    fn from(message: String) -> ValueError {
        ValueError::Invalid(message)
    }
}

impl From<ValueError> for String {
    fn from(error: ValueError) -> String {
        error.to_string()
    }
}

/// The reason why a document cannot be indexed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DocumentError {
    #[error("failed to parse the document: {0}")]
    Flatten(#[from] FlattenError),
    #[error(transparent)]
    Mapping(#[from] MappingError),
    #[error(transparent)]
    Value(#[from] ValueError),
    #[error("failed to parse field [{field}] of type [{type_name}]: {cause}")]
    InField {
        field: String,
        type_name: String,
        cause: ValueError,
    },
    #[error("a document of data stream [{stream}] must have exactly one value in [{TIMESTAMP}]")]
    Timestamp { stream: String },
    #[error("cannot write to the field alias [{field}]")]
    WriteToAlias { field: String },
    #[error("field [{field}] is of type [{kind}], but the value is an object")]
    UnexpectedObject { field: String, kind: String },
    #[error("field [{path}] is mapped as an object, but the value is a scalar")]
    UnexpectedScalar { path: String },
    #[error("the mapping is strict and has no field [{path}]")]
    StrictMapping { path: String },
    #[error("the document exceeds the limit of {limit} bytes")]
    TooLarge { limit: usize },
    #[error("[routing] exceeds the limit of {limit} bytes")]
    RoutingTooLong { limit: usize },
}
