//! Deprecated aliases for released names, and traits that released types must keep.

pub(crate) mod tonic_codec;

use crate::{
    client::ClientError,
    observability::metrics::Metrics,
    operation::{backend::Backend, table::Operation},
    protocol::{
        conditional::{Conditions, EntityTag, Verdict},
        page::Page,
        problem::{Problem, ProblemKind},
    },
    server::upload::Upload,
};
use bytes::Bytes;
use holdfast_host::Host;
use holdfast_tables::CallError;
use std::time::Duration;

#[doc(hidden)]
#[deprecated(note = "renamed to `GroupCreator`")]
pub use crate::service::late_group::GroupCreator as Founder;

#[doc(hidden)]
#[deprecated(note = "renamed to `RequestContext`")]
pub use crate::operation::typed::RequestContext as Asked;

pub(crate) mod backend_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `CommandResult`")]
    pub use crate::operation::backend::CommandResult as Carried;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `to_problem`")]
    pub use crate::operation::backend::to_problem as refusal;
}

pub(crate) mod typed_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `TypedResponse`")]
    pub use crate::operation::typed::TypedResponse as Answer;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `HandlerFuture`")]
    pub use crate::operation::typed::HandlerFuture as Carrying;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `RequestContext`")]
    pub use crate::operation::typed::RequestContext as Asked;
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

impl std::panic::UnwindSafe for crate::observability::audit::LogAudit {}
impl std::panic::RefUnwindSafe for crate::observability::audit::LogAudit {}
impl std::panic::UnwindSafe for crate::observability::metrics::Metrics {}
impl std::panic::RefUnwindSafe for crate::observability::metrics::Metrics {}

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

pub(crate) mod client_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `RawResponse`")]
    pub use crate::client::RawResponse as Answer;
}

#[doc(hidden)]
#[deprecated(note = "renamed to `TypedResponse`")]
pub use crate::operation::typed::TypedResponse as Answer;

#[doc(hidden)]
#[deprecated(note = "renamed to `HandlerFuture`")]
pub use crate::operation::typed::HandlerFuture as Carrying;

pub(crate) mod table_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `ResponseFuture`")]
    pub use crate::operation::table::ResponseFuture as Answering;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `ParameterLocation`")]
    pub use crate::operation::table::ParameterLocation as Place;
}

pub(crate) mod idempotency_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `SavedResponse`")]
    pub use crate::protocol::idempotency::SavedResponse as SavedAnswer;
}

impl Backend {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `not_applied`")]
    pub fn not_carried_out(&self, error: CallError) -> Problem {
        self.not_applied(error)
    }
}

impl Upload {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `next_chunk`")]
    pub async fn piece(
        &mut self,
        host: &Host,
        limit: u64,
        timeout: Duration,
    ) -> Result<Option<Bytes>, Problem> {
        self.next_chunk(host, limit, timeout).await
    }
}

impl Conditions {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `evaluate`")]
    pub fn judge(&self, current: Option<&EntityTag>) -> Verdict {
        self.evaluate(current)
    }
}

impl Metrics {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `record_response`")]
    pub fn answered(&self, route: &'static str, status: u16, elapsed: Duration) {
        self.record_response(route, status, elapsed)
    }
}

impl<T> Page<T> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `response`")]
    pub fn answer(
        (items, next): (Vec<T>, Option<String>),
    ) -> crate::operation::typed::TypedResponse<Page<T>> {
        Self::response((items, next))
    }
}

impl Operation {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_errors`")]
    pub const fn refusing(
        self,
        rejections: &'static [&'static [crate::protocol::problem::ProblemKind]],
    ) -> Operation {
        self.with_errors(rejections)
    }
}
