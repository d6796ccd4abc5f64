//! Checks UBL and CII invoices against the rules of EN 16931.
//!
//! [`validate`] reads the XML into one arena and runs the rules of its syntax. Rule ids and results match the official
//! validation artefacts, quirks included; the README lists what is and is not checked. [`validate_claimed`] also checks
//! the XML Schema and the profile that the invoice claims.
//!
//! - `xml` indexes the parsed document by the names that rules look up, which `names` interns.
//! - `ubl` and `cii` hold the rules of each syntax; `model` and `vat` hold the logic that both share.
//! - `occurrence` runs the cardinality rules, which `rulebook` loads from the tables in `data/`.
//! - `schema` checks the structure, and `profile` holds the rules of XRechnung, Peppol BIS and Factur-X.
//! - `checker` collects the findings, and `messages` has their severities and messages.
#![allow(
    non_upper_case_globals,
    reason = "constants for XML names are spelled as in the schemas"
)]

mod category;
mod checker;
mod cii;
pub mod codes;
mod data;
mod messages;
mod model;
mod names;
mod occurrence;
mod profile;
mod rulebook;
mod schema;
mod ubl;
mod value;
mod vat;
mod xml;

pub use profile::check_participant_id;

use checker::Checker;
use holdfast_xml::{Element, ErrorKind, Options, Parser, excerpt};
use names::Namespace;
use rulebook::RULEBOOK;
use std::fmt;
use xml::Document;

/// The maximum size of a document that [`validate`] accepts.
pub const MAX_BYTES: usize = 64 << 20;

/// Checks an invoice or a credit note, optionally wrapped in a Peppol envelope, against the rules of EN 16931 alone.
///
/// # Errors
/// When the bytes are not well-formed XML, or the XML is not an invoice in UBL or CII.
pub fn validate(xml: &[u8]) -> Result<Report, Unreadable> {
    run(xml, check_standard).map(|(report, ())| report)
}

/// Checks an invoice or a credit note against the XML Schema and the rules of the profile that it claims (BT-24).
///
/// ```
/// let verdict = holdfast_en16931::validate_claimed(include_bytes!("../tests/invoice-ubl.xml"))?;
/// assert!(verdict.report.is_valid() && verdict.profile == "EN 16931");
/// # Ok::<(), holdfast_en16931::Unreadable>(())
/// ```
///
/// # Errors
/// The same as [`validate`].
pub fn validate_claimed(xml: &[u8]) -> Result<Verdict, Unreadable> {
    let (report, coverage) = run(xml, profile::check)?;
    Ok(Verdict {
        report,
        profile: coverage.profile,
        unchecked: coverage.unchecked,
    })
}

/// Runs the rules of EN 16931.
fn check_standard(check: &Checker, document: &Document<'_>) {
    match check.syntax() {
        Syntax::Ubl => ubl::check(check, document),
        Syntax::Cii => cii::check(check, document),
    }
}

/// Parses a document and runs rules on it.
fn run<T>(xml: &[u8], rules: fn(&Checker, &Document<'_>) -> T) -> Result<(Report, T), Unreadable> {
    if xml.len() > MAX_BYTES {
        return Err(Unreadable::new(1, Cause::TooLarge));
    }
    if xml.starts_with(b"%PDF") {
        return Err(Unreadable::new(1, Cause::Pdf));
    }
    let source = holdfast_xml::decode(xml).map_err(Unreadable::of_xml)?;
    let (syntax, document) = read(&source)?;
    let check = Checker::new(syntax);
    let result = rules(&check, &document);
    let findings = check.into_findings(&document);
    Ok((Report { syntax, findings }, result))
}

/// Parses a document and finds the invoice in it.
fn read(source: &str) -> Result<(Syntax, Document<'_>), Unreadable> {
    let mut options = Options::STRICT;
    options.allow_empty_doctype = true;
    let mut parser = Parser::new(source, options).map_err(Unreadable::of_xml)?;
    let syntax_of = |element: Element<'_>| {
        let syntax = Syntax::of_root(Namespace::of_uri(element.namespace()), element.name());
        syntax.map_err(|cause| Unreadable::new(element.line(), cause))
    };

    // Check the root first, so that a web page is rejected as HTML rather than for its first unclosed tag.
    let root = parser.root().map_err(Unreadable::of_xml)?;
    let is_envelope = root.name() == "StandardBusinessDocument";
    if !is_envelope {
        syntax_of(root)?;
    }

    let xml = parser.finish().map_err(Unreadable::of_xml)?;
    let mut invoice = xml.root();
    if is_envelope {
        let is_payload = |part: &Element<'_>| part.name() != "StandardBusinessDocumentHeader";
        let payload = invoice.children().find(is_payload);
        invoice = payload.ok_or_else(|| Unreadable::new(invoice.line(), Cause::EmptyEnvelope))?;
    }
    let syntax = syntax_of(invoice)?;
    let root = invoice.id();
    Ok((syntax, Document::new(xml, root, &RULEBOOK.vocabulary)))
}

/// The result of checking one invoice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The syntax of the invoice.
    pub syntax: Syntax,
    /// The violations: fatal ones first, then in document order. At most 20 per rule and 1,000 in total.
    pub findings: Vec<Finding>,
}

impl Report {
    /// Returns whether no finding is fatal.
    pub fn is_valid(&self) -> bool {
        !self.findings.iter().any(|finding| finding.is_fatal)
    }
}

/// The result of checking an invoice against the profile that it claims.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// The violations.
    pub report: Report,
    /// The name of the profile that the invoice was checked against, such as `XRechnung 3.0`.
    pub profile: &'static str,
    /// The sets of rules that apply to the invoice but were not checked.
    pub unchecked: Vec<String>,
}

/// A single rule violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The official rule id, or `XSD` for a violation of the XML Schema.
    pub rule: &'static str,
    /// Whether the finding makes the invoice invalid. Otherwise it is a warning.
    pub is_fatal: bool,
    /// The path of the offending or incomplete element, such as `/Invoice/InvoiceLine[2]/Price`.
    pub path: String,
    /// The 1-based line on which that element starts.
    pub line: u32,
    /// A description of the violation in one or two sentences.
    pub message: String,
}

/// One of the two XML syntaxes of EN 16931.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// OASIS Universal Business Language 2.1.
    Ubl,
    /// UN/CEFACT Cross Industry Invoice D16B.
    Cii,
}

impl Syntax {
    /// Returns the id of each official rule of this syntax, and whether a violation is fatal.
    pub fn rules(self) -> impl Iterator<Item = (&'static str, bool)> {
        let rules = RULEBOOK.rules(self);
        rules.map(|(id, severity)| (id, severity.is_fatal()))
    }

    fn of_root(namespace: Namespace, local_name: &str) -> Result<Self, Cause> {
        match (namespace, local_name) {
            (Namespace::Invoice, "Invoice") | (Namespace::CreditNote, "CreditNote") => {
                Ok(Self::Ubl)
            }
            (Namespace::Rsm, "CrossIndustryInvoice") => Ok(Self::Cii),
            (_, "Invoice") => Err(Cause::WrongNamespace(names::INVOICE)),
            (_, "CreditNote") => Err(Cause::WrongNamespace(names::CREDIT_NOTE)),
            (_, "CrossIndustryInvoice") => Err(Cause::WrongNamespace(names::RSM)),
            (_, "CrossIndustryDocument") => Err(Cause::Zugferd1),
            (_, "html" | "HTML") => Err(Cause::Html),
            _ => Err(Cause::OtherDocument(excerpt(local_name))),
        }
    }
}

impl fmt::Display for Syntax {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Ubl => "UBL",
            Self::Cii => "CII",
        })
    }
}

/// The error for input that cannot be validated at all. Its message includes the line and the cause.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {cause}")]
pub struct Unreadable {
    line: u32,
    cause: Cause,
}

impl Unreadable {
    fn new(line: u32, cause: Cause) -> Self {
        Self { line, cause }
    }

    fn of_xml(error: holdfast_xml::Error) -> Self {
        match error.kind {
            ErrorKind::Html => Self::new(error.line, Cause::Html),
            kind => Self::new(error.line, Cause::Xml(kind)),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum Cause {
    #[error("the file is larger than {} MiB", MAX_BYTES >> 20)]
    TooLarge,
    #[error("the file is a PDF; check the XML invoice that is attached to it, if it has one")]
    Pdf,
    #[error("the file is an HTML page, not an invoice in UBL or CII")]
    Html,
    #[error("the file is ZUGFeRD 1, which predates EN 16931; ZUGFeRD 2 or Factur-X is needed")]
    Zugferd1,
    #[error("the document is <{0}>, not a UBL Invoice, a UBL CreditNote or a CrossIndustryInvoice")]
    OtherDocument(String),
    #[error("the root element must be in the namespace {0}")]
    WrongNamespace(&'static str),
    #[error("the StandardBusinessDocument envelope contains no document")]
    EmptyEnvelope,
    #[error(transparent)]
    Xml(ErrorKind),
}
