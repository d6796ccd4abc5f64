//! The invoice as HTML. It has tables and inline styles only, since mail programs drop style sheets and newer kinds of layout.

use crate::{
    sheet::{Emphasis, Fact, Row, Sheet, Sum},
    wrap::{hard_lines, one_line},
};

const BODY: &str = "margin:0;padding:24px 8px;background:#f4f5f7";
const CARD: &str = "max-width:680px;margin:0 auto;padding:28px 24px;background:#ffffff;color:#1a1f2b;\
    font:14px/1.5 -apple-system,'Segoe UI',Roboto,Helvetica,Arial,sans-serif;overflow-wrap:anywhere";
const MUTED: &str = "color:#5f6878";
const SMALL: &str = "color:#5f6878;font-size:12px";
const ALERT: &str = "color:#b42318";
const FIGURE: &str = "text-align:right;white-space:nowrap";
const HAIRLINE: &str = "1px solid #dde1e7";
const RULE: &str = "1px solid #1a1f2b";

/// Returns a page with the opening paragraphs, if there are any, and then the invoice.
pub(crate) fn page(sheet: &Sheet, title: &str, opening: &[String]) -> String {
    let mut parts = Vec::new();
    if !opening.is_empty() {
        let style = format!("margin-bottom:28px;padding-bottom:12px;border-bottom:{HAIRLINE}");
        parts.push(element(
            "div",
            &style,
            &paragraphs(opening, "margin:0 0 14px"),
        ));
    }
    parts.extend([head(sheet), lines(sheet), sums(&sheet.sums)]);
    parts.push(paragraphs(
        &sheet.footnotes,
        &format!("margin:4px 0;{SMALL}"),
    ));
    parts.push(paragraphs(&sheet.notes, "margin:12px 0"));
    if !sheet.account.is_empty() {
        let heading = element("p", "margin:0 0 6px;font-weight:bold", sheet.words.transfer);
        let style = "margin-top:20px;padding:14px 16px;background:#f4f5f7";
        parts.push(element("div", style, &(heading + &facts(&sheet.account))));
    }
    let style = format!("margin-top:28px;padding-top:12px;border-top:{HAIRLINE};{SMALL}");
    parts.push(element(
        "div",
        &style,
        &paragraphs(&sheet.footer(), "margin:0"),
    ));
    format!(
        "<!DOCTYPE html>\n<html lang=\"{}\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>{}</title>\n</head>\n{}</html>\n",
        sheet.words.tag,
        escape(&one_line(title)),
        element("body", BODY, &element("div", CARD, &parts.concat())),
    )
}

/// Turns a text into HTML, with its line breaks.
fn escape(text: &str) -> String {
    let escape = |line: String| {
        let line = line
            .replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;");
        line.replace('"', "&quot;").replace('\'', "&#39;")
    };
    hard_lines(text)
        .map(escape)
        .collect::<Vec<_>>()
        .join("<br>\n")
}

/// Wraps HTML in a block element.
fn element(name: &str, style: &str, html: &str) -> String {
    format!("<{name} style=\"{style}\">{html}</{name}>\n")
}

fn paragraphs<'a>(texts: impl IntoIterator<Item = &'a String>, style: &str) -> String {
    texts
        .into_iter()
        .map(|text| element("p", style, &escape(text)))
        .collect()
}

/// Makes a table of rows, each of which is the HTML of its cells.
fn table(style: &str, rows: impl IntoIterator<Item = String>) -> String {
    let rows: String = rows
        .into_iter()
        .map(|cells| format!("<tr>\n{cells}</tr>\n"))
        .collect();
    element(
        "table",
        &format!("border-collapse:collapse;font-size:14px;{style}"),
        &rows,
    )
}

fn cell(style: &str, html: &str) -> String {
    element("td", &format!("vertical-align:top;{style}"), html)
}

fn facts(facts: &[Fact]) -> String {
    let label = format!("padding:0 16px 2px 0;white-space:nowrap;{MUTED}");
    let row = |fact: &Fact| cell(&label, fact.label) + &cell("padding:0", &escape(&fact.value));
    table("", facts.iter().map(row))
}

/// Returns everything above the lines.
fn head(sheet: &Sheet) -> String {
    let alert = sheet.stamp.map_or("", |_| ALERT);
    let style = format!("margin:0 0 24px;font-size:24px;line-height:1.25;{alert}");
    // Inline blocks stand side by side on a wide screen, and one above the other on a narrow one.
    let column = "display:inline-block;vertical-align:top;margin-bottom:20px";
    let buyer = escape(&sheet.buyer.join("\n"));
    [
        paragraphs(
            sheet.seller.first(),
            &format!("margin:0;font-weight:bold;{MUTED}"),
        ),
        element("h1", &style, &escape(&sheet.heading())),
        element(
            "div",
            &format!("{column};width:280px;margin-right:20px"),
            &buyer,
        ),
        element(
            "div",
            &format!("{column};max-width:370px"),
            &facts(&sheet.facts),
        ),
        paragraphs(
            sheet.summary.iter().chain(&sheet.correction),
            &format!("margin:0 0 12px;font-size:17px;font-weight:bold;{alert}"),
        ),
    ]
    .concat()
}

/// Returns the table of lines. It has only two columns, so that it fits on a phone.
fn lines(sheet: &Sheet) -> String {
    let words = sheet.words;
    let head = [(words.description, "left"), (words.amount, "right")].map(|(text, side)| {
        let style = format!("padding:6px 0;text-align:{side};border-bottom:{RULE};{SMALL}");
        element("th", &style, text)
    });
    let rows = sheet.rows.iter().map(|row| line(row, words.vat));
    table("width:100%", std::iter::once(head.concat()).chain(rows))
}

fn line(row: &Row, vat: &str) -> String {
    let [quantity, price, rate, amount] = &row.figures;
    let product = format!("{quantity} × {price} · {vat}\u{a0}{rate}");
    let details = std::iter::once(&product).chain(&row.details);
    let details = paragraphs(details, &format!("margin:0;{SMALL}"));
    let style = format!("padding:8px 0;border-bottom:{HAIRLINE}");
    cell(&style, &(escape(&row.name) + &details))
        + &cell(&format!("{style};padding-left:24px;{FIGURE}"), amount)
}

fn sums(sums: &[Sum]) -> String {
    let row = |(at, sum): (usize, &Sum)| {
        let style = match sum.emphasis {
            Emphasis::Step => "padding:3px 0".to_owned(),
            Emphasis::Total if at == 0 => "padding:6px 0;font-weight:bold".to_owned(),
            Emphasis::Total => format!("padding:6px 0;font-weight:bold;border-top:{RULE}"),
            Emphasis::Part => format!("padding:2px 0;{SMALL}"),
        };
        let amount = format!("{style};padding-left:24px;{FIGURE}");
        cell(&style, &escape(&sum.label)) + &cell(&amount, &sum.amount)
    };
    table(
        "width:100%;max-width:360px;margin:8px 0 20px auto",
        sums.iter().enumerate().map(row),
    )
}
