//! Extracts links from Markdown as GitHub renders it: with its extensions, heading anchors, and bare URLs. The
//! note boxes of MkDocs and the explicit ids of MyST and Python-Markdown are understood too.
//!
//! The Markdown is converted to HTML with one tag per line, and each line is mapped to its source position.

use crate::{
    Page,
    page::{self, Options},
    text::Cursor,
};
use pulldown_cmark::{Event, LinkType, Parser, Tag, TagEnd, TextMergeWithOffset};
use std::{collections::BTreeMap, ops::Range};
use url::Url;

/// Schemes of bare URLs.
const SCHEMES: [&str; 2] = ["https://", "http://"];

/// Parses a decoded document.
pub fn parse(markdown: &str, document: &Url, options: &Options) -> Page {
    // Strip the byte order mark that some editors write.
    let markdown = markdown.strip_prefix('\u{feff}').unwrap_or(markdown);
    let markdown = &boxes_as_list_items(markdown);
    let mut html = Html::new(markdown);
    let syntax = pulldown_cmark::Options::all()
        // These extensions parse brackets differently from GitHub.
        - pulldown_cmark::Options::ENABLE_WIKILINKS
        - pulldown_cmark::Options::ENABLE_OLD_FOOTNOTES;
    let events = Parser::new_ext(markdown, syntax).into_offset_iter();
    for (event, at) in TextMergeWithOffset::new(events) {
        html.take(event, at);
    }
    let mut page = page::parse(&html.text, document, options);
    for link in &mut page.links {
        (link.line, link.column) = html.place(link.line, link.column);
    }
    // In MDX, an attribute in braces is code.
    let is_mdx = document.path().ends_with(".mdx");
    page.links
        .retain(|link| !(is_mdx && link.raw.starts_with('{')));
    page
}

/// Replaces the marker of each note box or tab with a list marker of the same width. Their indented contents would
/// otherwise be code.
fn boxes_as_list_items(markdown: &str) -> String {
    let mut text = String::with_capacity(markdown.len());
    for line in markdown.split_inclusive('\n') {
        let (indent, rest) = line.split_at(line.len() - line.trim_start().len());
        match ["!!! ", "??? ", "???+ ", "=== \""]
            .iter()
            .any(|marker| rest.starts_with(marker))
        {
            true => text.extend([
                indent,
                "-   ",
                &rest[4..].replacen(' ', "+", usize::from(rest.starts_with("???+"))),
            ]),
            false => text.push_str(line),
        }
    }
    text
}

/// Returns the ids that a text declares as `{#id}`, `{: .class #id }` or, as a whole, `(id)=`.
fn explicit_ids(text: &str) -> impl Iterator<Item = &str> {
    let lists = text
        .split('{')
        .skip(1)
        .filter_map(|rest| Some(rest.split_once('}')?.0));
    let words = lists.flat_map(|list| list.trim_start_matches(':').split_whitespace());
    let target = text
        .strip_prefix('(')
        .and_then(|rest| rest.strip_suffix(")="));
    words
        .filter_map(|word| word.strip_prefix('#'))
        .chain(target)
}

struct Html<'a> {
    markdown: &'a str,
    text: String,
    /// The 1-based source line and column of each line of `text`.
    places: Vec<(u32, u32)>,
    /// Converts byte offsets to lines and columns.
    cursor: Cursor<'a>,
    /// The number of enclosing links and code blocks, in which bare URLs are not links.
    depth: u32,
    /// Text of the current heading.
    heading: Option<String>,
    /// The number of occurrences of each anchor.
    slugs: BTreeMap<String, u32>,
}

impl<'a> Html<'a> {
    fn new(markdown: &'a str) -> Self {
        Html {
            markdown,
            text: String::new(),
            places: Vec::new(),
            cursor: Cursor::new(markdown),
            depth: 0,
            heading: None,
            slugs: BTreeMap::new(),
        }
    }

    fn take(&mut self, event: Event<'_>, at: Range<usize>) {
        match event {
            Event::Start(Tag::Link {
                link_type: LinkType::Email,
                dest_url,
                ..
            }) => {
                self.depth += 1;
                self.tag("a", "href", &format!("mailto:{dest_url}"), at.start);
            }
            Event::Start(Tag::Link { dest_url, .. }) => {
                self.depth += 1;
                self.tag("a", "href", &dest_url, at.start);
            }
            Event::End(TagEnd::Link) => {
                self.depth -= 1;
                self.line("</a>", at.start);
            }
            Event::Start(Tag::Image { dest_url, .. }) => {
                self.depth += 1;
                self.tag("img", "src", &dest_url, at.start);
            }
            Event::End(TagEnd::Image) => self.depth -= 1,
            Event::Start(Tag::CodeBlock(_)) => self.depth += 1,
            Event::End(TagEnd::CodeBlock) => self.depth -= 1,
            Event::Start(Tag::Heading { id, .. }) => {
                if let Some(id) = id {
                    self.anchor(&id, at.start);
                }
                self.heading = Some(String::new());
            }
            Event::End(TagEnd::Heading(_)) => {
                let text = self.heading.take().unwrap_or_default();
                let slug = self.slug(&text);
                self.anchor(&slug, at.start);
                // This is the id in GitHub's HTML. A script there makes the short form work.
                self.anchor(&format!("user-content-{slug}"), at.start);
            }
            // A footnote definition gets the id that its references link to.
            Event::Start(Tag::FootnoteDefinition(name)) => {
                self.anchor(&format!("fn-{name}"), at.start);
            }
            Event::Text(text) => {
                self.note(&text);
                self.line(&escaped(&text), at.start);
                if self.depth == 0 {
                    explicit_ids(&text).for_each(|id| self.anchor(id, at.start));
                    self.urls(at);
                }
            }
            Event::Code(text) => {
                self.note(&text);
                self.line(&escaped(&text), at.start);
            }
            Event::SoftBreak | Event::HardBreak => self.note(" "),
            // Copy raw HTML verbatim, line by line.
            Event::Html(html) | Event::InlineHtml(html) => {
                let mut start = at.start;
                for line in html.split_inclusive('\n') {
                    self.line(line.trim_end_matches('\n'), start);
                    start += line.len();
                }
            }
            _ => {}
        }
    }

    fn note(&mut self, text: &str) {
        if let Some(heading) = &mut self.heading {
            heading.push_str(text);
        }
    }

    /// Adds links for the bare URLs in a range of text.
    fn urls(&mut self, at: Range<usize>) {
        let text = &self.markdown[at.clone()];
        let mut from = 0;
        while let Some((start, end)) = next_url(text, from) {
            self.tag("a", "href", &text[start..end], at.start + start);
            self.line(&escaped(&text[start..end]), at.start + start);
            self.line("</a>", at.start + start);
            from = end;
        }
    }

    fn anchor(&mut self, id: &str, start: usize) {
        self.tag("i", "id", id, start);
        self.line("</i>", start);
    }

    fn tag(&mut self, name: &str, attribute: &str, value: &str, start: usize) {
        let value = escaped(value).replace('"', "&quot;");
        self.line(&format!("<{name} {attribute}=\"{value}\">"), start);
    }

    /// Adds a line of HTML whose source begins at byte `start`.
    fn line(&mut self, html: &str, start: usize) {
        self.places.push(self.cursor.at(start));
        self.text.extend(html.chars().map(|c| match c {
            '\n' | '\r' => ' ',
            c => c,
        }));
        self.text.push('\n');
    }

    fn place(&self, line: u32, column: u32) -> (u32, u32) {
        let at = self.places.get(line.saturating_sub(1) as usize);
        at.map_or((line, column), |(line, first)| (*line, first + column - 1))
    }

    /// Returns GitHub's anchor for a heading.
    fn slug(&mut self, heading: &str) -> String {
        let mut slug = String::new();
        for c in heading.trim().to_lowercase().chars() {
            match c {
                ' ' => slug.push('-'),
                '-' | '_' => slug.push(c),
                c if c.is_alphanumeric() => slug.push(c),
                _ => {}
            }
        }
        let before = self.slugs.entry(slug.clone()).or_default();
        *before += 1;
        match *before {
            1 => slug,
            times => format!("{slug}-{}", times - 1),
        }
    }
}

/// Finds the next bare URL in a text (GitHub Flavored Markdown, section 6.9).
fn next_url(text: &str, from: usize) -> Option<(usize, usize)> {
    let found = SCHEMES
        .iter()
        .filter_map(|scheme| text[from..].find(scheme));
    let start = from + found.min()?;
    let rest = &text[start..];
    let end = rest.find(|c: char| c.is_whitespace() || c == '<');
    let mut url = &rest[..end.unwrap_or(rest.len())];
    loop {
        let count = |c| url.matches(c).count();
        let has_odd_bracket = url.ends_with(')') && count(')') > count('(');
        match url.strip_suffix(['?', '!', '.', ',', ':', ';', '*', '_', '~', '\'', '"']) {
            Some(shorter) => url = shorter,
            None if has_odd_bracket => url = &url[..url.len() - 1],
            None => break,
        }
    }
    Some((start, start + url.len()))
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(markdown: &str) -> Page {
        let document = Url::parse("http://a.test/docs/README.md").expect("a URL");
        parse(markdown, &document, &Options::default())
    }

    fn links(markdown: &str) -> Vec<(u32, u32, String, String)> {
        let links = read(markdown).links.into_iter();
        links
            .map(|link| (link.line, link.column, link.raw, link.text))
            .collect()
    }

    fn link(line: u32, column: u32, raw: &str, text: &str) -> (u32, u32, String, String) {
        (line, column, raw.to_owned(), text.to_owned())
    }

    #[test]
    fn links_stand_where_they_are_written() {
        let text = "# Ä\n\nSee [the *guide*](guide.md), ![](a.png) and\n[this][1] <b\nid=x><a href='/b'>B</a></b>.\n\n[1]: c.md#d \"e\"\n";
        let expected = [
            link(3, 5, "guide.md", "the guide"),
            link(3, 30, "a.png", ""),
            link(4, 1, "c.md#d", "this"),
            link(5, 6, "/b", "B"),
        ];
        assert_eq!(links(text), expected);
    }

    #[test]
    fn urls_in_the_text_are_links_and_those_in_code_are_none() {
        let text = "Go to https://a.test/b_c?d=1&e=(f), or (http://b.test/).\n\n`http://c.test/`\n\n    http://d.test/\n\n[http://e.test/](x)";
        let raws: Vec<String> = links(text).into_iter().map(|link| link.2).collect();
        assert_eq!(
            raws,
            ["https://a.test/b_c?d=1&e=(f)", "http://b.test/", "x"]
        );
    }

    #[test]
    fn note_boxes_are_text() {
        let text = "!!! note\n\n    [a](a.md)\n\n    ???+ tip\n\n        [b](b.md)\n\n            [code](c.md)\n";
        assert_eq!(
            links(text),
            [link(3, 5, "a.md", "a"), link(7, 9, "b.md", "b")]
        );
    }

    #[test]
    fn explicit_ids_are_anchors() {
        let page = read("(myst)=\n# Usage\n\nText.\n{: .note #remark }\n\n```\n{#code}\n```\n");
        let names: Vec<&str> = page.fragments.names().collect();
        assert_eq!(names, ["myst", "remark", "usage", "user-content-usage"]);
    }

    #[test]
    fn headings_can_be_pointed_to() {
        let page =
            read("# What's *new*, 2.0?\n\nA\n=\n\n## A\n\n### B {#own}\n\n<a name=old></a>\n");
        let names: Vec<&str> = page.fragments.names().collect();
        for name in ["whats-new-20", "a", "a-1", "b", "own", "old"] {
            assert!(names.contains(&name), "{name} of {names:?}");
        }
    }
}
