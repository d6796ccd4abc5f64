//! Page breaks.

use super::block::{Block, MM};

/// The top margin of all pages but the first.
const TOP: f32 = 22.0 * MM;
/// The maximum height of a block that moves to the next page unsplit. Taller ones are split to avoid large gaps.
const TALLEST_UNBROKEN: f32 = 100.0 * MM;
/// The minimum space required for the first part of a split block.
const LEAST_ROOM: f32 = 20.0 * MM;

/// Pages being filled from top to bottom.
pub(super) struct Flow<'a> {
    full: Vec<Block<'a>>,
    page: Block<'a>,
    /// The y coordinate of the bottom of the content area.
    bottom: f32,
    /// A block repeated at the top of each new page, such as a table header.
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

    /// Starts a new page if necessary to keep the next blocks, of total height `height`, on one page.
    pub fn keep_together(&mut self, height: f32) {
        let needed = if height <= TALLEST_UNBROKEN {
            height
        } else {
            LEAST_ROOM
        };
        if needed > self.remaining_height() {
            self.break_page();
        }
    }

    pub fn push(&mut self, mut block: Block<'a>) {
        self.keep_together(block.height);
        while block.height > self.remaining_height() {
            let (first, rest) = block.split(self.remaining_height());
            self.page.add_at(self.page.height, first);
            if rest.marks.is_empty() {
                return;
            }
            self.break_page();
            block = rest;
        }
        self.page.add_at(self.page.height, block);
    }

    /// Adds vertical space, which does not carry over to the next page.
    pub fn skip(&mut self, height: f32) {
        self.page.height += height;
    }

    pub fn finish(mut self) -> Vec<Block<'a>> {
        self.full.push(self.page);
        self.full
    }

    fn remaining_height(&self) -> f32 {
        self.bottom - self.page.height
    }

    fn break_page(&mut self) {
        let next = self.head.clone().padded(TOP, 0.0);
        self.full.push(std::mem::replace(&mut self.page, next));
    }
}
