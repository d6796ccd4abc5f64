//! The anchors of a rendered Markdown document.

use super::characters::is_word;
use html5gum::{Token, Tokenizer};
use std::collections::BTreeMap;

/// Returns the anchors of the headings in `html`. GitHub derives them from the rendered text, so raw HTML headings
/// count and images do not.
pub fn of_headings(html: &str) -> Vec<String> {
    let mut slugs = Slugs::default();
    let mut anchors = Vec::new();
    for heading in headings(html) {
        anchors.push(slugs.unique(&heading));
        anchors.extend(without_classes(&heading).map(slug));
    }
    anchors
}

/// Returns the ids that a text declares as `{#id}`, `{: .class #id }` or, as a whole, `(id)=`.
pub fn explicit_ids(text: &str) -> impl Iterator<Item = &str> {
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

/// Returns the text of each heading.
fn headings(html: &str) -> Vec<String> {
    let is_heading = |name: &[u8]| matches!(name, [b'h', b'1'..=b'6']);
    let mut headings = Vec::new();
    let mut open: Option<String> = None;
    for Ok(token) in Tokenizer::new(html) {
        match token {
            Token::StartTag(tag) if is_heading(&tag.name) => {
                headings.extend(open.replace(String::new()));
            }
            Token::EndTag(tag) if is_heading(&tag.name) => headings.extend(open.take()),
            Token::String(text) => {
                if let Some(heading) = &mut open {
                    heading.push_str(&String::from_utf8_lossy(&text.value));
                }
            }
            _ => {}
        }
    }
    headings.extend(open);
    headings
}

/// Strips a trailing list of classes, `{.class}` or `{: .class }`, which Python-Markdown omits from the anchor.
fn without_classes(heading: &str) -> Option<&str> {
    let (text, list) = heading.trim_end().strip_suffix('}')?.rsplit_once('{')?;
    list.starts_with(['.', ':']).then(|| text.trim())
}

fn slug(heading: &str) -> String {
    let mut slug = heading.to_lowercase().replace(' ', "-");
    slug.retain(|character| character == '-' || is_word(character));
    slug
}

/// The anchors in use, each with the last suffix that was appended to it.
#[derive(Default)]
struct Slugs(BTreeMap<String, u32>);

impl Slugs {
    /// Returns the anchor for a heading, with the next free suffix if it is in use.
    fn unique(&mut self, heading: &str) -> String {
        let base = slug(heading);
        let mut anchor = base.clone();
        while self.0.contains_key(&anchor) {
            let suffix = self.0.entry(base.clone()).or_default();
            *suffix += 1;
            anchor = format!("{base}-{suffix}");
        }
        self.0.insert(anchor.clone(), 0);
        anchor
    }
}
