use super::{outline::Outline, tag::Tag};
use crate::text;

/// The maximum number of characters of text kept.
const TEXT_CHARS: usize = 200_000;
/// The maximum number of properties kept, and the maximum size of each in bytes.
const PROPERTIES: (usize, usize) = (64, 2048);

/// The visible text and metadata of a page.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// The first 200,000 characters of text, with whitespace collapsed.
    pub text: String,
    /// The language from `<html lang>`.
    pub language: Option<String>,
    properties: Vec<(String, String)>,
    chars: usize,
    outline: Outline,
}

impl Content {
    /// Returns the content of the first `<meta>` with this `name` or `property`, such as `description` or `og:video`.
    pub fn property(&self, name: &str) -> Option<&str> {
        let found = self.properties.iter().find(|(known, _)| known == name);
        found.map(|(_, content)| content.as_str())
    }

    /// Returns the first 200,000 characters of the page's own content, without menus, banners, footers and soft hyphens.
    /// If the page has nothing else, returns [`text`](Content::text).
    pub fn main_text(&self) -> &str {
        Some(self.outline.text.trim())
            .filter(|text| !text.is_empty())
            .unwrap_or(&self.text)
    }

    /// Returns the headings and the defined terms of the main text.
    pub fn headings(&self) -> impl Iterator<Item = &str> {
        self.outline.headings()
    }

    /// Returns whether the text has reached its limit, so that the page may have more.
    pub fn is_full(&self) -> bool {
        self.chars >= TEXT_CHARS
    }

    pub(super) fn push_text(&mut self, chunk: &str) {
        text::push_collapsed(&mut self.text, &mut self.chars, chunk, TEXT_CHARS);
        self.outline.push_text(chunk, TEXT_CHARS);
    }

    /// Collects the page's metadata from a tag. Most tags also end a word.
    pub(super) fn note(&mut self, tag: &Tag) {
        let short = |value: &str, bytes| text::prefix(text::trim(value), bytes).to_owned();
        match &*tag.name {
            b"b" | b"code" | b"em" | b"i" | b"mark" | b"span" | b"strong" | b"sub" | b"sup"
            | b"u" | b"wbr" => {}
            b"html" if self.language.is_none() => {
                let language = tag.get(b"lang").map(|language| short(&language, 35));
                self.language = language.filter(|language| !language.is_empty());
            }
            b"meta" if self.properties.len() < PROPERTIES.0 => {
                let name = tag.get(b"property").or_else(|| tag.get(b"name"));
                if let Some((name, content)) = name.zip(tag.get(b"content")) {
                    let name = short(&name, 64).to_ascii_lowercase();
                    self.properties.push((name, short(&content, PROPERTIES.1)));
                }
            }
            _ => self.push_text(" "),
        }
        self.outline.note(tag);
    }

    pub(super) fn finish(&mut self) {
        self.text.truncate(self.text.trim_end().len());
        self.outline.finish();
    }
}
