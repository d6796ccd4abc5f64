//! Blocks of positioned drawing elements that make up pages. Lengths are in points, and y grows downwards.

use super::{
    Image,
    font::{Fonts, Run, Weight},
};
use crate::wrap::wrap;
use qrcodegen::QrCode;

/// A millimetre.
pub(super) const MM: f32 = 72.0 / 25.4;

/// Red, green and blue.
pub(super) type Colour = [u8; 3];

/// A text style.
#[derive(Clone, Copy)]
pub(super) struct Style {
    pub weight: Weight,
    pub size: f32,
    /// The height of a line.
    pub leading: f32,
    pub colour: Colour,
}

impl Style {
    pub const fn new(weight: Weight, size: f32, leading: f32, colour: Colour) -> Style {
        Style {
            weight,
            size,
            leading,
            colour,
        }
    }

    /// Returns the distance from the top of a line to its baseline, chosen to centre capital letters vertically.
    pub fn baseline(self) -> f32 {
        self.leading / 2.0 + 0.36 * self.size
    }

    pub fn width(self, text: &str, fonts: &Fonts) -> f32 {
        fonts.shape(self.weight, text).width() * self.size
    }
}

/// A column of the page and its text alignment.
#[derive(Clone, Copy)]
pub(super) struct Column {
    pub left: f32,
    pub right: f32,
    pub align: Align,
}

#[derive(Clone, Copy)]
pub(super) enum Align {
    Left,
    Right,
}

impl Column {
    pub const fn new(left: f32, right: f32) -> Column {
        Column {
            left,
            right,
            align: Align::Left,
        }
    }

    pub const fn flush_right(self) -> Column {
        Column {
            align: Align::Right,
            ..self
        }
    }

    pub fn width(self) -> f32 {
        self.right - self.left
    }
}

/// A drawing element with its bounding box.
#[derive(Clone)]
pub(super) struct Mark<'a> {
    pub x: f32,
    pub y: f32,
    pub width: f32,
    pub height: f32,
    pub ink: Ink<'a>,
}

#[derive(Clone)]
pub(super) enum Ink<'a> {
    Text(Run, Style),
    /// A word drawn as outlines, rotated about the centre of its bounding box.
    Watermark(Run, Style),
    Fill(Colour),
    Image(&'a Image),
    Code(&'a QrCode),
}

/// A group of drawing elements. Their x is relative to the page edge, and their y to the top of the block.
#[derive(Clone, Default)]
pub(super) struct Block<'a> {
    pub height: f32,
    pub marks: Vec<Mark<'a>>,
}

impl<'a> Block<'a> {
    /// Returns an empty block of this height.
    pub fn space(height: f32) -> Block<'a> {
        Block {
            height,
            marks: Vec::new(),
        }
    }

    /// Returns a block with one element that fills the column.
    pub fn of(ink: Ink<'a>, column: Column, height: f32) -> Block<'a> {
        let x = column.left;
        let width = column.width();
        Block {
            height,
            marks: vec![Mark {
                x,
                y: 0.0,
                width,
                height,
                ink,
            }],
        }
    }

    /// Lays out a single line without wrapping.
    pub fn line(text: &str, style: Style, column: Column, fonts: &Fonts) -> Block<'a> {
        let run = fonts.shape(style.weight, text);
        let width = run.width() * style.size;
        let left = match column.align {
            Align::Left => column.left,
            Align::Right => column.right - width,
        };
        Block::of(
            Ink::Text(run, style),
            Column::new(left, left + width),
            style.leading,
        )
    }

    /// Lays out text, wrapping it to the column.
    pub fn text(text: &str, style: Style, column: Column, fonts: &Fonts) -> Block<'a> {
        let lines = wrap(text, column.width(), |word| style.width(word, fonts));
        Block::stack(
            lines
                .iter()
                .map(|line| Block::line(line, style, column, fonts)),
        )
    }

    /// Stacks blocks vertically.
    pub fn stack(blocks: impl IntoIterator<Item = Block<'a>>) -> Block<'a> {
        let mut stack = Block::default();
        for block in blocks {
            stack.add_at(stack.height, block);
        }
        stack
    }

    /// Places blocks side by side, top-aligned. Later ones are painted over earlier ones.
    pub fn row(blocks: impl IntoIterator<Item = Block<'a>>) -> Block<'a> {
        let mut row = Block::default();
        for block in blocks {
            row.add_at(0.0, block);
        }
        row
    }

    /// Adds space above and below.
    pub fn padded(self, above: f32, below: f32) -> Block<'a> {
        Block::stack([Block::space(above), self, Block::space(below)])
    }

    /// Adds another block with its top at `y`, growing this one to fit.
    pub fn add_at(&mut self, y: f32, block: Block<'a>) {
        self.height = self.height.max(y + block.height);
        let moved = |mark: Mark<'a>| Mark {
            y: mark.y + y,
            ..mark
        };
        self.marks.extend(block.marks.into_iter().map(moved));
    }

    /// Splits into the elements that end above `y`, and the rest. A fill that crosses `y` is clipped.
    pub fn split(mut self, y: f32) -> (Block<'a>, Block<'a>) {
        for mark in &mut self.marks {
            if matches!(mark.ink, Ink::Fill(_)) && mark.y < y {
                mark.height = mark.height.min(y - mark.y);
            }
        }
        let fits = |mark: &Mark<'_>| mark.height <= y - mark.y;
        let (above, below): (Vec<_>, Vec<_>) = self.marks.into_iter().partition(fits);
        let top = below.iter().map(|mark| mark.y).fold(self.height, f32::min);
        let mut rest = Block::default();
        rest.add_at(
            -top,
            Block {
                height: self.height,
                marks: below,
            },
        );
        (
            Block {
                height: y,
                marks: above,
            },
            rest,
        )
    }
}
