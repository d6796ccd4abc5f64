//! Validates a sitemap against the schemas, and against the rules that a schema cannot express.

use super::{
    BYTE_LIMIT, URL_LIMIT,
    schema::{Content, EXTENDING, EXTENSIONS, Element, ROOTS, SITEMAP, Value},
    url_hash,
};
use crate::text::{self, Cursor};
use quick_xml::{
    NsReader,
    escape::unescape,
    events::{BytesStart, Event},
    name::ResolveResult,
};
use std::collections::BTreeSet;
use url::Url;

/// The maximum number of violations reported.
const FAULTS: usize = 100;

/// A rule violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The 1-based line.
    pub line: u32,
    /// A description.
    pub message: String,
}

/// The result of validating a sitemap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checked {
    /// The number of pages, or of files for an index.
    pub entries: usize,
    /// The URLs of the listed files, for an index.
    pub parts: Vec<String>,
    /// The first 100 violations.
    pub faults: Vec<Fault>,
}

/// An element that is not closed yet.
struct Open {
    rule: &'static Element,
    space: String,
    /// The count of each kind of child so far, and the schema index of the last child.
    counts: Vec<usize>,
    last_index: usize,
    text: String,
}

struct Checker<'a> {
    cursor: Cursor<'a>,
    at: usize,
    open: Vec<Open>,
    /// The depth within an element that has no rule.
    unknown: usize,
    has_root: bool,
    origin: Option<String>,
    page: u64,
    pages: BTreeSet<u64>,
    /// The `hreflang` links, as (page, target, line).
    named: Vec<(u64, u64, u32)>,
    checked: Checked,
}

/// Validates an uncompressed sitemap or index.
pub fn check(bytes: &[u8]) -> Checked {
    let xml = holdfast_text::decode_lossy(bytes, holdfast_text::Charset::Utf8).text;
    let mut checker = Checker {
        cursor: Cursor::new(&xml),
        at: 0,
        open: Vec::new(),
        unknown: 0,
        has_root: false,
        origin: None,
        page: 0,
        pages: BTreeSet::new(),
        named: Vec::new(),
        checked: Checked::default(),
    };
    if std::str::from_utf8(bytes).is_err() {
        checker.fault("the file is not UTF-8".into());
    }
    if bytes.len() > BYTE_LIMIT {
        checker.fault("the file has more than 52,428,800 bytes".into());
    }
    match checker.read(&xml) {
        Ok(()) => checker.finish(),
        Err(reason) => checker.fault(format!("the file is not well-formed XML: {reason}")),
    }
    checker.checked
}

fn children(rule: &Element) -> &'static [Element] {
    match rule.content {
        Content::Sequence(all) | Content::All(all) => all,
        Content::Text(_) => &[],
    }
}

impl Checker<'_> {
    fn fault(&mut self, message: String) {
        if self.checked.faults.len() < FAULTS {
            let (line, _) = self.cursor.at(self.at);
            self.checked.faults.push(Fault { line, message });
        }
    }

    fn read(&mut self, xml: &str) -> Result<(), Box<dyn std::error::Error>> {
        let mut reader = NsReader::from_str(xml);
        loop {
            self.at = xml
                .floor_char_boundary(reader.buffer_position() as usize)
                .max(self.at);
            let (space, event) = reader.read_resolved_event()?;
            let space = match space {
                ResolveResult::Bound(space) => space.0.to_owned(),
                _ => String::new(),
            };
            match event {
                Event::Start(tag) => self.start(space, &tag)?,
                Event::Empty(tag) => self.start(space, &tag).map(|()| self.end())?,
                Event::End(_) => self.end(),
                Event::Text(text) => self.text(&text),
                Event::CData(text) => self.text(&text),
                Event::GeneralRef(name) => self.text(&unescape(&format!("&{};", &*name))?),
                Event::Decl(_) if self.at > 0 => return Err("`<?xml` must come first".into()),
                Event::Eof if self.open.is_empty() && self.has_root => return Ok(()),
                Event::Eof => return Err("unexpected end of file".into()),
                _ => {}
            }
        }
    }

    fn text(&mut self, chunk: &str) {
        match self.open.last_mut() {
            _ if self.unknown > 0 => {}
            Some(open) if matches!(open.rule.content, Content::Text(_)) => {
                open.text.push_str(chunk)
            }
            _ if text::trim(chunk).is_empty() => {}
            _ => self.fault(format!(
                "unexpected text `{}` outside a field",
                text::prefix(chunk.trim(), 60)
            )),
        }
    }

    fn start(&mut self, space: String, tag: &BytesStart<'_>) -> Result<(), quick_xml::Error> {
        let name = tag.local_name().into_inner();
        let rule = match self.unknown {
            0 => self
                .rule(&space, name)
                .map_err(|fault| self.fault(fault))
                .ok(),
            _ => None,
        };
        let Some(rule) = rule else {
            self.unknown += 1;
            return Ok(());
        };
        for (attribute_name, value) in rule.attributes {
            let Some(attribute) = tag.try_get_attribute(attribute_name)? else {
                self.fault(format!("<{name}> requires the attribute {attribute_name}"));
                continue;
            };
            let actual = unescape(&attribute.value)?;
            self.check_value(attribute_name, &actual, *value);
            if *attribute_name == "href" {
                let (line, _) = self.cursor.at(self.at);
                self.named.push((self.page, url_hash(&actual), line));
            }
        }
        self.open.push(Open {
            rule,
            space,
            counts: vec![0; children(rule).len()],
            last_index: 0,
            text: String::new(),
        });
        Ok(())
    }

    /// Finds the schema rule for an element at the current position.
    fn rule(&mut self, space: &str, name: &str) -> Result<&'static Element, String> {
        let Some(parent) = self.open.last_mut() else {
            let is_first = !std::mem::replace(&mut self.has_root, true);
            let root = ROOTS
                .iter()
                .find(|root| root.name == name && space == SITEMAP && is_first);
            return root.ok_or_else(|| {
                format!("the file must be one <urlset> or <sitemapindex> with xmlns=\"{SITEMAP}\"")
            });
        };
        let within = parent.rule.name;
        let known = children(parent.rule);
        if space != parent.space && within == "url" {
            parent.last_index = known.len();
            let extension = EXTENDING
                .iter()
                .zip(EXTENSIONS)
                .find(|(rule, _)| rule.name == name);
            return match extension {
                Some((rule, (_, expected))) if expected == space => Ok(rule),
                Some((_, (_, expected))) => {
                    Err(format!("<{name}> requires the namespace {expected}"))
                }
                None => Err(format!("<{name}> does not belong to a known extension")),
            };
        }
        let index = known
            .iter()
            .position(|rule| rule.name == name && space == parent.space);
        let index = index.ok_or_else(|| format!("<{name}> is not allowed in <{within}>"))?;
        parent.counts[index] += 1;
        let is_late = std::mem::replace(&mut parent.last_index, index) > index;
        if is_late && matches!(parent.rule.content, Content::Sequence(_)) {
            return Err(format!("<{name}> must appear earlier in <{within}>"));
        }
        if parent.counts[index] > *known[index].times.end() {
            Err(format!("<{within}> has too many <{name}>"))
        } else {
            Ok(&known[index])
        }
    }

    fn check_value(&mut self, name: &str, actual: &str, (is_right, expected): Value) {
        if !is_right(actual) {
            self.fault(format!(
                "{name} is `{}`, but must be {expected}",
                text::prefix(actual, 80)
            ));
        }
    }

    fn end(&mut self) {
        if self.unknown > 0 {
            self.unknown -= 1;
            return;
        }
        let Some(Open {
            rule,
            space,
            counts,
            text,
            ..
        }) = self.open.pop()
        else {
            return;
        };
        if let Content::Text(value) = rule.content {
            self.check_value(rule.name, text::trim(&text), value);
        }
        for (child, count) in children(rule).iter().zip(counts) {
            if count < *child.times.start() {
                self.fault(format!("<{}> needs a <{}>", rule.name, child.name));
            }
        }
        if rule.name == "loc" && space == SITEMAP {
            self.listed(text::trim(&text));
        }
    }

    fn listed(&mut self, url: &str) {
        self.page = url_hash(url);
        self.pages.insert(self.page);
        self.checked.entries += 1;
        if self
            .open
            .last()
            .is_some_and(|open| open.rule.name == "sitemap")
        {
            self.checked.parts.push(url.to_owned());
        }
        if self.checked.entries == URL_LIMIT + 1 {
            self.fault("the file has more than 50,000 entries".into());
        }
        if let Ok(origin) = Url::parse(url).map(|url| url.origin().ascii_serialization()) {
            let first = self.origin.get_or_insert_with(|| origin.clone()).clone();
            if origin != first {
                self.fault(format!(
                    "{url} is not on {first}, the origin of the first entry"
                ));
            }
        }
    }

    fn finish(&mut self) {
        let pairs: BTreeSet<_> = self
            .named
            .iter()
            .map(|(from, to, _)| (*from, *to))
            .collect();
        let remaining = FAULTS - self.checked.faults.len();
        let is_one_way = |(from, to, _): &&(u64, u64, u32)| {
            self.pages.contains(to) && !pairs.contains(&(*to, *from))
        };
        for (.., line) in self.named.iter().filter(is_one_way).take(remaining) {
            let message = "the page in this language does not link back".to_owned();
            self.checked.faults.push(Fault {
                line: *line,
                message,
            });
        }
    }
}
