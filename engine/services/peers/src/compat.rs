//! Deprecated aliases for released names.

use crate::{DhtError, DhtHandle, Outcome, RepublishStatus};

pub(crate) mod types_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `DhtRejection`")]
    pub use crate::api::types::DhtRejection as DhtRefusal;
}

#[doc(hidden)]
#[deprecated(note = "renamed to `RepublishKind`")]
pub use crate::RepublishKind as KeptKind;

#[doc(hidden)]
#[deprecated(note = "renamed to `RepublishStatus`")]
pub use crate::RepublishStatus as KeptStatus;

#[doc(hidden)]
#[deprecated(note = "renamed to `MAX_REPUBLISHED`")]
pub use crate::MAX_REPUBLISHED as MAX_KEPT;

impl DhtHandle {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `republished`")]
    pub async fn kept(&self) -> Result<Vec<RepublishStatus>, DhtError> {
        self.republished().await
    }
}

impl Outcome {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `rejected_with`")]
    pub fn refused_with(&self, number: i64) -> u32 {
        self.rejected_with(number)
    }
}
