//! Compares a text with an earlier state of the same document.

use crate::{
    Document, Id, TypeRef,
    item::Item,
    update::{Kind, cut},
};

/// A segment of a diff between two states of a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Changed {
    /// Text that is present in both states.
    Unchanged(String),
    /// Text inserted since the earlier state.
    Inserted(String),
    /// Text deleted since the earlier state.
    Deleted(String),
}

impl Changed {
    fn text(&mut self) -> &mut String {
        match self {
            Changed::Unchanged(text) | Changed::Inserted(text) | Changed::Deleted(text) => text,
        }
    }
}

impl Document {
    /// Compares a text with an earlier state of this document, by character identity and not by content.
    pub fn changes_since(&self, earlier: &Document, target: &TypeRef) -> Vec<Changed> {
        let mut segments: Vec<Changed> = Vec::new();
        let Some(list) = self
            .find_type(target)
            .map(|found| self.types[found as usize].list)
        else {
            return segments;
        };
        for item in self.items_of(list) {
            let mut clock = item.first.clock;
            while clock < item.end() {
                let (before, end) =
                    earlier.text_at(self.clients[item.first.client as usize].id, clock);
                let end = end.min(item.end());
                let is_visible = item.kind == Kind::Text;
                let was_visible = before.is_some();
                let source = if is_visible {
                    Some((self, item))
                } else {
                    before.map(|before| (earlier, before))
                };
                if let Some((document, of)) = source {
                    let text = document.part(of, clock, end);
                    let mut segment = match (is_visible, was_visible) {
                        (true, true) => Changed::Unchanged(text),
                        (true, false) => Changed::Inserted(text),
                        _ => Changed::Deleted(text),
                    };
                    match segments.last_mut() {
                        Some(last)
                            if std::mem::discriminant(last) == std::mem::discriminant(&segment) =>
                        {
                            last.text().push_str(segment.text());
                        }
                        _ => segments.push(segment),
                    }
                }
                clock = end;
            }
        }
        segments
    }

    /// Returns the item that holds a unit, if it is text, and the clock up to which that result holds.
    fn text_at(&self, client: u64, clock: u32) -> (Option<&Item>, u32) {
        match self.item_at(Id { client, clock }) {
            Some(item) => (
                Some(item).filter(|item| item.kind == Kind::Text),
                item.end(),
            ),
            None => (None, u32::MAX),
        }
    }

    /// Returns the part of a text item between two clocks.
    fn part(&self, item: &Item, from: u32, to: u32) -> String {
        let (_, rest) = cut(Kind::Text, self.bytes_of(item), from - item.first.clock);
        let (part, _) = cut(Kind::Text, &rest, to - from);
        String::from_utf8(part.into_owned()).expect("texts are UTF-8")
    }
}
