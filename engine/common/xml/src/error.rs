//! Errors and their positions.

/// The error for input that cannot be decoded or parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {kind}")]
pub struct Error {
    /// The line, counted from 1.
    pub line: u32,
    /// The column in characters, counted from 1.
    pub column: u32,
    /// The cause.
    pub kind: ErrorKind,
}

impl Error {
    /// Returns an error positioned at the end of `before`, a prefix of the document.
    #[cold]
    pub(crate) fn after(before: &str, kind: ErrorKind) -> Self {
        let last_line = before.rsplit('\n').next().unwrap_or_default();
        Self {
            line: 1 + line_breaks(before),
            column: 1 + last_line.chars().count() as u32,
            kind,
        }
    }
}

/// The cause of an [`Error`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages document the variants")]
pub enum ErrorKind {
    #[error("the file is empty")]
    Empty,
    #[error("the file is not XML: it does not start with a tag")]
    NotXml,
    #[error("the file is an HTML page")]
    Html,
    #[error("the encoding \"{0}\" is unknown; save the file as UTF-8")]
    UnknownEncoding(String),
    #[error(
        "the text is not valid {0}; save the file in the encoding that it declares, or as UTF-8 if it declares none"
    )]
    WrongEncoding(&'static str),
    #[error("a document type declaration is not allowed")]
    Doctype,
    #[error(
        "the document type declaration defines entities or other markup, which is not accepted"
    )]
    InternalSubset,
    #[error("the XML has more than {0} {1}")]
    Limit(usize, &'static str),
    #[error("the XML is not well-formed: the file ends before </{0}>")]
    Truncated(String),
    #[error("the XML is not well-formed: {0}")]
    Malformed(String),
}

#[cold]
pub(crate) fn malformed(problem: impl Into<String>) -> ErrorKind {
    ErrorKind::Malformed(problem.into())
}

/// Counts the line feeds in a part of a document.
pub fn line_breaks(text: &str) -> u32 {
    memchr::memchr_iter(b'\n', text.as_bytes()).count() as u32
}

/// Truncates part of a document for a message, and replaces its control characters.
pub fn excerpt(text: &str) -> String {
    let mut characters = text.chars().map(|character| {
        if character.is_control() {
            ' '
        } else {
            character
        }
    });
    let mut excerpt: String = characters.by_ref().take(60).collect();
    if characters.next().is_some() {
        excerpt.push_str("...");
    }
    excerpt
}
