//! Integration tests of the feature flag service.

mod agreement;
mod limits;
mod sdks;
mod service;
