//! Invoice files: export in each format, and validation and parsing of third-party files.

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_invoice::{Document, Profile, Supplement, cii, ubl};
use holdfast_invoices_state::{
    apply::{missing_field, tax_error},
    store::{self, FullDocument},
    stripe::account::collection,
    types::{Customer, CustomerOptions, Record, SELLER, Seller, SellerOptions, Status},
};
use holdfast_money::{Number, Period};
use holdfast_paper::{Extras, FallbackFonts, Logo, PaperError};
use holdfast_tables::{Reader, SqlError};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{
    borrow::Cow,
    sync::{Arc, Mutex},
};

/// An invoice export format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// PDF/A-3 with the CII attached: Factur-X, or ZUGFeRD.
    Pdf,
    /// UBL 2.1.
    Ubl,
    /// UN/CEFACT Cross Industry Invoice.
    Cii,
    /// A web page.
    Html,
    /// Plain text.
    Text,
}

impl Format {
    /// The names of all formats, in declaration order.
    pub const NAMES: [&str; 5] = ["pdf", "ubl", "cii", "html", "text"];

    /// Finds a format by its name.
    pub fn named(name: &str) -> Option<Format> {
        let all = [
            Format::Pdf,
            Format::Ubl,
            Format::Cii,
            Format::Html,
            Format::Text,
        ];
        all.into_iter()
            .find(|format| Format::NAMES[*format as usize] == name)
    }

    /// Returns the media type and the file extension.
    pub fn media(self) -> (&'static str, &'static str) {
        match self {
            Format::Pdf => ("application/pdf", "pdf"),
            Format::Ubl | Format::Cii => ("application/xml", "xml"),
            Format::Html => ("text/html; charset=utf-8", "html"),
            Format::Text => ("text/plain; charset=utf-8", "txt"),
        }
    }
}

/// A format, and the profile of an e-invoice in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Export {
    /// The format.
    pub format: Format,
    /// The profile, if the format is UBL or CII.
    pub profile: Profile,
}

impl Export {
    /// The names of all formats and profiles.
    pub const NAMES: [&str; 8] = [
        "pdf",
        "ubl",
        "cii",
        "html",
        "text",
        "xrechnung",
        "xrechnung-cii",
        "peppol",
    ];

    /// Finds a format and profile by name.
    pub fn named(name: &str) -> Option<Export> {
        let (format, profile) = match name {
            "xrechnung" => (Format::Ubl, Profile::XRechnung),
            "xrechnung-cii" => (Format::Cii, Profile::XRechnung),
            "peppol" => (Format::Ubl, Profile::Peppol),
            _ => return Format::named(name).map(Export::from),
        };
        Some(Export { format, profile })
    }
}

impl From<Format> for Export {
    fn from(format: Format) -> Export {
        Export {
            format,
            profile: Profile::En16931,
        }
    }
}

/// Loads invoices for rendering. Caches the last decoded logo; clones share the cache.
#[derive(Clone, Default)]
pub struct Printer {
    logo: Arc<Mutex<Option<(String, Logo)>>>,
    fonts: FallbackFonts,
}

impl Printer {
    pub(crate) fn with_fonts(fonts: FallbackFonts) -> Printer {
        Printer {
            fonts,
            ..Printer::default()
        }
    }

    pub(crate) fn read(
        &self,
        tables: Reader<'_>,
        invoice: &store::InvoiceRow,
    ) -> Result<Printable, SqlError> {
        let sql = "SELECT logo FROM invoices_documents WHERE place = ?1";
        let logo: Option<String> = tables.one(sql, [invoice.row_id], |row| row.get(0))?;

        // A participant id only routes a document, so one that was set after finalisation applies too.
        let mut document = store::full_document(tables, invoice.row_id)?;
        let seller: Option<SellerOptions> = store::any_record(tables, Seller::KIND, SELLER)?;
        let customer: Option<CustomerOptions> =
            store::any_record(tables, Customer::KIND, &invoice.summary.customer)?;
        let supplement = &mut document.supplement;
        supplement.seller_peppol_id = supplement
            .seller_peppol_id
            .take()
            .or_else(|| seller?.peppol_id);
        supplement.buyer_peppol_id = supplement
            .buyer_peppol_id
            .take()
            .or_else(|| customer?.peppol_id);
        supplement.collection = collection(tables, invoice)?;
        Ok(Printable {
            document,
            fonts: self.fonts.clone(),
            logo: logo.map(|id| self.logo(tables, id)).transpose()?.flatten(),
            open: None,
            is_void: invoice.summary.status == Status::Void,
        })
    }

    fn logo(&self, tables: Reader<'_>, id: String) -> Result<Option<Logo>, SqlError> {
        let mut last = self.logo.lock().expect("no panic under this lock");
        if last.as_ref().is_none_or(|(known, _)| *known != id) {
            let bytes = store::any_record::<String>(tables, store::LOGO, &id)?
                .and_then(|text| BASE64.decode(text).ok());
            *last = bytes
                .and_then(|bytes| Logo::new(&bytes).ok())
                .map(|logo| (id, logo));
        }
        Ok(last.as_ref().map(|(_, logo)| logo.clone()))
    }
}

/// The reason why a document cannot be rendered in a format.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RenderError {
    /// The document cannot be an e-invoice, or lacks a field that the profile requires.
    #[error("{0}")]
    Ineligible(String),
    /// The validator cannot read the XML that was written.
    #[error("{0}")]
    Unreadable(String),
    #[error("the buyer would reject this invoice: {rule}: {message}")]
    Violation { rule: String, message: String },
    #[error(
        "no font for PDFs has the characters {0}. Add one to `pdf.fonts` in the node's configuration, or for \
         an e-invoice file pass it with --font"
    )]
    MissingGlyphs(String),
    #[error("converting it to another e-invoice format would lose data. Use html or text")]
    LossyConversion,
    #[error(transparent)]
    Pdf(#[from] PaperError),
}

/// A document with everything needed to render it.
pub(crate) struct Printable {
    pub document: FullDocument,
    fonts: FallbackFonts,
    /// The amount for the QR code, overriding the payable amount.
    pub open: Option<i64>,
    logo: Option<Logo>,
    is_void: bool,
}

/// Checks that each rate's VAT is within one major unit of its taxable amount times the rate. Without decimals, a gross
/// price or separately rounded taxes can be a whole unit off.
fn rounding_error(document: &Document) -> Option<String> {
    let currency = document.currency;
    document.taxes.iter().find_map(|total| {
        let product = (currency.major(total.taxable).0).checked_mul(total.tax.percent.0)?;
        let expected = Number(product).share(1, 100, 2)?;
        let difference = (currency.major(total.amount).0 - expected.0).abs();
        (difference >= Number::ONE.0).then(|| {
            let stated = currency.show(total.amount);
            format!("BR-CO-17: its VAT of {stated} is too far from {expected}: use net prices")
        })
    })
}

/// Extends a document's period to those of its lines, such as prorations (PEPPOL-EN16931-R110, R111). The lines that had
/// the document's period then state it themselves.
fn with_enclosing_period(document: &Document) -> Cow<'_, Document> {
    let Some(own) = document.period else {
        return Cow::Borrowed(document);
    };
    let periods = document.lines.iter().filter_map(|line| line.period);
    let enclosing = periods.fold(own, |all, period| Period {
        start: all.start.min(period.start),
        end: all.end.max(period.end),
    });
    if enclosing == own {
        return Cow::Borrowed(document);
    }

    let mut document = document.clone();
    document.period = Some(enclosing);
    for line in &mut document.lines {
        line.period.get_or_insert(own);
    }
    Cow::Owned(document)
}

impl Printable {
    pub(crate) fn file_name(&self, format: Format) -> String {
        file_name(self.document.number.as_deref().unwrap_or("draft"), format)
    }

    /// Returns the reason this document cannot be an e-invoice, if any. Drafts and void invoices cannot, because
    /// accounting software would book them.
    fn export_rejection(&self) -> Option<String> {
        let currency = self.document.currency;
        if self.document.number.is_none() {
            Some("a draft cannot be exported as an e-invoice: finalise it first".to_owned())
        } else if self.is_void {
            Some("a void invoice cannot be exported as an e-invoice".to_owned())
        } else if currency.exponent() > 2 {
            Some(format!(
                "BR-DEC-23: EN 16931 allows two decimals, and {currency} has more"
            ))
        } else if !holdfast_en16931::codes::is_currency(currency.code()) {
            Some(format!("BR-CL-04: EN 16931 does not list {currency}"))
        } else {
            let error = tax_error(&self.document).or_else(|| rounding_error(&self.document));
            error.map(|error| format!("the invoice has no e-invoice: {error}"))
        }
    }

    /// Returns the attachment of an email: the profile that the customer requires, or else `default`.
    pub fn attachment(&self, default: Format) -> Export {
        let required = self.document.supplement.profile;
        required.map_or(default.into(), |profile| Export {
            format: Format::Ubl,
            profile,
        })
    }

    /// Renders the document. The output is deterministic.
    pub fn write(&self, export: Export) -> Result<Vec<u8>, RenderError> {
        let FullDocument {
            document,
            supplement,
        } = &self.document;
        let text = match export.format {
            Format::Pdf => return self.pdf(self.xml(Format::Cii.into()).ok().as_deref()),
            Format::Ubl | Format::Cii => self.xml(export)?,
            Format::Html => holdfast_paper::html_with(document, supplement),
            Format::Text => holdfast_paper::text_with(document, supplement),
        };
        Ok(text.into_bytes())
    }

    fn xml(&self, Export { format, profile }: Export) -> Result<String, RenderError> {
        if let Some(reason) = self
            .export_rejection()
            .or_else(|| missing_field(&self.document, profile))
        {
            return Err(RenderError::Ineligible(reason));
        }
        let write = if format == Format::Ubl {
            ubl::write_with
        } else {
            cii::write_with
        };
        let supplement = &self.document.supplement;
        if profile == Profile::En16931 {
            return Ok(write(&self.document, supplement, profile));
        }
        let xml = write(&with_enclosing_period(&self.document), supplement, profile);

        // The profiles have rules about texts and rounding that finalising does not check.
        let findings = validate(xml.as_bytes())
            .map_err(RenderError::Unreadable)?
            .findings;
        match findings.into_iter().find(|finding| finding.is_fatal) {
            Some(Finding { rule, message, .. }) => Err(RenderError::Violation { rule, message }),
            None => Ok(xml),
        }
    }

    /// Writes a PDF. Fails if letters or digits would be missing; a missing symbol is printed as U+FFFD.
    fn pdf(&self, cii: Option<&str>) -> Result<Vec<u8>, RenderError> {
        let extras = Extras {
            logo: self.logo.as_ref(),
            cii,
            open: self.open,
            is_void: self.is_void,
        };
        let pdf = holdfast_paper::pdf_with(
            &self.document,
            &self.document.supplement,
            &extras,
            &self.fonts,
        )?;

        let letters = pdf
            .missing
            .into_iter()
            .filter(|letter| letter.is_alphanumeric());
        let letters = String::from_iter(letters.take(20));
        if letters.is_empty() {
            return Ok(pdf.bytes);
        }
        Err(RenderError::MissingGlyphs(letters))
    }
}

/// Derives an ASCII file name from an invoice number.
pub fn file_name(number: &str, format: Format) -> String {
    let stem = number.replace(
        |letter: char| !letter.is_ascii_alphanumeric() && letter != '_',
        "-",
    );
    format!("{stem}.{}", format.media().1)
}

/// Renders a third-party e-invoice in a human-readable format, with fallback fonts for a PDF.
///
/// # Errors
/// The file cannot be read, or cannot be rendered in this format.
pub fn convert(file: &[u8], format: Format, fonts: FallbackFonts) -> Result<Vec<u8>, String> {
    let document = FullDocument {
        document: read(file)?,
        supplement: Supplement::default(),
    };
    let printable = Printable {
        document,
        fonts,
        open: None,
        logo: None,
        is_void: false,
    };
    let converted = match format {
        Format::Ubl | Format::Cii => Err(RenderError::LossyConversion),
        Format::Pdf => printable.pdf(None),
        Format::Html | Format::Text => printable.write(format.into()),
    };
    converted.map_err(|error| error.to_string())
}

/// Returns the XML of a file: the file itself, or the attachment of a PDF.
fn xml_of(file: &[u8]) -> Result<Cow<'_, [u8]>, PaperError> {
    // A PDF may have other bytes before its header.
    let mut beginning = file.windows(5).take(1024);
    if !file.starts_with(b"<") && beginning.any(|bytes| bytes == b"%PDF-") {
        holdfast_paper::attachment(file).map(Cow::Owned)
    } else {
        Ok(Cow::Borrowed(file))
    }
}

/// Reads UBL, CII or Factur-X.
///
/// # Errors
/// A message with the cause and its location.
pub fn read(file: &[u8]) -> Result<Document, String> {
    let xml = xml_of(file).map_err(|error| error.to_string())?;
    holdfast_invoice::read(&xml).map_err(|error| error.to_string())
}

/// The result of validating a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceValidation")]
pub struct Validation {
    /// Whether no fatal rule is violated.
    pub is_valid: bool,
    /// UBL or CII.
    pub syntax: String,
    /// The violated rules, fatal ones first.
    pub findings: Vec<Finding>,
}

/// A rule violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceFinding")]
pub struct Finding {
    /// The official rule id, such as BR-CO-10.
    pub rule: String,
    /// Whether the violation is fatal rather than a warning.
    pub is_fatal: bool,
    /// The path of the element.
    pub path: String,
    /// The line number in the XML.
    pub line: u32,
    /// A description of the violation and of what is expected.
    pub message: String,
}

/// The result of validating a file against the profile that it claims.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceValidation")]
pub struct Verdict {
    /// The violations.
    #[serde(flatten)]
    pub validation: Validation,
    /// The profile that the file was checked against, such as XRechnung 3.0.
    pub profile: String,
    /// The sets of rules that apply to the file but were not checked.
    pub unchecked: Vec<String>,
}

/// Returns only the violations of [`validate_claimed`].
///
/// # Errors
/// The same as [`validate_claimed`].
pub fn validate(file: &[u8]) -> Result<Validation, String> {
    validate_claimed(file).map(|verdict| verdict.validation)
}

/// Checks UBL, CII or Factur-X against the XML Schema and the rules of the profile that it claims.
///
/// # Errors
/// The file is not in any of these formats.
pub fn validate_claimed(file: &[u8]) -> Result<Verdict, String> {
    let xml = xml_of(file).map_err(|error| error.to_string())?;
    let verdict = holdfast_en16931::validate_claimed(&xml).map_err(|error| error.to_string())?;
    let mut unchecked = verdict.unchecked;
    if matches!(xml, Cow::Owned(_)) {
        unchecked.push("the PDF itself (PDF/A-3 and its Factur-X metadata)".to_owned());
    }

    let report = verdict.report;
    let is_valid = report.is_valid();
    let syntax = report.syntax.to_string();
    let findings = report.findings.into_iter().map(|finding| Finding {
        rule: finding.rule.to_owned(),
        is_fatal: finding.is_fatal,
        path: finding.path,
        line: finding.line,
        message: finding.message,
    });
    Ok(Verdict {
        validation: Validation {
            is_valid,
            syntax,
            findings: findings.collect(),
        },
        profile: verdict.profile.to_owned(),
        unchecked,
    })
}
