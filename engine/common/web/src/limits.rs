use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Per-document parsing limits. Input beyond a limit is skipped and reported as a [`Problem`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// The maximum number of links, including those of nested documents (`srcdoc`).
    pub links: usize,
    /// The maximum size of an unresolved URL, in bytes. A longer URL is reported as a problem of its link.
    pub url_bytes: usize,
    /// The maximum number of bytes kept of a link as written.
    pub raw_bytes: usize,
    /// The maximum size of an attribute, in bytes. The rest is ignored.
    pub attribute_bytes: usize,
    /// The maximum number of attributes per tag.
    pub attributes: usize,
    /// The maximum size of an inline style sheet, in bytes.
    pub style_bytes: usize,
    /// The maximum length of a link's text, in characters.
    pub text_chars: usize,
    /// The maximum length of a title, in characters.
    pub title_chars: usize,
    /// The maximum number of fragment targets.
    pub fragments: usize,
    /// The maximum total size of the fragment targets, in bytes.
    pub fragment_bytes: usize,
    /// The maximum nesting depth of documents (`srcdoc`).
    pub nesting: usize,
    /// The maximum number of problems kept.
    pub problems: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            links: 50_000,
            url_bytes: 8 << 10,
            raw_bytes: 2 << 10,
            attribute_bytes: 1 << 20,
            attributes: 256,
            style_bytes: 4 << 20,
            text_chars: 200,
            title_chars: 300,
            fragments: 100_000,
            fragment_bytes: 4 << 20,
            nesting: 3,
            problems: 100,
        }
    }
}

/// A document-level problem. The readable part of the document is still returned.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[serde(tag = "problem", rename_all = "snake_case")]
pub enum Problem {
    /// More links than [`Limits::links`]; the rest are skipped.
    #[error("more than {limit} links")]
    TooManyLinks {
        /// The limit.
        limit: usize,
    },
    /// More names than [`Limits::fragments`] or [`Limits::fragment_bytes`]; a fragment that is not found may exist.
    #[error("too many fragment targets")]
    TooManyFragments,
    /// An attribute is longer than [`Limits::attribute_bytes`]; it was truncated.
    #[error("line {line}: an attribute is longer than {limit} bytes")]
    AttributeTooLong {
        /// The 1-based line of the tag.
        line: u32,
        /// The limit.
        limit: usize,
    },
    /// A tag has more attributes than [`Limits::attributes`]; the rest were ignored.
    #[error("line {line}: a tag has more than {limit} attributes")]
    TooManyAttributes {
        /// The 1-based line of the tag.
        line: u32,
        /// The limit.
        limit: usize,
    },
    /// A style sheet is longer than [`Limits::style_bytes`]; it was truncated.
    #[error("line {line}: a style sheet is longer than {limit} bytes")]
    StyleTooLong {
        /// The 1-based line of the tag.
        line: u32,
        /// The limit.
        limit: usize,
    },
    /// Documents are nested deeper than [`Limits::nesting`]; the innermost were ignored.
    #[error("line {line}: documents are nested deeper than {limit}")]
    TooDeep {
        /// The 1-based line of the tag.
        line: u32,
        /// The limit.
        limit: usize,
    },
    /// `<base href>` is not a valid URL; the document's own URL is used as the base.
    #[error("line {line}: the base URL is invalid: {reason}")]
    InvalidBase {
        /// The 1-based line of the tag.
        line: u32,
        /// The reason.
        reason: crate::UrlProblem,
    },
    /// The document is not well-formed XML; it was parsed up to the error.
    #[error("line {line}: malformed XML: {reason}")]
    MalformedXml {
        /// The 1-based line.
        line: u32,
        /// The reason.
        reason: String,
    },
    /// XML elements are nested too deeply for the document type.
    #[error("line {line}: elements are nested deeper than {limit}")]
    ElementsTooDeep {
        /// The 1-based line.
        line: u32,
        /// The limit.
        limit: usize,
    },
    /// The XML root element is not that of a supported document type.
    #[error("unknown document type: <{root}>")]
    UnknownRoot {
        /// The name of the root element, truncated.
        root: String,
    },
    /// Some bytes are invalid in the document's encoding; each was replaced with U+FFFD.
    #[error("bytes that are not valid {encoding}")]
    Undecodable {
        /// The encoding.
        encoding: String,
    },
    /// More problems than [`Limits::problems`].
    #[error("too many problems; the rest are omitted")]
    TooManyProblems,
}

/// A bounded list of problems.
#[derive(Clone, Debug, Default)]
pub(crate) struct Problems {
    list: Vec<Problem>,
}

impl Problems {
    pub fn add(&mut self, problem: Problem, limits: &Limits) {
        if self.list.len() < limits.problems {
            self.list.push(problem);
        } else if self.list.last() != Some(&Problem::TooManyProblems) {
            self.list.push(Problem::TooManyProblems);
        }
    }

    /// Adds a problem unless it is already listed.
    pub fn add_once(&mut self, problem: Problem, limits: &Limits) {
        if !self.list.contains(&problem) {
            self.add(problem, limits);
        }
    }

    pub fn into_vec(self) -> Vec<Problem> {
        self.list
    }
}
