//! Page breaks.

use super::block::{Block, MM};

/// The top margin of all pages but the first.
const TOP: f32 = 22.0 * MM;
/// The tallest block that moves to the next page as a whole. Taller ones are split, which leaves no large gaps.
const TALLEST_UNBROKEN: f32 = 100.0 * MM;
/// The least room in which the first part of a split block is placed.
const LEAST_ROOM: f32 = 20.0 * MM;

/// Pages that are being filled from the top.
pub(super) struct Flow<'a> {
    full: Vec<Block<'a>>,
    page: Block<'a>,
    /// The y at which the room on each page ends.
    bottom: f32,
    /// A block that begins each new page, such as the head of a table.
    pub head: Block<'a>,
}

impl<'a> Flow<'a> {
    pub fn new(bottom: f32) -> Flow<'a> {
        Flow {
            full: Vec::new(),
            page: Block::default(),
            bottom,
            head: Block::default(),
        }
    }

    /// Begins a new page if that keeps the next blocks, of this height together, on one page.
    pub fn keep_together(&mut self, height: f32) {
        let needed = if height <= TALLEST_UNBROKEN {
            height
        } else {
            LEAST_ROOM
        };
        if needed > self.room() {
            self.break_page();
        }
    }

    pub fn push(&mut self, mut block: Block<'a>) {
        self.keep_together(block.height);
        while block.height > self.room() {
            let (first, rest) = block.split(self.room());
            self.page.place(self.page.height, first);
            if rest.marks.is_empty() {
                return;
            }
            self.break_page();
            block = rest;
        }
        self.page.place(self.page.height, block);
    }

    /// Adds space, which ends with the page.
    pub fn skip(&mut self, height: f32) {
        self.page.height += height;
    }

    pub fn finish(mut self) -> Vec<Block<'a>> {
        self.full.push(self.page);
        self.full
    }

    fn room(&self) -> f32 {
        self.bottom - self.page.height
    }

    fn break_page(&mut self) {
        let next = self.head.clone().padded(TOP, 0.0);
        self.full.push(std::mem::replace(&mut self.page, next));
    }
}
