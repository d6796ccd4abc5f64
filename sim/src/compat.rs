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

#[cfg(feature = "engine")]
pub(crate) mod kv_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `Response`")]
    pub use crate::check::kv::Response as Answer;
}

pub(crate) mod draw_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `SeededRng`")]
    pub use crate::draw::SeededRng as Draws;
}

#[cfg(feature = "engine")]
mod engine_aliases {
    use crate::{
        check::register::{Broken, Registers},
        overlay::{Adversary, Ended, Overlay, Watch},
    };
    use holdfast_kademlia::krpc::{Message, Query};
    use std::net::SocketAddrV4;

    impl Registers {
        #[doc(hidden)]
        #[deprecated(note = "renamed to `record_query`")]
        pub fn asked(
            &mut self,
            at: u64,
            node: u32,
            (from, source): (u32, SocketAddrV4),
            query: &Query<'_>,
        ) {
            self.record_query(at, node, (from, source), query)
        }

        #[doc(hidden)]
        #[deprecated(note = "renamed to `check_response`")]
        pub fn answered(
            &mut self,
            at: u64,
            node: u32,
            datagram: &[u8],
            message: &Message<'_>,
        ) -> Result<bool, Broken> {
            self.check_response(at, node, datagram, message)
        }
    }

    impl<A: Adversary, W: Watch> Overlay<A, W> {
        #[doc(hidden)]
        #[deprecated(note = "renamed to `take_events`")]
        pub fn take_told(&mut self) -> Vec<Ended> {
            self.take_events()
        }
    }
}
