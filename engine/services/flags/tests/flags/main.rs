//! Integration tests of the feature flag service.

mod agreement;
mod limits;
mod outage;
mod sdks;
mod service;
