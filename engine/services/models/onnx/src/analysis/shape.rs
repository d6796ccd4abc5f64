//! Symbolic sizes, and arithmetic on shapes made of them.

use std::cell::Cell;

/// A dimension, or an element of a tensor that holds dimensions. Equal symbols denote equal numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Size {
    /// A multiple of the number of rows in the batch. Symbol 0 is that number itself.
    Rows(usize),
    Fixed(i64),
    /// An unknown number that does not depend on the number of rows.
    Open(usize),
}

pub type Shape = Vec<Size>;

pub const ONE: Size = Size::Fixed(1);

impl Size {
    pub fn fixed(&self) -> Option<i64> {
        match self {
            Size::Fixed(size) => Some(*size),
            _ => None,
        }
    }

    pub fn is_rows(&self) -> bool {
        matches!(self, Size::Rows(_))
    }
}

/// Generates unique symbols.
#[derive(Default)]
pub struct Symbols(Cell<usize>);

impl Symbols {
    fn next(&self) -> usize {
        self.0.set(self.0.get() + 1);
        self.0.get()
    }

    pub fn open(&self) -> Size {
        Size::Open(self.next())
    }

    pub fn rows(&self) -> Size {
        Size::Rows(self.next())
    }

    /// Merges consecutive axes into one. Fails if that would interleave rows.
    pub fn merge(&self, sizes: &[Size]) -> Option<Size> {
        let factors: Shape = sizes.iter().copied().filter(|size| *size != ONE).collect();
        match (&factors[..], rows_axis(&factors)) {
            ([only], _) => Some(*only),
            (_, Some(0)) => Some(self.rows()),
            (_, Some(_)) => None,
            (_, None) => Some(match Product::of(&factors)? {
                Product { fixed, symbols } if symbols.is_empty() => Size::Fixed(fixed),
                _ => self.open(),
            }),
        }
    }

    /// Broadcasts two shapes. Fails if rows could be paired with the positions of another value.
    pub fn broadcast(&self, a: &[Size], b: &[Size]) -> Option<Shape> {
        let (long, short) = if a.len() < b.len() { (b, a) } else { (a, b) };
        let mut shape = long.to_vec();
        for (size, other) in shape.iter_mut().rev().zip(short.iter().rev()) {
            *size = match (*size, *other) {
                (ONE, result) | (result, ONE) => result,
                (a, b) if a.is_rows() != b.is_rows() => return None,
                (a @ Size::Open(_), b @ Size::Open(_)) if a != b => self.open(),
                (a, b) => a.min(b),
            };
        }
        Some(shape)
    }
}

/// Returns the position of the first size that depends on the number of rows.
pub fn rows_axis(sizes: &[Size]) -> Option<usize> {
    sizes.iter().position(Size::is_rows)
}

/// Resolves an axis. Negative values count from the end.
pub fn axis(axis: i64, rank: usize) -> Option<usize> {
    crate::layout::index(axis, rank).ok()
}

/// A product of sizes, in a form that can be compared.
#[derive(PartialEq, Eq)]
pub struct Product {
    fixed: i64,
    symbols: Vec<Size>,
}

impl Product {
    pub fn of(sizes: &[Size]) -> Option<Product> {
        let fixed = (sizes.iter().filter_map(Size::fixed)).try_fold(1, i64::checked_mul)?;
        let mut symbols = sizes.to_vec();
        symbols.retain(|size| size.fixed().is_none());
        symbols.sort_unstable();
        Some(Product { fixed, symbols })
    }

    /// Whether this is a multiple of `divisor`, whatever the values of the symbols.
    pub fn is_multiple_of(&self, divisor: &Product) -> bool {
        let mut left = self.symbols.clone();
        let mut cancel = |symbol| {
            let found = left.iter().position(|candidate| candidate == symbol);
            found.map(|at| left.swap_remove(at)).is_some()
        };
        divisor.symbols.iter().all(&mut cancel) && self.fixed.checked_rem(divisor.fixed) == Some(0)
    }
}
