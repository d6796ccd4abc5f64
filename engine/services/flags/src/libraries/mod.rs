//! The routes of third-party protocols.
//!
//! A library that evaluates locally receives only the flags that it evaluates the same way as the server, and needs the
//! scope `flags:read`. Browser SDKs receive evaluated flags, for which `flags:evaluate` is enough.

mod growthbook;
mod unleash;

use crate::{
    connect,
    ofrep::{self, operation},
    scopes::READS,
};
use holdfast_api::table::{Access, Operation, Path, Run};
use http::Method;

/// Declares a path with its operations, each as a constructor, a method, an id and a handler.
macro_rules! path {
    ($template:literal, $($declare:ident $method:ident $id:literal $handler:path),+) => {
        Path {
            template: $template,
            label: "flags-libraries",
            parameters: &[],
            operations: &[$($declare($id, Method::$method, |call| Box::pin($handler(call)))),+],
        }
    };
}

/// Declares an operation for a library that receives rules.
const fn with_rules(id: &'static str, method: Method, run: Run) -> Operation {
    let mut operation = operation(id, method, run);
    operation.access = Access::Scope(READS);
    operation
}

/// The paths of all third-party protocols.
pub const PATHS: &[Path] = &[
    ofrep::EVALUATE_FLAG,
    ofrep::ALL,
    ofrep::EVENTS,
    path!("/api/client/features", with_rules GET "unleashFeatures" unleash::features),
    path!("/api/client/features/{+feature}", with_rules GET "unleashFeature" unleash::feature),
    path!("/api/client/delta", with_rules GET "unleashDelta" unleash::delta),
    path!("/api/client/register", with_rules POST "unleashRegister" unleash::register),
    path!("/api/client/metrics", with_rules POST "unleashMetrics" unleash::metrics),
    path!("/api/frontend", operation GET "unleashFrontend" unleash::frontend, operation POST "unleashFrontendPost" unleash::frontend),
    path!("/api/frontend/client/register", operation POST "unleashFrontendRegister" unleash::register),
    path!("/api/frontend/client/metrics", operation POST "unleashFrontendMetrics" unleash::metrics),
    path!("/api/features/{set}", with_rules GET "growthbookFeatures" growthbook::features),
    path!("/api/eval/{set}", operation POST "growthbookEvaluate" growthbook::evaluate),
    path!("/sub/{set}", operation GET "growthbookEvents" growthbook::events),
    path!("/flagd.evaluation.v1.Service/{method}", operation POST "flagdConnect" connect::call),
];
