//! Highlights the words that a query matched. The text is analysed again, so the index needs no offsets.

use super::{phrase::Matcher, selector::Selector};
use crate::{Definition, Encoding, Error, Field, Tokens};
use holdfast_lucene::{Phrase, Query, Test};
use std::{cmp::Reverse, collections::BTreeSet, ops::Range};

/// Options for highlighted fragments.
#[derive(Clone, Debug)]
pub struct Fragments {
    /// The maximum number of fragments per field. With 0, whole values are returned.
    pub count: usize,
    /// The approximate fragment length in characters.
    pub length: usize,
    /// The tags before and after a match.
    pub tags: [String; 2],
    /// Whether to escape the text for HTML.
    pub escapes: bool,
    /// Whether to order fragments by score rather than by position.
    pub is_best_first: bool,
    /// Whether to also highlight words that the query searches for in other fields.
    pub ignores_fields: bool,
    /// The length of the prefix that is returned if nothing matches.
    pub fallback: usize,
}

impl Default for Fragments {
    fn default() -> Fragments {
        let tags = ["<em>", "</em>"].map(str::to_owned);
        Fragments {
            count: 5,
            length: 100,
            tags,
            escapes: false,
            is_best_first: false,
            ignores_fields: false,
            fallback: 0,
        }
    }
}

/// Highlights the matches of one query.
pub struct Highlighter<'a> {
    terms: Vec<(&'a str, Selector)>,
    phrases: Vec<(&'a str, &'a Phrase)>,
}

impl<'a> Highlighter<'a> {
    /// Creates a highlighter for a query.
    pub fn new(query: &'a Query) -> Result<Highlighter<'a>, Error> {
        let mut tests = Vec::new();
        let mut highlighter = Highlighter {
            terms: Vec::new(),
            phrases: Vec::new(),
        };
        query.for_each_positive_test(&mut |field, test| tests.push((field, test)));
        for (field, test) in tests {
            match test {
                Test::Phrase(phrase) => highlighter.phrases.push((field, phrase)),
                _ => highlighter
                    .terms
                    .extend(Selector::of(test)?.map(|selector| (field, selector))),
            }
        }
        Ok(highlighter)
    }

    /// Returns the best fragments of a field of a document.
    pub fn fragments(
        &self,
        definition: &Definition,
        field: &Field,
        source: &str,
        shape: &Fragments,
    ) -> Vec<String> {
        let applies = |name: &str| shape.ignores_fields || name == field.name;
        let mut names = self
            .terms
            .iter()
            .map(|(name, _)| name)
            .chain(self.phrases.iter().map(|(name, _)| name));
        if field.kind.is_numeric()
            || field.encoding() != Encoding::Plain
            || shape.fallback == 0 && !names.any(|name| applies(name))
        {
            return Vec::new();
        }
        let texts = definition.texts(field, source);
        let mut found = Vec::new();
        for text in texts.iter().filter(|text| !field.ignores(text)) {
            let marks = self.marks(&field.analyzer.tokens(text), &applies);
            let mut rest = &marks[..];
            let mut from = 0;
            while let Some(first) = rest.first() {
                let mut bytes = if shape.count == 0 {
                    0..text.len()
                } else {
                    around(text, from, first, shape.length)
                };
                let within;
                (within, rest) = rest.split_at(rest.partition_point(|mark| mark.start < bytes.end));
                bytes.end = bytes.end.max(within[within.len() - 1].end);
                from = bytes.end;
                let words: BTreeSet<String> = within
                    .iter()
                    .map(|mark| text[mark.clone()].to_lowercase())
                    .collect();
                found.push((
                    Reverse((words.len(), within.len())),
                    found.len(),
                    shape.write(text, bytes, within),
                ));
            }
        }
        if let Some(text) = texts
            .first()
            .filter(|_| found.is_empty() && shape.fallback > 0)
        {
            return vec![shape.write(text, around(text, 0, &(0..0), shape.fallback), &[])];
        }
        found.sort_unstable();
        found.truncate(if shape.count == 0 {
            usize::MAX
        } else {
            shape.count
        });
        if !shape.is_best_first {
            found.sort_unstable_by_key(|(_, position, _)| *position);
        }
        found.into_iter().map(|(.., fragment)| fragment).collect()
    }

    /// Returns the matching byte ranges, in order and without overlaps.
    fn marks(&self, tokens: &Tokens, applies: &dyn Fn(&str) -> bool) -> Vec<Range<usize>> {
        let mut positions = BTreeSet::new();
        for (_, phrase) in self.phrases.iter().filter(|(name, _)| applies(name)) {
            let mut matcher = Matcher::new(phrase);
            for (position, (word, (_, terms))) in
                matcher.words.iter_mut().zip(&phrase.slots).enumerate()
            {
                let is_open = phrase.ends_open && position + 1 == phrase.slots.len();
                let fitting = tokens.iter().filter(|(text, _)| {
                    terms
                        .iter()
                        .any(|term| text == term || is_open && text.starts_with(term))
                });
                word.positions = fitting.map(|(_, token)| token.position).collect();
            }
            matcher.for_each_match(|words, _| {
                positions.extend(words.iter().map(|word| word.position()))
            });
        }
        let selectors: Vec<_> = self
            .terms
            .iter()
            .filter(|(name, _)| applies(name))
            .collect();
        let marked = tokens.iter().filter(|(term, token)| {
            positions.contains(&token.position)
                || selectors.iter().any(|(_, selector)| selector.has(term))
        });
        let mut marks: Vec<Range<usize>> = marked
            .map(|(_, token)| token.bytes())
            .filter(|bytes| !bytes.is_empty())
            .collect();
        marks.sort_unstable_by_key(|mark| mark.start);
        marks.dedup_by(|next, previous| {
            let touches = next.start <= previous.end;
            previous.end = if touches {
                previous.end.max(next.end)
            } else {
                previous.end
            };
            touches
        });
        marks
    }
}

/// Selects about `length` characters around a match, not before `from`. The range covers whole words, and starts at a
/// sentence boundary if one is near.
fn around(text: &str, from: usize, mark: &Range<usize>, length: usize) -> Range<usize> {
    let following = text[mark.start..].chars().take(length).count();
    let before = text[from..mark.start]
        .char_indices()
        .rev()
        .nth((length / 2).max(length - following));
    let begin = before.map_or(from, |(far, _)| {
        let lead = &text[from + far..mark.start];
        let sentence = [". ", "! ", "? ", "\n"]
            .iter()
            .filter_map(|end| lead.find(end))
            .min();
        from + far + sentence.or(lead.find(' ')).map_or(0, |end| end + 1)
    });
    let Some((far, _)) = text[begin..].char_indices().nth(length) else {
        return begin..text.len();
    };
    let far = mark.end.max(begin + far);
    begin
        ..text[mark.end..far]
            .rfind(char::is_whitespace)
            .map_or(far, |space| mark.end + space)
}

impl Fragments {
    fn write(&self, text: &str, bytes: Range<usize>, marks: &[Range<usize>]) -> String {
        let fragment = |bytes: Range<usize>| {
            if self.escapes {
                text[bytes]
                    .replace('&', "&amp;")
                    .replace('<', "&lt;")
                    .replace('>', "&gt;")
                    .replace('"', "&quot;")
                    .replace('\'', "&#x27;")
            } else {
                text[bytes].to_owned()
            }
        };
        let mut written = String::new();
        let mut at = bytes.start;
        for mark in marks {
            written.extend(
                [
                    &fragment(at..mark.start),
                    &self.tags[0],
                    &fragment(mark.clone()),
                    &self.tags[1],
                ]
                .map(String::as_str),
            );
            at = mark.end;
        }
        (written + &fragment(at..bytes.end)).trim().to_owned()
    }
}
