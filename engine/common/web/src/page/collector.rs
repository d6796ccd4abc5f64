use super::{
    Base, Position, Sink,
    foreign::{Foreign, Space},
    tag::Tag,
};
use crate::{
    LinkKind, Problem, charset, css,
    link::Draft,
    text::{self, Cursor},
};
use html5gum::{Emitter, Error, State, Tokenizer};
use std::{borrow::Cow, convert::Infallible};

/// The number of bytes of text buffered before a flush.
const TEXT_BYTES: usize = 16 << 10;

/// A tokenizer emitter that processes one document and stores the results in the [`Sink`].
pub struct Collector<'s, 'l, 't> {
    pub(super) sink: &'s mut Sink<'l>,
    /// The index of this document, and of its base.
    pub(super) document: u32,
    /// The number of enclosing documents.
    pub(super) depth: usize,
    /// For a nested document, the position of the containing tag.
    outer: Option<Position>,
    cursor: Cursor<'t>,
    /// The offset of the next unread byte.
    position: usize,
    /// The byte offset of the current tag.
    tag_start: usize,
    tag: Tag,
    /// The last start tag that began raw text. The end tag must match it.
    raw_tag: Vec<u8>,
    foreign: Foreign,
    /// The number of open templates, whose contents are inert.
    templates: usize,
    /// The destination of the current text.
    capture: Capture,
    text: Vec<u8>,
    /// The position of the element whose text is captured.
    capture_position: Position,
    /// The link whose text is being read.
    pub(super) anchor: Option<usize>,
    /// Whether the open form uses a method other than GET.
    pub(super) is_form_post: bool,
    /// The last opened element, if it is empty so far and may be the root of an application.
    mount: Vec<u8>,
    is_in_noscript: bool,
}

/// The parent of a nested document.
pub struct Outer {
    pub document: u32,
    pub depth: usize,
    pub position: Position,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Capture {
    /// Text visible to the user.
    Visible,
    Title,
    Style,
    /// Ignored text, such as scripts and the contents of a text area.
    Nothing,
}

impl<'s, 'l, 't> Collector<'s, 'l, 't> {
    /// Parses one document.
    pub fn run(html: &'t str, outer: Option<Outer>, sink: &'s mut Sink<'l>) {
        let document = sink.bases.len() as u32;
        sink.bases.push(Base {
            parent: outer.as_ref().map(|outer| outer.document),
            href: None,
        });
        let collector = Collector {
            sink,
            document,
            depth: outer.as_ref().map_or(0, |outer| outer.depth + 1),
            outer: outer.map(|outer| outer.position),
            cursor: Cursor::new(html),
            position: 0,
            tag_start: 0,
            tag: Tag::default(),
            raw_tag: Vec::new(),
            foreign: Foreign::default(),
            templates: 0,
            capture: Capture::Visible,
            text: Vec::new(),
            capture_position: (1, 1),
            anchor: None,
            is_form_post: false,
            mount: Vec::new(),
            is_in_noscript: false,
        };
        let Ok(()) = Tokenizer::new_with_emitter(html, collector).finish();
    }

    /// Returns whether this is the top-level document.
    pub fn is_outermost(&self) -> bool {
        self.depth == 0
    }

    /// Returns the position of the current tag.
    pub fn position(&mut self) -> Position {
        match self.outer {
            Some(position) => position,
            None => self.cursor.at(self.tag_start),
        }
    }

    /// Returns the namespace of the current tag: HTML, SVG or MathML.
    pub fn space(&self) -> Space {
        self.foreign.tag()
    }

    /// Returns whether the current tag ends within the bytes that the encoding prescan covers.
    pub fn is_early(&self) -> bool {
        self.position <= charset::PRESCAN_BYTES
    }

    /// Adds a link for the current tag.
    pub fn add(
        &mut self,
        kind: LinkKind,
        reference: &str,
        tag: &Tag,
        attribute: &'static str,
    ) -> Option<&mut Draft> {
        let position = self.position();
        let draft = Draft::new(
            kind,
            reference,
            element(&tag.name),
            attribute,
            self.sink.limits,
        );
        let at = self.sink.add(self.document, position, draft)?;
        Some(&mut self.sink.drafts[at].1)
    }

    /// Adds the URLs of a style attribute.
    pub fn add_style(&mut self, style: &str, tag: &Tag) {
        if css::may_have_urls(style) {
            let position = self.position();
            self.add_css(style, position, element(&tag.name), "style");
        }
    }

    fn add_css(
        &mut self,
        style: &str,
        position: Position,
        element: Cow<'static, str>,
        attribute: &'static str,
    ) {
        for found in css::urls(style) {
            let draft = css::draft(&found, element.clone(), attribute, self.sink.limits);
            if self.sink.add(self.document, position, draft).is_none() {
                break;
            }
        }
    }

    /// Parses a document nested in an attribute of the current tag.
    pub fn nest(&mut self, html: &str) {
        let position = self.position();
        if self.depth >= self.sink.limits.nesting {
            let limit = self.sink.limits.nesting;
            self.sink.problem(Problem::TooDeep {
                line: position.0,
                limit,
            });
            return;
        }
        let outer = Outer {
            document: self.document,
            depth: self.depth,
            position,
        };
        Collector::run(html, Some(outer), self.sink);
    }

    /// Appends to the text of the open link.
    pub fn push_anchor_text(&mut self, chunk: &str) {
        if let Some(at) = self.anchor
            && let Some((_, draft)) = self.sink.drafts.get_mut(at)
        {
            draft.push_text(chunk, self.sink.limits);
        }
    }

    /// Opens the most recently added link, so that subsequent text belongs to it.
    pub fn open_anchor(&mut self) {
        self.anchor = self.sink.drafts.len().checked_sub(1);
    }

    fn start_tag(&mut self, tag: &Tag) -> Option<State> {
        self.foreign.start(tag);
        if tag.is_cut {
            let (line, _) = self.position();
            let limit = self.sink.limits.attribute_bytes;
            self.sink.problem(Problem::AttributeTooLong { line, limit });
        }
        if tag.has_more {
            let (line, _) = self.position();
            let limit = self.sink.limits.attributes;
            self.sink
                .problem(Problem::TooManyAttributes { line, limit });
        }
        let is_inert = self.templates > 0;
        if !is_inert {
            self.element(tag);
        }
        if self.sink.syntax.is_xml && tag.is_self_closing && self.space() == Space::Html {
            // A self-closing element has no contents.
            match &*tag.name {
                b"a" => self.anchor = None,
                b"form" => self.is_form_post = false,
                _ => {}
            }
            return None;
        }
        self.mount.clear();
        if is_mount(tag) {
            self.mount.extend_from_slice(&tag.name);
        }
        self.is_in_noscript |= &*tag.name == b"noscript";
        if &*tag.name == b"template" && self.space() == Space::Html {
            // A declarative shadow root is rendered, so it is not inert. A template inside it is tracked separately.
            if is_inert || !tag.has(b"shadowrootmode") {
                self.templates += 1;
            }
        }
        let (state, capture) = self.raw_text(tag, is_inert)?;
        self.capture = capture;
        self.sink.has_title |= capture == Capture::Title;
        self.capture_position = match capture {
            Capture::Style => self.position(),
            _ => (0, 0),
        };
        self.raw_tag.clear();
        self.raw_tag.extend_from_slice(&tag.name);
        state
    }

    /// Returns the tokenizer state and capture mode for the text after a start tag, if they differ from the default.
    fn raw_text(&self, tag: &Tag, is_inert: bool) -> Option<(Option<State>, Capture)> {
        let unless_inert = |capture| if is_inert { Capture::Nothing } else { capture };
        let name = &*tag.name;
        if self.space() != Space::Html {
            // The contents are tokenized as markup, but are not visible text.
            return match name {
                _ if tag.is_self_closing => None,
                b"style" => Some((None, unless_inert(self.style_capture(tag)))),
                b"script" => Some((None, Capture::Nothing)),
                _ => None,
            };
        }
        Some(match name {
            b"title" => {
                let is_first = self.is_outermost() && !self.sink.has_title;
                let capture = if is_first {
                    Capture::Title
                } else {
                    Capture::Nothing
                };
                (Some(State::RcData), unless_inert(capture))
            }
            b"textarea" => (Some(State::RcData), Capture::Nothing),
            b"style" => (Some(State::RawText), unless_inert(self.style_capture(tag))),
            b"xmp" | b"iframe" | b"noembed" | b"noframes" => {
                (Some(State::RawText), Capture::Nothing)
            }
            b"script" => (Some(State::ScriptData), Capture::Nothing),
            b"plaintext" => (Some(State::PlainText), unless_inert(Capture::Visible)),
            _ => return None,
        })
    }

    /// Returns the capture mode for a `<style>`. One whose type is not CSS is ignored as data.
    fn style_capture(&self, tag: &Tag) -> Capture {
        let is_css = tag
            .get(b"type")
            .is_none_or(|kind| kind.is_empty() || kind.eq_ignore_ascii_case("text/css"));
        if is_css {
            Capture::Style
        } else {
            Capture::Nothing
        }
    }

    fn end_tag(&mut self, tag: &Tag) {
        self.sink.page.is_shell |= !self.mount.is_empty() && tag.name == self.mount;
        self.mount.clear();
        self.is_in_noscript &= &*tag.name != b"noscript";
        self.foreign.end(&tag.name);
        if self.capture != Capture::Visible && tag.name == self.raw_tag {
            self.capture = Capture::Visible;
        }
        match &*tag.name {
            b"a" => self.anchor = None,
            b"form" => self.is_form_post = false,
            b"template" => self.templates = self.templates.saturating_sub(1),
            _ => {}
        }
    }

    /// Flushes the buffered text.
    fn flush_text(&mut self) {
        if self.text.is_empty() {
            return;
        }
        let bytes = std::mem::take(&mut self.text);
        let chunk = String::from_utf8_lossy(&bytes);
        match self.capture {
            Capture::Visible => {
                self.push_anchor_text(&chunk);
                if let Some(content) = &mut self.sink.page.content {
                    content.push_text(&chunk);
                }
                if let Some(shingles) = &mut self.sink.shingles {
                    shingles.push(&chunk);
                }
                self.sink.page.is_shell |=
                    self.is_in_noscript && chunk.to_ascii_lowercase().contains("javascript");
            }
            Capture::Title => {
                text::push_collapsed(
                    &mut self.sink.title,
                    &mut self.sink.title_chars,
                    &chunk,
                    self.sink.limits.title_chars,
                );
            }
            Capture::Style => {
                let position = self.capture_position;
                self.add_css(&chunk, position, Cow::Borrowed("style"), "");
            }
            Capture::Nothing => {}
        }
        self.text = bytes;
        self.text.clear();
    }

    fn wants_text(&self) -> bool {
        self.anchor.is_some()
            || self.is_in_noscript
            || self.sink.shingles.is_some()
            || self.sink.page.content.is_some()
    }

    fn push_text(&mut self, chunk: &[u8]) {
        if !self.mount.is_empty() && !chunk.trim_ascii().is_empty() {
            self.mount.clear();
        }
        match self.capture {
            Capture::Visible if !self.wants_text() => return,
            Capture::Visible if self.templates > 0 => return,
            Capture::Visible | Capture::Title => {
                // A chunk may end within a character, so flush only before an ASCII byte.
                if self.text.len() > TEXT_BYTES && chunk.first().is_some_and(u8::is_ascii) {
                    self.flush_text();
                }
            }
            Capture::Style => {
                let limit = self.sink.limits.style_bytes;
                if self.text.len() + chunk.len() > limit {
                    let line = self.capture_position.0;
                    self.sink
                        .problems
                        .add_once(Problem::StyleTooLong { line, limit }, self.sink.limits);
                    return;
                }
            }
            Capture::Nothing => return,
        }
        self.text.extend_from_slice(chunk);
    }
}

/// Returns whether a tag is the root element of a common framework, or a custom root element.
fn is_mount(tag: &Tag) -> bool {
    const IDS: [&str; 9] = [
        "app",
        "root",
        "__next",
        "__nuxt",
        "___gatsby",
        "svelte",
        "main-app",
        "react-root",
        "q-app",
    ];
    let is_own = tag.name.ends_with(b"-root") || tag.name.ends_with(b"-app");
    is_own || tag.get(b"id").is_some_and(|id| IDS.contains(&&*id))
}

/// Returns an element's name, without allocating for those that commonly have links.
fn element(name: &[u8]) -> Cow<'static, str> {
    const KNOWN: [&str; 16] = [
        "a", "img", "link", "script", "source", "iframe", "form", "meta", "div", "area", "video",
        "input", "button", "use", "span", "section",
    ];
    match KNOWN.iter().find(|known| known.as_bytes() == name) {
        Some(known) => Cow::Borrowed(known),
        None => Cow::Owned(text::prefix(&String::from_utf8_lossy(name), 64).to_owned()),
    }
}

impl Emitter for Collector<'_, '_, '_> {
    type Token = Infallible;

    fn set_last_start_tag(&mut self, last_start_tag: Option<&[u8]>) {
        self.raw_tag.clear();
        self.raw_tag
            .extend_from_slice(last_start_tag.unwrap_or_default());
    }

    fn emit_eof(&mut self) {
        self.flush_text();
    }

    #[inline]
    fn emit_error(&mut self, _: Error) {}

    #[inline]
    fn should_emit_errors(&mut self) -> bool {
        false
    }

    #[inline]
    fn pop_token(&mut self) -> Option<Infallible> {
        None
    }

    #[inline]
    fn emit_string(&mut self, chunk: &[u8]) {
        self.push_text(chunk);
    }

    #[inline]
    fn init_start_tag(&mut self) {
        self.tag.begin(false);
    }

    #[inline]
    fn init_end_tag(&mut self) {
        self.tag.begin(true);
    }

    #[inline]
    fn init_comment(&mut self) {}

    fn emit_current_tag(&mut self) -> Option<State> {
        self.flush_text();
        // Put back below, to reuse its buffers.
        let tag = std::mem::take(&mut self.tag);
        let is_own = self.is_outermost() && self.templates == 0;
        if let Some(content) = self.sink.page.content.as_mut().filter(|_| is_own) {
            content.note(&tag);
        }
        let state = if tag.is_end {
            self.end_tag(&tag);
            None
        } else {
            self.start_tag(&tag)
        };
        self.tag = tag;
        state
    }

    #[inline]
    fn emit_current_comment(&mut self) {}

    #[inline]
    fn emit_current_doctype(&mut self) {}

    #[inline]
    fn init_processing_instruction(&mut self) {}

    #[inline]
    fn push_processing_instruction_target(&mut self, _: &[u8]) {}

    #[inline]
    fn push_processing_instruction_data(&mut self, _: &[u8]) {}

    #[inline]
    fn emit_current_processing_instruction(&mut self) {}

    #[inline]
    fn set_self_closing(&mut self) {
        self.tag.is_self_closing = true;
    }

    #[inline]
    fn set_force_quirks(&mut self) {}

    #[inline]
    fn push_tag_name(&mut self, chunk: &[u8]) {
        self.tag.name.extend_from_slice(chunk);
    }

    #[inline]
    fn push_comment(&mut self, _: &[u8]) {}

    #[inline]
    fn push_doctype_name(&mut self, _: &[u8]) {}

    #[inline]
    fn init_doctype(&mut self) {}

    #[inline]
    fn init_attribute(&mut self) {
        self.tag.begin_attribute(self.sink.limits.attributes);
    }

    #[inline]
    fn push_attribute_name(&mut self, chunk: &[u8]) {
        self.tag.push_name(chunk, self.sink.limits.attribute_bytes);
    }

    #[inline]
    fn push_attribute_value(&mut self, chunk: &[u8]) {
        self.tag.push_value(chunk, self.sink.limits.attribute_bytes);
    }

    #[inline]
    fn set_doctype_public_identifier(&mut self, _: &[u8]) {}

    #[inline]
    fn set_doctype_system_identifier(&mut self, _: &[u8]) {}

    #[inline]
    fn push_doctype_public_identifier(&mut self, _: &[u8]) {}

    #[inline]
    fn push_doctype_system_identifier(&mut self, _: &[u8]) {}

    #[inline]
    fn start_open_tag(&mut self) {
        self.tag_start = self.position - 1;
    }

    #[inline]
    fn current_is_appropriate_end_tag_token(&mut self) -> bool {
        self.tag.is_end && self.tag.name == self.raw_tag
    }

    fn adjusted_current_node_present_but_not_in_html_namespace(&mut self) -> bool {
        self.foreign.contents() != Space::Html
    }

    #[inline]
    fn move_position(&mut self, offset: isize) {
        self.position = self.position.wrapping_add_signed(offset);
    }
}
