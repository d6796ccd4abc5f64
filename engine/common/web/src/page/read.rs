//! Decodes a fetched page, and chooses the parser for its media type.

use super::{Content, Options, Page, Syntax, parse_as};
use crate::{Problem, charset, markdown};
use url::Url;

/// Parses an HTML or Markdown page fetched from `document`.
pub fn read(bytes: &[u8], content_type: Option<&str>, document: &Url, options: &Options) -> Page {
    read_into(Page::default(), bytes, content_type, document, options)
}

/// Like [`read`], but also extracts the [`Page::content`] of an HTML page.
pub fn read_with_content(
    bytes: &[u8],
    content_type: Option<&str>,
    document: &Url,
    options: &Options,
) -> Page {
    let page = Page {
        content: Some(Content::default()),
        ..Page::default()
    };
    read_into(page, bytes, content_type, document, options)
}

fn read_into(
    page: Page,
    bytes: &[u8],
    content_type: Option<&str>,
    document: &Url,
    options: &Options,
) -> Page {
    let media = media_type(content_type.unwrap_or_default());
    if media == "text/markdown" {
        let text = charset::decode_text(bytes, content_type).text;
        return markdown::parse(&text, document, options);
    }
    let is_xml = media == "application/xhtml+xml";
    let decoded = if is_xml {
        charset::decode_xml(bytes, content_type)
    } else {
        charset::decode_html(bytes, content_type)
    };
    let syntax = Syntax {
        is_xml,
        encoding: decoded.charset.encoding.output_encoding(),
    };
    let mut page = parse_as(page, &decoded.text, document, options, syntax);
    if decoded.had_errors {
        page.problems.push(Problem::Undecodable {
            encoding: decoded.charset.encoding.name().to_owned(),
        });
    }
    page
}

fn media_type(content_type: &str) -> String {
    let media = content_type.split(';').next().unwrap_or_default();
    media.trim().to_ascii_lowercase()
}
