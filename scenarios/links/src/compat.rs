//! Deprecated aliases for released names.

use crate::web::{Body, Reaction, Reply, Request, Web};

pub(crate) mod web_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `Reaction`")]
    pub use crate::web::Reaction as Answer;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `LinkLocation`")]
    pub use crate::web::LinkLocation as Place;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `LINK_LOCATIONS`")]
    pub use crate::web::LINK_LOCATIONS as PLACES;
}

impl Reply {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_body`")]
    pub fn carrying(self, body: Body) -> Self {
        self.with_body(body)
    }
}

impl Web {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `respond`")]
    pub fn answer(&self, origin: usize, request: &Request<'_>) -> Reaction {
        self.respond(origin, request)
    }
}
