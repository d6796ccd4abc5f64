//! Deprecated aliases for released names, and traits that released types must keep.

use crate::Members;

#[doc(hidden)]
#[deprecated(note = "renamed to `GroupRecord`")]
pub use crate::members::GroupRecord as Founding;

#[doc(hidden)]
#[deprecated(note = "renamed to `MembershipError`")]
pub use crate::members::MembershipError as GroupRefusal;

#[doc(hidden)]
#[deprecated(note = "renamed to `SameClusterCheck`")]
pub use crate::start::SameClusterCheck as Kin;

impl Members {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `data_id`")]
    pub fn birth(&self) -> u64 {
        self.data_id()
    }
}

impl std::panic::UnwindSafe for crate::DiskHandle {}
impl std::panic::RefUnwindSafe for crate::DiskHandle {}
