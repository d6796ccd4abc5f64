//! Deprecated aliases for released names.

use crate::{
    Config, ContactOutcome, Message, Nanos, RoundTrips, Table, krpc::Contact, krpc::Endpoint,
    krpc::Malformed, limiter::Limiter, limiter::RateLimits,
};

#[doc(hidden)]
#[deprecated(note = "renamed to `MAX_REPLACEMENTS`")]
pub use crate::table::MAX_REPLACEMENTS as MAX_SPARES;

impl RoundTrips {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `soft_timeout`")]
    pub fn patience(&self, deviations: u32) -> Option<Nanos> {
        self.soft_timeout(deviations)
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `ContactOutcome`")]
pub use crate::ContactOutcome as Heard;

#[doc(hidden)]
#[deprecated(note = "renamed to `LookupError`")]
pub use crate::LookupError as Refused;

impl<'a> Malformed<'a> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `response`")]
    pub fn answer(&self) -> Option<Message<'a>> {
        self.response()
    }
}

impl Limiter {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `admit_response`")]
    pub fn admit_answer(&mut self, now: Nanos, bytes: usize, limits: &RateLimits) -> bool {
        self.admit_response(now, bytes, limits)
    }
}

impl<A: Endpoint> Table<A> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `record_response`")]
    pub fn heard(
        &mut self,
        now: Nanos,
        contact: Contact<A>,
        rtt: Option<Nanos>,
        config: &Config,
    ) -> ContactOutcome<A> {
        self.record_response(now, contact, rtt, config)
    }
}
