//! Deprecated aliases for released names.

use crate::plan::FaultPlan;

pub(crate) mod plan_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `SwarmOption`")]
    pub use crate::plan::SwarmOption as Twist;
}

impl FaultPlan {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `has_joining_members`")]
    pub fn has_newcomers(&self) -> bool {
        self.has_joining_members()
    }
}
