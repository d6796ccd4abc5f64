//! Separates a page's main content from its menus, banners and footers, and collects its headings.
//!
//! If a page has `<main>`, only that counts. Landmark elements and roles are always left out. A class name such as
//! `sidebar` is only a hint, since it also appears on wrappers: its element is left out if it is short or mostly links.

use super::tag::Tag;
use crate::text;
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_64;

/// The maximum number of open elements. Deeper ones are treated as part of their parent.
const MAX_DEPTH: usize = 256;
/// The maximum number of headings, and the maximum size of each in bytes.
const MAX_HEADINGS: usize = 1_000;
const MAX_HEADING_BYTES: usize = 200;
/// The size in bytes below which an element with a hint is left out even if it has no links.
const SHORT_BYTES: usize = 400;

fn is_void(name: &[u8]) -> bool {
    matches!(
        name,
        b"area"
            | b"base"
            | b"br"
            | b"col"
            | b"embed"
            | b"hr"
            | b"img"
            | b"input"
            | b"link"
            | b"meta"
            | b"source"
            | b"track"
            | b"wbr"
    )
}

/// Returns whether an element may omit its end tag before a sibling.
fn is_self_ending(name: &[u8]) -> bool {
    matches!(
        name,
        b"dd" | b"dt" | b"li" | b"option" | b"p" | b"td" | b"th" | b"tr"
    )
}

/// Returns whether a class or id suggests that an element is not content.
fn is_hint(name: &str) -> bool {
    matches!(
        name,
        "breadcrumb"
            | "breadcrumbs"
            | "cookie-banner"
            | "cookie-notice"
            | "footer"
            | "headerlink"
            | "menu"
            | "nav"
            | "navbar"
            | "navfooter"
            | "navheader"
            | "navigation"
            | "pagination"
            | "sidebar"
            | "site-footer"
            | "site-header"
            | "skip-link"
            | "toc"
    )
}

/// The properties of a position that nested elements inherit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Context {
    is_main: bool,
    /// Whether `<header>`, `<footer>` and `<aside>` belong to the content here, rather than to the site.
    is_article: bool,
    is_left_out: bool,
    is_link: bool,
    is_heading: bool,
}

/// The amounts collected so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Mark {
    bytes: usize,
    chars: usize,
    link_bytes: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Element {
    /// The hash of its name.
    name: u64,
    is_self_ending: bool,
    has_hint: bool,
    /// The context of its parent.
    outer: Context,
    start: Mark,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Outline {
    pub text: String,
    chars: usize,
    link_bytes: usize,
    /// The positions of the headings in `text`.
    headings: Vec<Range<usize>>,
    open: Vec<Element>,
    context: Context,
    has_main: bool,
}

impl Outline {
    pub fn headings(&self) -> impl Iterator<Item = &str> {
        let all = self
            .headings
            .iter()
            .filter_map(|range| self.text.get(range.clone()));
        all.map(|heading| text::prefix(heading.trim(), MAX_HEADING_BYTES))
            .filter(|heading| !heading.is_empty())
    }

    pub fn push_text(&mut self, chunk: &str, limit: usize) {
        if self.context.is_left_out || (self.has_main && !self.context.is_main) {
            return;
        }
        let before = self.text.len();
        for part in chunk.split(text::is_invisible) {
            text::push_collapsed(&mut self.text, &mut self.chars, part, limit);
        }
        if self.context.is_link {
            self.link_bytes += self.text.len() - before;
        }
    }

    pub fn note(&mut self, tag: &Tag) {
        let name = xxh3_64(&tag.name);
        if tag.is_end {
            if let Some(depth) = self.open.iter().rposition(|element| element.name == name) {
                self.close_to(depth);
            }
            return;
        }
        let is_self_ending = is_self_ending(&tag.name);
        let is_term = matches!(&*tag.name, b"dd" | b"dt");
        let is_sibling = |last: &Element| last.is_self_ending && (last.name == name || is_term);
        if is_self_ending && self.open.last().is_some_and(is_sibling) {
            self.close_to(self.open.len() - 1);
        }
        if !tag.is_self_closing && self.open.len() < MAX_DEPTH && !is_void(&tag.name) {
            self.open(tag, name, is_self_ending);
        }
    }

    fn open(&mut self, tag: &Tag, name: u64, is_self_ending: bool) {
        let outer = self.context;
        let role = tag.get(b"role").unwrap_or_default();
        let context = &mut self.context;
        match (&*tag.name, &*role) {
            (b"main", _) | (_, "main") => {
                context.is_main = true;
                context.is_article = true;
                context.is_left_out = false;
            }
            (b"dialog" | b"nav" | b"noscript" | b"search" | b"select", _)
            | (
                _,
                "banner" | "contentinfo" | "dialog" | "menu" | "menubar" | "navigation" | "search",
            ) => context.is_left_out = true,
            (b"aside" | b"footer" | b"header", _) | (_, "complementary") => {
                context.is_left_out |= !outer.is_article
            }
            (b"article" | b"section", _) => context.is_article = true,
            (b"a", _) => context.is_link = tag.has(b"href"),
            (b"dt" | [b'h', b'1'..=b'6'], _) => context.is_heading = true,
            _ => {}
        }
        if context.is_main && !self.has_main {
            self.has_main = true;
            self.chars = 0;
            self.link_bytes = 0;
            self.text.clear();
            self.headings.clear();
            for element in &mut self.open {
                element.has_hint = false;
                element.start = Mark::default();
            }
        }

        let has_hint = |attribute: &[u8]| {
            tag.get(attribute)
                .is_some_and(|names| names.split_ascii_whitespace().any(is_hint))
        };
        // The id of a heading or a section is made from its title.
        let is_container = matches!(&*tag.name, b"div" | b"table" | b"ul");
        self.open.push(Element {
            name,
            is_self_ending,
            has_hint: has_hint(b"class") || (is_container && has_hint(b"id")),
            outer,
            start: Mark {
                bytes: self.text.len(),
                chars: self.chars,
                link_bytes: self.link_bytes,
            },
        });
    }

    /// Closes the open elements down to this depth.
    fn close_to(&mut self, depth: usize) {
        while self.open.len() > depth
            && let Some(Element {
                has_hint,
                outer,
                start,
                ..
            }) = self.open.pop()
        {
            let bytes = self.text.len() - start.bytes;
            let link_bytes = self.link_bytes - start.link_bytes;
            if has_hint && (bytes < SHORT_BYTES || 2 * link_bytes > bytes) {
                self.text.truncate(start.bytes);
                self.chars = start.chars;
                self.link_bytes = start.link_bytes;
                self.headings.truncate(
                    self.headings
                        .partition_point(|heading| heading.start < start.bytes),
                );
            } else if self.context.is_heading
                && !outer.is_heading
                && bytes > 0
                && self.headings.len() < MAX_HEADINGS
            {
                self.headings.push(start.bytes..self.text.len());
            }
            self.context = outer;
        }
    }

    pub fn finish(&mut self) {
        self.close_to(0);
    }
}
