//! Bounds on the time and memory of a run, and the ways in which it fails.

use holdfast_tensor::{Data, Tensor};
use std::cell::Cell;

/// The most elements of one tensor, and the most bytes of its texts.
pub const MAX_ELEMENTS: usize = 1 << 28;
/// The most dimensions of one tensor.
pub const MAX_RANK: usize = 32;
/// The most bytes of all tensors that a run holds at one time.
const MAX_HELD_BYTES: usize = 1 << 31;
/// The steps that every run may take. A step is about a nanosecond.
const MIN_STEPS: usize = 1 << 24;
/// The steps that no run may exceed.
const MAX_STEPS: u64 = 1 << 35;
/// The steps that a run earns for each pair of a byte of the file and an element of the inputs.
const STEPS_EARNED: usize = 16;

/// Why a step failed.
#[derive(Debug)]
pub enum Fault {
    /// The shapes do not fit, whatever the elements are.
    Shape(String),
    /// An element is out of range, or a limit is reached.
    Value(String),
}

impl Fault {
    /// The message.
    pub fn text(self) -> String {
        let (Fault::Shape(text) | Fault::Value(text)) = self;
        text
    }

    /// Puts the place of the fault before its message.
    pub fn at(self, place: &str) -> Fault {
        match self {
            Fault::Shape(text) => Fault::Shape(format!("{place}: {text}")),
            Fault::Value(text) => Fault::Value(format!("{place}: {text}")),
        }
    }
}

/// Returns the number of elements of a shape within the limits. A dimension of zero does not excuse the others.
#[inline]
pub fn count(shape: &[usize]) -> Result<usize, Fault> {
    if shape.len() > MAX_RANK {
        let why = format!("a tensor has more than {MAX_RANK} dimensions");
        return Err(Fault::Value(why));
    }
    let room = (shape.iter()).fold(1usize, |all, size| all.saturating_mul(*size.max(&1)));
    if room > MAX_ELEMENTS {
        let why = format!("the shape {shape:?} has more than {MAX_ELEMENTS} elements");
        return Err(Fault::Value(why));
    }
    Ok(if shape.contains(&0) { 0 } else { room })
}

/// What a run may still use.
pub struct Budget {
    steps: Cell<u64>,
    held_bytes: Cell<usize>,
}

impl Budget {
    /// Returns the budget of a run. It grows with the file and the inputs, so that small ones cannot cause much work.
    pub fn new(file_bytes: usize, input_elements: usize) -> Budget {
        let earned = (file_bytes.saturating_mul(STEPS_EARNED)).saturating_mul(input_elements);
        Budget {
            steps: Cell::new(MAX_STEPS.min(earned.saturating_add(MIN_STEPS) as u64)),
            held_bytes: Cell::new(0),
        }
    }

    /// Pays for `times` pieces of work of `steps` each, before they are done.
    #[inline]
    pub fn spend(&self, times: usize, steps: usize) -> Result<(), Fault> {
        let price = (times as u64).saturating_mul(steps as u64);
        let left = self.steps.get().checked_sub(price).ok_or_else(|| {
            Fault::Value(
                "the run exceeds the compute budget for a model and inputs of this size".into(),
            )
        })?;
        self.steps.set(left);
        Ok(())
    }

    /// Pays for a tensor before it is made, and returns the number of its elements.
    pub fn reserve(&self, shape: &[usize]) -> Result<usize, Fault> {
        let count = count(shape)?;
        self.spend(count, 4)?;
        Ok(count)
    }

    /// Counts a tensor that the run keeps.
    pub fn hold(&self, tensor: &Tensor) -> Result<(), Fault> {
        let bytes = weight(tensor);
        self.held_bytes.set(self.held_bytes.get() + bytes);
        if self.held_bytes.get() > MAX_HELD_BYTES {
            let why = format!("the run needs more than {MAX_HELD_BYTES} bytes of memory");
            return Err(Fault::Value(why));
        }
        self.spend(1, bytes / 8)
    }

    /// Stops counting a tensor.
    pub fn release(&self, tensor: &Tensor) {
        let left = self.held_bytes.get().saturating_sub(weight(tensor));
        self.held_bytes.set(left);
    }
}

/// The bytes that a text takes beside its characters.
pub const TEXT_OVERHEAD: usize = 32;

/// Returns roughly the bytes that a tensor's elements take in memory.
#[inline]
pub fn weight(tensor: &Tensor) -> usize {
    match tensor.data() {
        Data::F32(all) => size_of_val(&all[..]),
        texts @ Data::Bytes(all) => texts.raw_len() + all.len() * TEXT_OVERHEAD,
        other => other.raw_len(),
    }
}
