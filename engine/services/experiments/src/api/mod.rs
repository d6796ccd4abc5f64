//! The client API.

mod plans;
mod results;
mod rollout;
mod uploads;

pub use plans::{
    Apply, ApplyRequest, Delete, Get, List, Named, PlanText, Ship, ShipRequest, Start, Stop,
    StopRequest,
};
pub use results::{Assign, AssignRequest, Assigned, GetReport};
pub use uploads::{EVENTS_PATH, EXPOSURES_PATH, Taken};

use crate::ExperimentsHandle;
use holdfast_api::{
    Parts, ProblemKind as P, Scope,
    backend::{COMMAND, READ},
    table::{Path, Routes, joined},
    typed_paths,
};
use plans::{ApplyDraft, ShipOnRules, StartOnRules};
use rollout::{GetRollout, Ramp};

holdfast_api::export_service!(DEFINITION);

/// The node registers the service's tables itself, because it connects them to the flags.
const DEFINITION: Routes = Routes {
    name: "experiments",
    about: "A/B tests and factorial experiments: plans, exposures, events and reports.",
    paths: &joined::<{ uploads::PATHS.len() + TYPED.len() }>(uploads::PATHS, TYPED),
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

const TYPED: &[Path] = typed_paths!("experiments":
    List, ApplyDraft;
    GetRollout, Delete; StartOnRules; Ramp;
    Stop;
    ShipOnRules;
    Assign;
    GetReport;
);

const READS: Scope = Scope::new("experiments:read");
const WRITES: Scope = Scope::new("experiments:write");
/// A separate scope, so that programs that send events need no permission to stop an experiment.
const SENDS: Scope = Scope::new("events:write");
const READ_PROBLEMS: &[&[P]] = &[
    &[
        P::NotFound,
        P::InvalidCursor,
        P::WrongStatus,
        P::QuotaReached,
    ],
    READ,
];
const WRITE_PROBLEMS: &[&[P]] = &[
    &[P::NotFound, P::WrongStatus, P::QuotaReached],
    READ,
    COMMAND,
];

fn experiments_handle(parts: &Parts) -> &ExperimentsHandle {
    parts.get().expect("the node brings it")
}
