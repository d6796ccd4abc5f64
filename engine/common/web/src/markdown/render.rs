//! Renders the parts of Markdown that matter for links and anchors as HTML, with one tag per line.

use super::{
    anchors::explicit_ids,
    autolinks::{Scanner, WWW},
};
use crate::text::Cursor;
use pulldown_cmark::{Event, LinkType, Tag, TagEnd};
use std::{collections::BTreeMap, ops::Range};

/// Tags that GitHub shows as text (GitHub Flavored Markdown, section 6.11).
const DISALLOWED_TAGS: [&str; 9] = [
    "title",
    "textarea",
    "style",
    "xmp",
    "iframe",
    "noembed",
    "noframes",
    "script",
    "plaintext",
];
/// Tags that GitHub's sanitizer removes, and that would otherwise affect the links after them.
const REMOVED_TAGS: [&str; 2] = ["base", "template"];

/// The HTML of a document, and the source position of each of its lines.
pub struct Html<'a> {
    markdown: &'a str,
    pub text: String,
    /// The 1-based source line and column of each line of `text`.
    positions: Vec<(u32, u32)>,
    /// Converts byte offsets to lines and columns.
    cursor: Cursor<'a>,
    /// The number of enclosing links and code blocks, in which bare URLs are not links.
    depth: u32,
    /// The end offsets of the enclosing blocks.
    blocks: Vec<usize>,
    scanner: Scanner,
    image: Option<Image>,
    /// The number of each footnote, by its lower-case label.
    footnotes: BTreeMap<String, usize>,
}

/// An image whose description is being read.
struct Image {
    url: String,
    description: String,
    /// The number of open images within the description.
    nested: u32,
}

impl<'a> Html<'a> {
    pub fn new(markdown: &'a str) -> Self {
        Html {
            markdown,
            text: String::new(),
            positions: Vec::new(),
            cursor: Cursor::new(markdown),
            depth: 0,
            blocks: Vec::new(),
            scanner: Scanner::default(),
            image: None,
            footnotes: BTreeMap::new(),
        }
    }

    /// Renders the bare URLs of the front matter, which ends at byte `end`.
    pub fn front_matter(&mut self, end: usize) {
        self.autolinks(0..end);
    }

    /// Renders an event whose source is at `range`.
    pub fn event(&mut self, event: Event<'_>, range: Range<usize>) {
        if self.image.is_some() {
            return self.describe_image(&event, range.start);
        }
        self.track_blocks(&event, range.end);

        let start = range.start;
        match event {
            Event::Start(Tag::Link {
                link_type,
                dest_url,
                ..
            }) => {
                self.depth += 1;
                let scheme = if link_type == LinkType::Email {
                    "mailto:"
                } else {
                    ""
                };
                if !self.scanner.covers(start) {
                    self.line(&format!("<a href=\"{scheme}{}\">", href(&dest_url)), start);
                }
            }
            Event::End(TagEnd::Link) => {
                self.depth -= 1;
                self.line("</a>", start);
            }
            Event::Start(Tag::Image { dest_url, .. }) => {
                self.image = Some(Image {
                    url: href(&dest_url),
                    description: String::new(),
                    nested: 0,
                });
            }
            Event::Start(Tag::CodeBlock(_)) => self.depth += 1,
            Event::End(TagEnd::CodeBlock) => self.depth -= 1,
            Event::Start(Tag::Heading { level, .. }) => self.line(&format!("<{level}>"), start),
            Event::End(TagEnd::Heading(level)) => self.line(&format!("</{level}>"), start),
            // A footnote definition gets the id that its references link to.
            Event::Start(Tag::FootnoteDefinition(label)) => {
                self.anchor(&format!("fn-{label}"), start)
            }
            Event::FootnoteReference(label) => {
                let next = self.footnotes.len() + 1;
                let number = *self.footnotes.entry(label.to_lowercase()).or_insert(next);
                self.line(&number.to_string(), start);
            }
            Event::Text(text) => {
                self.line(&escaped(&text), start);
                if self.depth == 0 {
                    explicit_ids(&text).for_each(|id| self.anchor(id, start));
                    self.autolinks(range);
                }
            }
            Event::Start(Tag::Emphasis) => self.delimiter(start..start + 1),
            Event::Start(Tag::Strong) => self.delimiter(start..start + 2),
            Event::End(TagEnd::Emphasis) => self.delimiter(range.end - 1..range.end),
            Event::End(TagEnd::Strong) => self.delimiter(range.end - 2..range.end),
            Event::Code(text) => self.line(&escaped(&text), start),
            Event::Html(html) | Event::InlineHtml(html) => self.raw(&html, start),
            _ => {}
        }
    }

    /// Converts a position in the HTML to one in the source.
    pub fn source_position(&self, line: u32, column: u32) -> (u32, u32) {
        let start = self.positions.get(line.saturating_sub(1) as usize);
        start.map_or((line, column), |(line, first)| (*line, first + column - 1))
    }

    fn track_blocks(&mut self, event: &Event<'_>, end: usize) {
        match event {
            Event::Start(tag) if is_block(tag.to_end()) => self.blocks.push(end),
            Event::End(tag) if is_block(*tag) => {
                self.blocks.pop();
            }
            _ => return,
        }
        self.scanner = Scanner::default();
    }

    /// Handles an event within an image. Its description is plain text, and is not part of a heading's text.
    fn describe_image(&mut self, event: &Event<'_>, start: usize) {
        let Some(mut image) = self.image.take() else {
            return;
        };
        match event {
            Event::Text(text) | Event::Code(text) => image.description.push_str(text),
            Event::SoftBreak | Event::HardBreak => image.description.push(' '),
            Event::Start(Tag::Image { .. }) => image.nested += 1,
            Event::End(TagEnd::Image) if image.nested > 0 => image.nested -= 1,
            Event::End(TagEnd::Image) => {
                if !self.scanner.covers(start) {
                    let alt = escaped(&image.description);
                    self.line(&format!("<img src=\"{}\" alt=\"{alt}\">", image.url), start);
                }
                return;
            }
            _ => {}
        }
        self.image = Some(image);
    }

    /// Adds links for the bare URLs that begin in a range of text.
    fn autolinks(&mut self, range: Range<usize>) {
        let markdown = self.markdown;
        let block_end = self.blocks.last().copied().unwrap_or(range.end);
        for found in self.scanner.scan(&markdown[..block_end], range) {
            let url = &markdown[found.clone()];
            let scheme = if url.starts_with(WWW) { "http://" } else { "" };
            // The text has been rendered already. `alt` gives it to the link without repeating it in a heading.
            let link = format!(
                "<a href=\"{scheme}{}\"><img alt=\"{}\"></a>",
                href(url),
                escaped(url)
            );
            self.line(&link, found.start);
        }
    }

    /// Renders an emphasis delimiter as text if it is within a bare URL.
    fn delimiter(&mut self, range: Range<usize>) {
        if self.scanner.covers(range.start)
            && let Some(text) = self.markdown.get(range.clone())
        {
            self.line(text, range.start);
        }
    }

    /// Copies raw HTML line by line. Filtered tags keep their width, so that columns stay exact.
    fn raw(&mut self, html: &str, mut start: usize) {
        for line in html.split_inclusive('\n') {
            let mut parts = line.trim_end_matches(['\r', '\n']).split('<');
            let mut filtered = parts.next().unwrap_or_default().to_owned();
            for part in parts {
                if is_tag_of(part, &DISALLOWED_TAGS) {
                    filtered.extend(["\u{2039}", part]);
                } else if is_tag_of(part, &REMOVED_TAGS) && !part.starts_with('/') {
                    // An unknown element has no effect.
                    filtered.extend(["<x", &part[1..]]);
                } else {
                    filtered.extend(["<", part]);
                }
            }
            self.line(&filtered, start);
            start += line.len();
        }
    }

    fn anchor(&mut self, id: &str, start: usize) {
        self.line(&format!("<i id=\"{}\"></i>", escaped(id)), start);
    }

    /// Adds a line of HTML whose source begins at byte `start`.
    fn line(&mut self, html: &str, start: usize) {
        self.positions.push(self.cursor.at(start));
        self.text.push_str(&html.replace(['\n', '\r'], "\t"));
        self.text.push('\n');
    }
}

fn is_block(tag: TagEnd) -> bool {
    !matches!(
        tag,
        TagEnd::Emphasis | TagEnd::Strong | TagEnd::Strikethrough | TagEnd::Link | TagEnd::Image
    )
}

/// Returns whether the text after a `<` is a start or end tag with one of these names.
fn is_tag_of(text: &str, names: &[&str]) -> bool {
    let text = text.strip_prefix('/').unwrap_or(text);
    let name = text.split([' ', '\t', '>', '/']).next().unwrap_or_default();
    names.iter().any(|known| known.eq_ignore_ascii_case(name))
}

/// Escapes a link destination. GitHub encodes a backslash, which a browser would otherwise read as a slash.
fn href(url: &str) -> String {
    escaped(url).replace('\\', "%5C")
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}
