//! Deprecated aliases for released names.

use crate::{ProblemKind, client::ClientError, table::Operation};

#[doc(hidden)]
#[deprecated(note = "renamed to `GroupCreator`")]
pub use crate::late_group::GroupCreator as Founder;

#[doc(hidden)]
#[deprecated(note = "renamed to `RequestContext`")]
pub use crate::typed::RequestContext as Asked;

pub(crate) mod backend_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `to_problem`")]
    pub use crate::backend::to_problem as refusal;
}

pub(crate) mod typed_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `RequestContext`")]
    pub use crate::typed::RequestContext as Asked;
}

impl ClientError {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `problem_kind`")]
    pub fn refusal(&self) -> Option<ProblemKind> {
        self.problem_kind()
    }
}

impl Operation {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `problem_kinds`")]
    pub fn refusals(&self) -> impl Iterator<Item = ProblemKind> {
        self.problem_kinds()
    }
}
