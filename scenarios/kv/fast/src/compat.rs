//! Deprecated aliases for released names.

use crate::workload::Generator;
use holdfast_sim::draw::SeededRng;

pub(crate) mod workload_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `to_response`")]
    pub use crate::workload::to_response as answer;
}

impl Generator {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `rng`")]
    pub fn draws(&mut self) -> &mut SeededRng {
        self.rng()
    }
}
