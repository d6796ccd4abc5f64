use super::tag::Tag;

/// The maximum tracked nesting depth of SVG and MathML elements. Deeper elements inherit the enclosing namespace.
const DEPTH_LIMIT: usize = 64;

/// Tracks, from tags alone, whether the parser is in SVG or MathML, where different rules apply (HTML standard, section
/// 13.2.6.5).
#[derive(Default)]
pub struct Foreign {
    /// The stack of open foreign content roots and HTML integration points.
    open: Vec<Open>,
    /// The namespace of the last start tag.
    tag: Space,
}

/// An open element, and the namespace of its contents.
struct Open {
    name: Vec<u8>,
    contents: Space,
}

/// A namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Space {
    #[default]
    Html,
    Svg,
    Math,
}

impl Foreign {
    /// Returns the namespace of subsequent text and tags.
    pub fn contents(&self) -> Space {
        self.open.last().map_or(Space::Html, |open| open.contents)
    }

    /// Returns the namespace of the last start tag.
    pub fn tag(&self) -> Space {
        self.tag
    }

    /// Processes a start tag. Call this before inspecting the tag, because some elements end foreign content.
    pub fn start(&mut self, tag: &Tag) {
        self.tag = Space::Html;
        let name = &*tag.name;
        if self.open.is_empty() && !matches!(name, b"svg" | b"math") {
            return;
        }
        if breaks_out(tag) {
            self.break_out();
        }
        let is_annotation = self
            .open
            .last()
            .is_some_and(|open| open.name == b"annotation-xml");
        self.tag = match (name, self.contents()) {
            (b"svg", Space::Html) => Space::Svg,
            (b"svg", Space::Math) if is_annotation => Space::Svg,
            (b"math", Space::Html) => Space::Math,
            (_, around) => around,
        };
        let contents = match (name, self.tag) {
            (b"foreignobject" | b"desc" | b"title", Space::Svg)
            | (b"mi" | b"mo" | b"mn" | b"ms" | b"mtext", Space::Math) => Space::Html,
            (b"annotation-xml", Space::Math) if is_html(tag) => Space::Html,
            (b"svg" | b"math", Space::Svg | Space::Math) | (b"annotation-xml", Space::Math) => {
                self.tag
            }
            // Any other element's contents stay in its own namespace.
            _ => return,
        };
        if !tag.is_self_closing && self.open.len() < DEPTH_LIMIT {
            self.open.push(Open {
                name: name.to_vec(),
                contents,
            });
        }
    }

    /// Pops open elements until HTML is allowed again.
    fn break_out(&mut self) {
        while self.contents() != Space::Html {
            self.open.pop();
        }
    }

    /// Processes an end tag.
    pub fn end(&mut self, name: &[u8]) {
        if matches!(name, b"p" | b"br") {
            // These end tags create HTML elements.
            self.break_out();
        } else if let Some(at) = self.open.iter().rposition(|open| open.name == name) {
            self.open.truncate(at);
        }
    }
}

/// Returns whether an `annotation-xml` declares HTML contents.
fn is_html(tag: &Tag) -> bool {
    let encoding = tag.get(b"encoding").unwrap_or_default();
    encoding.eq_ignore_ascii_case("text/html")
        || encoding.eq_ignore_ascii_case("application/xhtml+xml")
}

/// Returns whether a start tag ends foreign content.
fn breaks_out(tag: &Tag) -> bool {
    match &*tag.name {
        b"b" | b"big" | b"blockquote" | b"body" | b"br" | b"center" | b"code" | b"dd" | b"div"
        | b"dl" | b"dt" | b"em" | b"embed" | b"h1" | b"h2" | b"h3" | b"h4" | b"h5" | b"h6"
        | b"head" | b"hr" | b"i" | b"img" | b"li" | b"listing" | b"menu" | b"meta" | b"nobr"
        | b"ol" | b"p" | b"pre" | b"ruby" | b"s" | b"small" | b"span" | b"strong" | b"strike"
        | b"sub" | b"sup" | b"table" | b"tt" | b"u" | b"ul" | b"var" => true,
        b"font" => tag.has(b"color") || tag.has(b"face") || tag.has(b"size"),
        _ => false,
    }
}
