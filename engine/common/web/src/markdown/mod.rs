//! Extracts links from Markdown as GitHub renders it: with its extensions, heading anchors, and bare URLs. The
//! note boxes of MkDocs and the explicit ids of MyST and Python-Markdown are understood too.
//!
//! The Markdown is converted to HTML with one tag per line, and each line is mapped to its source position.

mod anchors;
mod autolinks;
mod characters;
mod render;

use crate::{
    Limits, Link, LinkKind, Page, Problem,
    link::Draft,
    page::{self, Options},
    text::Cursor,
};
use pulldown_cmark::{BrokenLink, LinkType, Options as Syntax, Parser, TextMergeWithOffset};
use render::Html;
use std::{borrow::Cow, collections::BTreeMap, ops::Range};
use url::Url;

/// The [`Link::element`] of a reference without a definition, such as `[text][label]`. It has no target.
pub const UNDEFINED_REFERENCE: &str = "[reference]";

/// The prefix of the ids in GitHub's HTML. A script there makes fragments without it work.
pub const ID_PREFIX: &str = "user-content-";

/// GitHub's extensions of CommonMark, apart from bare URLs.
const SYNTAX: Syntax = Syntax::ENABLE_TABLES
    .union(Syntax::ENABLE_FOOTNOTES)
    .union(Syntax::ENABLE_STRIKETHROUGH)
    .union(Syntax::ENABLE_TASKLISTS);

/// Parses a decoded document.
pub fn parse(markdown: &str, document: &Url, options: &Options) -> Page {
    let markdown = &boxes_as_list_items(markdown);
    let (html, undefined) = render(markdown);

    let mut page = page::parse(&html.text, document, options);
    for link in &mut page.links {
        (link.line, link.column) = html.source_position(link.line, link.column);
    }
    // In MDX, an attribute in braces is code.
    let is_mdx = document.path().ends_with(".mdx");
    page.links
        .retain(|link| !(is_mdx && link.raw.starts_with('{')));

    add_undefined(&mut page, markdown, undefined, &options.limits);
    add_anchors(&mut page, &html.text, &options.limits);
    page
}

/// Returns the HTML, and the source ranges of the undefined references in order.
fn render(markdown: &str) -> (Html<'_>, Vec<Range<usize>>) {
    let body = front_matter_len(markdown).unwrap_or(0);
    let shift = |range: Range<usize>| range.start + body..range.end + body;
    let mut html = Html::new(markdown);
    html.front_matter(body);

    // The parser may report a reference more than once, and not in order.
    let mut undefined = BTreeMap::new();
    let on_undefined = |link: BrokenLink<'_>| {
        let mut range = shift(link.span.clone());
        if link.link_type == LinkType::Collapsed && markdown[range.end..].starts_with("[]") {
            range.end += "[]".len();
        }
        if is_reference(markdown, &link, &range) {
            undefined.insert(range.start, range);
        }
        None
    };
    let parser =
        Parser::new_with_broken_link_callback(&markdown[body..], SYNTAX, Some(on_undefined));
    for (event, range) in TextMergeWithOffset::new(parser.into_offset_iter()) {
        html.event(event, shift(range));
    }
    (html, undefined.into_values().collect())
}

/// Returns the length of the YAML mapping between two `---` lines at the start of a document.
fn front_matter_len(markdown: &str) -> Option<usize> {
    let mut lines = markdown.split_inclusive('\n');
    let mut length = lines.next().filter(|line| line.trim_end() == "---")?.len();
    let mut has_key = false;
    for line in lines {
        length += line.len();
        let line = line.trim_end();
        if line == "---" {
            return has_key.then_some(length);
        }
        let is_blank_or_comment = line.is_empty() || line.trim_start().starts_with('#');
        has_key |= !is_blank_or_comment && (line.ends_with(':') || line.contains(": "));
        if !has_key && !is_blank_or_comment {
            return None;
        }
    }
    None
}

/// Returns whether brackets without a definition have the form `[text][label]` or `[label][]`. A single pair is
/// ordinary text, and so are subscripts such as `rows[0][1]`, footnotes, and longer sequences of brackets.
fn is_reference(markdown: &str, link: &BrokenLink<'_>, range: &Range<usize>) -> bool {
    let is_subscript = markdown[..range.start]
        .ends_with(|last: char| last.is_ascii_alphanumeric() || matches!(last, ']' | ')'));
    matches!(link.link_type, LinkType::Reference | LinkType::Collapsed)
        && !is_subscript
        && !link.reference.starts_with('^')
        && !markdown[range.end..].starts_with(['[', '('])
}

/// Inserts a link without a target for each undefined reference.
fn add_undefined(page: &mut Page, markdown: &str, references: Vec<Range<usize>>, limits: &Limits) {
    let mut cursor = Cursor::new(markdown);
    for range in references {
        if page.links.len() >= limits.links {
            add_problem(
                page,
                Problem::TooManyLinks {
                    limit: limits.links,
                },
            );
            break;
        }
        let (line, column) = cursor.at(range.start);
        let element = Cow::Borrowed(UNDEFINED_REFERENCE);
        let draft = Draft::new(LinkKind::Anchor, &markdown[range], element, "", limits);
        page.links.push(Link {
            line,
            column,
            ..draft.link
        });
    }

    page.links.sort_by_key(|link| (link.line, link.column));
    for (link, ordinal) in page.links.iter_mut().zip(0..) {
        link.ordinal = ordinal;
    }
}

/// Adds the anchors of the headings, and the prefixed form of every anchor.
fn add_anchors(page: &mut Page, html: &str, limits: &Limits) {
    let mut names = anchors::of_headings(html);
    names.extend(page.fragments.names().map(str::to_owned));
    for name in names {
        let prefixed = format!("{ID_PREFIX}{name}");
        if !page.fragments.add(&name, limits) || !page.fragments.add(&prefixed, limits) {
            return add_problem(page, Problem::TooManyFragments);
        }
    }
}

fn add_problem(page: &mut Page, problem: Problem) {
    if !page.problems.contains(&problem) {
        page.problems.push(problem);
    }
}

/// Replaces the marker of each note box or tab with a list marker of the same width. Their indented contents would
/// otherwise be code.
fn boxes_as_list_items(markdown: &str) -> String {
    let mut text = String::with_capacity(markdown.len());
    for line in markdown.split_inclusive('\n') {
        let (indent, rest) = line.split_at(line.len() - line.trim_start().len());
        if ["!!! ", "??? ", "???+ ", "=== \""]
            .iter()
            .any(|marker| rest.starts_with(marker))
        {
            text.extend([
                indent,
                "-   ",
                &rest[4..].replacen(' ', "+", usize::from(rest.starts_with("???+"))),
            ])
        } else {
            text.push_str(line)
        }
    }
    text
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
    fn links_report_their_source_line_and_column() {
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
    fn bare_urls_are_autolinked_except_in_code() {
        let text = "Go to https://a.test/b_c?d=1&e=(f), or (http://b.test/).\n\n`http://c.test/`\n\n    http://d.test/\n\n[http://e.test/](x)";
        let raws: Vec<String> = links(text).into_iter().map(|link| link.2).collect();
        assert_eq!(
            raws,
            ["https://a.test/b_c?d=1&e=(f)", "http://b.test/", "x"]
        );
    }

    #[test]
    fn admonition_bodies_are_parsed_as_text_not_code() {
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
        assert_eq!(names[..3], ["myst", "remark", "usage"]);
        assert!(!page.fragments.contains("code"));
    }

    #[test]
    fn headings_generate_anchors() {
        let page =
            read("# What's *new*, 2.0?\n\nA\n=\n\n## A\n\n### B {#own}\n\n<a name=old></a>\n");
        let names: Vec<&str> = page.fragments.names().collect();
        for name in ["whats-new-20", "a", "a-1", "b-own", "own", "old"] {
            assert!(names.contains(&name), "{name} of {names:?}");
        }
    }
}
