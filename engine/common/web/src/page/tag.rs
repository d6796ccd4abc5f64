use std::{borrow::Cow, ops::Range};

/// The tag being parsed. Its buffers are reused for the next tag.
#[derive(Default)]
pub struct Tag {
    pub name: Vec<u8>,
    pub is_end: bool,
    pub is_self_closing: bool,
    /// Whether an attribute exceeded the size limit.
    pub is_cut: bool,
    /// Whether the tag has more attributes than the limit.
    pub has_more: bool,
    /// The concatenated attribute names and values.
    bytes: Vec<u8>,
    attributes: Vec<Attribute>,
    /// Whether the current attribute is beyond the limit and is discarded.
    is_skipping: bool,
}

struct Attribute {
    start: usize,
    value: usize,
    end: usize,
}

impl Tag {
    pub fn begin(&mut self, is_end: bool) {
        self.name.clear();
        self.bytes.clear();
        self.attributes.clear();
        self.is_end = is_end;
        self.is_self_closing = false;
        self.is_cut = false;
        self.has_more = false;
        self.is_skipping = false;
    }

    pub fn begin_attribute(&mut self, limit: usize) {
        self.is_skipping = self.attributes.len() >= limit;
        if self.is_skipping {
            self.has_more = true;
            return;
        }
        let at = self.bytes.len();
        self.attributes.push(Attribute {
            start: at,
            value: at,
            end: at,
        });
    }

    pub fn push_name(&mut self, chunk: &[u8], limit: usize) {
        self.push(chunk, limit, |attribute| attribute.value = attribute.end);
    }

    pub fn push_value(&mut self, chunk: &[u8], limit: usize) {
        self.push(chunk, limit, |_| {});
    }

    fn push(&mut self, chunk: &[u8], limit: usize, then: impl FnOnce(&mut Attribute)) {
        let Some(attribute) = self.attributes.last_mut() else {
            return;
        };
        if self.is_skipping {
            return;
        }
        if attribute.end - attribute.start + chunk.len() > limit {
            self.is_cut = true;
            return;
        }
        self.bytes.extend_from_slice(chunk);
        attribute.end = self.bytes.len();
        then(attribute);
    }

    /// Returns the value of an attribute. The first occurrence wins.
    pub fn get(&self, name: &[u8]) -> Option<Cow<'_, str>> {
        self.attributes()
            .find(|(found, _)| *found == name)
            .map(|(_, value)| self.value(value))
    }

    /// Returns whether the tag has an attribute.
    pub fn has(&self, name: &[u8]) -> bool {
        self.attributes().any(|(found, _)| found == name)
    }

    /// Returns each attribute's name and the byte range of its value.
    pub fn attributes(&self) -> impl Iterator<Item = (&[u8], Range<usize>)> {
        self.attributes
            .iter()
            .map(|a| (&self.bytes[a.start..a.value], a.value..a.end))
    }

    /// Returns the value for a range from [`Tag::attributes`].
    pub fn value(&self, range: Range<usize>) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.bytes[range])
    }
}
