//! Deprecated aliases for released names.

use crate::real::Recorder;
use holdfast_sim::check::Violation;

pub(crate) mod real_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `check_history`")]
    pub use crate::real::check_history as judge;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `TIMEOUT`")]
    pub use crate::real::TIMEOUT as PATIENCE;
}

impl Recorder {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `unexpected_rejection`")]
    pub fn refusal(&self) -> Option<Violation> {
        self.unexpected_rejection()
    }
}

pub(crate) mod http_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `execute`")]
    pub use crate::http::execute as carry_out;
}
