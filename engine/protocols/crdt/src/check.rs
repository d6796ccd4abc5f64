use crate::{document::Document, item::NONE, update::Kind};

impl Document {
    /// Checks the document's internal invariants. For tests.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub fn check(&self) {
        let mut listed = 0;
        for (number, list) in &self.lists {
            let mut left = NONE;
            let mut next = list.first;
            let mut length = 0;
            let mut items = 0;
            let mut marks = 0;
            while next != NONE {
                let item = &self.items[next as usize];
                assert_eq!((item.left, item.list), (left, number as u32), "{item:?}");
                if let Some(counts) = &list.counts {
                    assert_eq!(counts.position(item.leaf, next), length, "{item:?}");
                }
                length += item.count();
                items += 1;
                marks += u32::from(item.kind == Kind::Format);
                left = next;
                next = item.right;
            }
            assert_eq!(list.last, left);
            assert_eq!(
                (list.length, list.items, list.marks),
                (length, items, marks)
            );
            listed += items as usize;
        }
        let gone = self.items.iter().filter(|(_, item)| item.list == NONE);
        assert_eq!(
            self.items.len(),
            listed + gone.count(),
            "every item is accounted for"
        );
        let mut live_bytes = 0;
        for units in &self.clients {
            let mut clock = 0;
            for number in units.from(0) {
                let item = &self.items[number as usize];
                assert_eq!(item.first.clock, clock, "{item:?}");
                clock = item.end();
                if !item.is_deleted() && item.kind != Kind::Type {
                    live_bytes += item.bytes as usize;
                }
            }
            assert_eq!(clock, units.known);
        }
        assert_eq!(live_bytes + self.garbage, self.content.len());
    }
}
