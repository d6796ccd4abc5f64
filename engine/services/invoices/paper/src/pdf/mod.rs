//! The invoice as PDF/A-3.
//!
//! [`layout`] turns the sheet into [`block`]s, [`flow`] distributes them over pages, and [`paint`] draws them with
//! krilla.

mod attachment;
mod block;
mod fallback;
mod flow;
mod font;
mod girocode;
mod layout;
mod logo;
mod paint;
mod segment;
mod xmp;

pub(crate) use attachment::attachment;
pub(crate) use fallback::Shaper;
pub(crate) use krilla::image::Image;
pub(crate) use logo::decode_logo;

use crate::{Extras, PaperError, Pdf, sheet::Sheet, wrap::one_line};
use font::Fonts;
use holdfast_invoice::{Document, Paper, Supplement};
use holdfast_money::Date;
use krilla::{
    SerializeSettings,
    configure::{Archival, ConfigurationBuilder},
    embed::{AssociationKind, EmbeddedFile, MimeType},
    metadata::{DateTime, Metadata},
};
use layout::{Layout, PageSize};
use std::sync::Arc;

/// The attachment name required by Factur-X.
const FILE_NAME: &str = "factur-x.xml";
/// The maximum length of the title and the author, in characters. PDF/A limits string length.
const LONGEST_PROPERTY: usize = 250;

pub(crate) fn write(
    document: &Document,
    supplement: &Supplement,
    extras: &Extras<'_>,
    logo: Option<&Image>,
    fallbacks: &[Arc<Shaper>],
) -> Result<Pdf, PaperError> {
    let mut sheet = Sheet::new(document, supplement);
    if extras.is_void {
        sheet.mark_void();
    }
    let fonts = Fonts::new(fallbacks);
    let country = &document.seller.address.country;
    let is_payable = sheet.stamp.is_none() && !sheet.account.is_empty();
    let open = extras.open.unwrap_or(document.totals.payable);
    let code = is_payable.then(|| girocode::code(document, open)).flatten();
    let layout = Layout {
        sheet: &sheet,
        fonts: &fonts,
        logo,
        code: code.as_ref(),
        country,
        page: PageSize::of(supplement.paper.unwrap_or(Paper::of(country))),
    };
    let mut pdf = archival_document();
    for page in layout.pages() {
        paint::page(&mut pdf, &page, layout.page);
    }
    let date = midday(document.issue_date);
    let property = |text: &str| one_line(text).chars().take(LONGEST_PROPERTY).collect();
    pdf.set_metadata(
        Metadata::new()
            .title(property(&sheet.heading()))
            .authors(vec![property(&document.seller.name)])
            .language(sheet.words.tag.to_owned())
            .producer("Holdfast".to_owned())
            .creation_date(date),
    );
    if let Some(cii) = extras.cii {
        pdf.embed_file(factur_x(cii, date));
    }
    let bytes = pdf
        .finish()
        .map_err(|error| PaperError::Write(error.to_string()))?;
    let bytes = match extras.cii {
        Some(_) => xmp::declare_factur_x(&bytes)
            .ok_or_else(|| PaperError::Write("its XMP metadata was not found".to_owned()))?,
        None => bytes,
    };
    let missing = fonts.missing.take();
    Ok(Pdf { bytes, missing })
}

/// Returns an empty document that krilla validates as PDF/A-3u.
fn archival_document() -> krilla::Document {
    let configuration = ConfigurationBuilder::new().with_archival_validator(Archival::A3_U);
    krilla::Document::new_with(SerializeSettings {
        configuration: configuration
            .finish()
            .expect("one validator has no conflicts"),
        enable_tagging: false,
        ..SerializeSettings::default()
    })
}

/// Returns noon in UTC, which viewers show as the same day in nearly all time zones.
fn midday(date: Date) -> DateTime {
    let (year, month, day) = date.parts();
    let date = DateTime::new(year as u16).month(month as u8).day(day as u8);
    date.hour(12).utc_offset_hour(0)
}

fn factur_x(cii: &str, date: DateTime) -> EmbeddedFile {
    EmbeddedFile {
        path: FILE_NAME.to_owned(),
        mime_type: MimeType::new("text/xml"),
        description: Some("Factur-X invoice".to_owned()),
        // The only relationship that both France and Germany allow for the EN 16931 profile.
        association_kind: AssociationKind::Alternative,
        data: cii.as_bytes().to_vec().into(),
        modification_date: Some(date),
        compress: Some(true),
        location: None,
    }
}
