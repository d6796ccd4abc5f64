//! Time and memory limits for a run, and its error type.

use holdfast_tensor::{Data, Tensor};
use std::cell::{Cell, OnceCell};

/// The maximum number of elements in a tensor, and the maximum total size of its strings in bytes.
pub const MAX_ELEMENTS: usize = 1 << 28;
/// The maximum number of dimensions of a tensor.
pub const MAX_RANK: usize = 32;
/// The maximum total size of a run's live tensors, in bytes.
const MAX_LIVE_BYTES: usize = 1 << 31;
/// The base step budget of every run. A step is about a nanosecond.
const MIN_STEPS: usize = 1 << 24;
/// The maximum step budget of a run.
const MAX_STEPS: u64 = 1 << 35;
/// The additional steps that a run gets per file byte and per input element.
const STEPS_EARNED: usize = 16;

/// An error in a step of a run.
#[derive(Debug)]
pub enum RunError {
    /// The shapes are incompatible, regardless of the element values.
    Shape(String),
    /// An element is out of range, or a limit is reached.
    Value(String),
}

impl RunError {
    /// Returns the error message.
    pub fn text(self) -> String {
        let (RunError::Shape(text) | RunError::Value(text)) = self;
        text
    }

    /// Prefixes the error message with a location.
    pub fn at(self, location: &str) -> RunError {
        match self {
            RunError::Shape(text) => RunError::Shape(format!("{location}: {text}")),
            RunError::Value(text) => RunError::Value(format!("{location}: {text}")),
        }
    }
}

/// Returns the element count of a shape, after checking the limits. The limits apply to the other dimensions even if
/// one is zero.
#[inline]
pub fn count(shape: &[usize]) -> Result<usize, RunError> {
    if shape.len() > MAX_RANK {
        let reason = format!("a tensor has more than {MAX_RANK} dimensions");
        return Err(RunError::Value(reason));
    }
    let elements = (shape.iter()).fold(1usize, |all, size| all.saturating_mul(*size.max(&1)));
    if elements > MAX_ELEMENTS {
        let reason = format!("the shape {shape:?} has more than {MAX_ELEMENTS} elements");
        return Err(RunError::Value(reason));
    }
    Ok(if shape.contains(&0) { 0 } else { elements })
}

/// The remaining time and memory budget of a run.
pub struct Budget {
    steps: Cell<u64>,
    live_bytes: Cell<usize>,
    /// The first value that an encoder did not know.
    pub unknown_category: OnceCell<String>,
}

impl Budget {
    /// Returns the budget of a run. It scales with the file and input sizes, so that small ones cannot cause much work.
    pub fn new(file_bytes: usize, input_elements: usize) -> Budget {
        let earned = (file_bytes.saturating_mul(STEPS_EARNED)).saturating_mul(input_elements);
        Budget {
            steps: Cell::new(MAX_STEPS.min(earned.saturating_add(MIN_STEPS) as u64)),
            live_bytes: Cell::new(0),
            unknown_category: OnceCell::new(),
        }
    }

    /// Charges in advance for `times` operations of `steps` steps each.
    #[inline]
    pub fn spend(&self, times: usize, steps: usize) -> Result<(), RunError> {
        let price = (times as u64).saturating_mul(steps as u64);
        let left = self.steps.get().checked_sub(price).ok_or_else(|| {
            RunError::Value(
                "the run exceeds the compute budget for a model and inputs of this size".into(),
            )
        })?;
        self.steps.set(left);
        Ok(())
    }

    /// Charges for a tensor before it is allocated, and returns its element count.
    pub fn reserve(&self, shape: &[usize]) -> Result<usize, RunError> {
        let count = count(shape)?;
        self.spend(count, 4)?;
        Ok(count)
    }

    /// Counts a retained tensor against the memory limit.
    pub fn hold(&self, tensor: &Tensor) -> Result<(), RunError> {
        let bytes = weight(tensor);
        self.live_bytes.set(self.live_bytes.get() + bytes);
        if self.live_bytes.get() > MAX_LIVE_BYTES {
            let reason = format!("the run needs more than {MAX_LIVE_BYTES} bytes of memory");
            return Err(RunError::Value(reason));
        }
        self.spend(1, bytes / 8)
    }

    /// Stops counting a tensor against the memory limit.
    pub fn release(&self, tensor: &Tensor) {
        let left = self.live_bytes.get().saturating_sub(weight(tensor));
        self.live_bytes.set(left);
    }
}

/// The per-string memory overhead, in bytes.
pub const TEXT_OVERHEAD: usize = 32;

/// Returns the approximate memory size of a tensor's elements, in bytes.
#[inline]
pub fn weight(tensor: &Tensor) -> usize {
    match tensor.data() {
        Data::F32(all) => size_of_val(&all[..]),
        texts @ Data::Bytes(all) => texts.raw_len() + all.len() * TEXT_OVERHEAD,
        other => other.raw_len(),
    }
}
