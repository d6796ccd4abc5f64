//! The invoice as HTML.

use crate::{
    sheet::{Emphasis, Row, Sheet},
    wrap::{hard_lines, one_line},
};
use askama::Template;

#[derive(Template)]
#[template(path = "invoice.html")]
struct Page<'a> {
    sheet: &'a Sheet,
    title: &'a str,
    opening: &'a [String],
}

impl Page<'_> {
    /// Returns the paragraphs below the name of a line.
    fn details(&self, row: &Row) -> Vec<String> {
        let [quantity, price, rate, _] = &row.figures;
        let product = format!("{quantity} × {price} · {}\u{a0}{rate}", self.sheet.tax_name);
        [&[product], &row.details[..]].concat()
    }
}

/// Returns a page with any opening paragraphs, followed by the invoice.
pub(crate) fn page(sheet: &Sheet, title: &str, opening: &[String]) -> String {
    let page = Page {
        sheet,
        title,
        opening,
    };
    // Askama emits numeric character references. Named ones keep an email byte-identical across node versions.
    format!("{page}\n")
        .replace("&#60;", "&lt;")
        .replace("&#62;", "&gt;")
        .replace("&#34;", "&quot;")
        .replace("&#38;", "&amp;")
}
