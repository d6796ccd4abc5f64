//! Deprecated aliases for released names, and traits that released types must keep.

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

impl std::panic::UnwindSafe for crate::audit::LogAudit {}
impl std::panic::RefUnwindSafe for crate::audit::LogAudit {}
impl std::panic::UnwindSafe for crate::metrics::Metrics {}
impl std::panic::RefUnwindSafe for crate::metrics::Metrics {}

/// Declares a released configuration struct, whose successor has more fields.
///
/// Programs may list all fields of the released struct, so it cannot grow. It converts to its successor, whose other
/// fields get their defaults, and takes its own defaults and its parser from there.
#[doc(hidden)]
#[macro_export]
macro_rules! released_config {
    ($(#[$meta:meta])* $released:ident => $current:ty { $($(#[$cfg:meta])* $field:ident: $type:ty,)+ }) => {
        /// The keys of data version 16.
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $released {
            $($(#[$cfg])* pub $field: $type,)+
        }

        #[allow(clippy::field_reassign_with_default, clippy::useless_conversion)]
        impl From<$released> for $current {
            fn from(released: $released) -> Self {
                let mut current = Self::default();
                $($(#[$cfg])* { current.$field = released.$field.into(); })+
                current
            }
        }

        /// Drops the newer fields.
        #[allow(clippy::useless_conversion)]
        impl From<$current> for $released {
            fn from(current: $current) -> Self {
                Self { $($(#[$cfg])* $field: current.$field.into(),)+ }
            }
        }

        impl $released {
            /// Converts without loss, or fails if a newer field is set.
            fn exactly(current: $current) -> Result<Self, String> {
                let released = Self::from(current.clone());
                if <$current>::from(released.clone()) == current {
                    return Ok(released);
                }
                let (old, new) = (stringify!($released), stringify!($current));
                Err(format!("the configuration has keys that are newer than `{old}`: use `{new}`"))
            }
        }

        impl Default for $released {
            fn default() -> Self {
                <$current>::default().into()
            }
        }

        impl<'de> ::serde::Deserialize<'de> for $released {
            fn deserialize<D: ::serde::Deserializer<'de>>(de: D) -> Result<Self, D::Error> {
                let current: $current = ::serde::Deserialize::deserialize(de)?;
                Self::exactly(current).map_err(::serde::de::Error::custom)
            }
        }
    };
}
