//! Deprecated aliases for released names.

use crate::{LiveFlags, Witness};

#[doc(hidden)]
#[deprecated(note = "renamed to `FlagsError`")]
pub use crate::FlagsError as Refusal;

impl LiveFlags {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `set_witness`")]
    pub fn tell(&self, witness: Witness) {
        self.set_witness(witness)
    }
}
