//! Errors in the definitions of analyzers.

use crate::options::instead;

/// The reason why an analyzer cannot be built.
#[derive(Debug, thiserror::Error)]
pub enum AnalysisError {
    /// A message from [`Options`](crate::options::Options).
    #[error("{0}")]
    Options(String),
    #[error("unknown {category} [{name}]{hint}")]
    Unknown {
        category: &'static str,
        name: String,
        hint: String,
    },
    #[error("unknown normalizer [{name}]")]
    UnknownNormalizer { name: String },
    #[error("unknown stop word list [{word}]; list the words explicitly")]
    UnknownStopWords { word: String },
    #[error("in analyzer [{name}]: {cause}")]
    InAnalyzer {
        name: String,
        cause: Box<AnalysisError>,
    },
    #[error("an analyzer requires a [tokenizer] and can have at most {limit} filters")]
    InvalidSteps { limit: usize },
    #[error("mapping [{rule}] is not of the form `a => b`")]
    InvalidMapping { rule: String },
    #[error("rule [{rule}] is not of the form `a, b => c`")]
    InvalidOverride { rule: String },
    #[error("pattern [{pattern}] is not supported: {reason}")]
    UnsupportedPattern { pattern: String, reason: String },
    #[error("[shingle] requires 2 <= min_shingle_size <= max_shingle_size <= {limit}")]
    InvalidShingleSizes { limit: usize },
    #[error("[{kind}] requires 1 <= min_gram <= max_gram <= {limit}")]
    InvalidGramSizes { kind: String, limit: usize },
    #[error("synonym rule [{rule}] {cause}")]
    InvalidSynonymRule { rule: String, cause: SynonymError },
}

/// The reason why one side of a synonym rule is invalid.
#[derive(Debug, thiserror::Error)]
pub enum SynonymError {
    #[error("has more than one `=>`")]
    SecondArrow,
    #[error("exceeds the limit of {max_synonyms} synonyms of {max_words} words each")]
    TooLarge { max_synonyms: usize, max_words: u32 },
}

impl AnalysisError {
    /// Reports an unknown name, and suggests one of the `known` names.
    pub(super) fn unknown(category: &'static str, name: &str, known: &[&str]) -> AnalysisError {
        AnalysisError::Unknown {
            category,
            name: name.to_owned(),
            hint: instead(name, known),
        }
    }
}

impl From<String> for AnalysisError {
    fn from(message: String) -> AnalysisError {
        AnalysisError::Options(message)
    }
}

impl From<AnalysisError> for String {
    fn from(error: AnalysisError) -> String {
        error.to_string()
    }
}
