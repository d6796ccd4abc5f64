//! The client API: applies, compares and shows flag files, and evaluates flags.

mod apply;
mod browse;
mod clients;
mod compare;
mod definition;
mod drafts;
mod edit;
mod effects;
mod evaluate;
mod read;
mod sets;
mod usage;

pub use crate::scopes::{EVALUATES, READS, WRITES};
pub use apply::{InForceReply, SwitchOff, SwitchOn, SwitchRequest};
pub use clients::{Clients, ClientsReply, LeftOutReply};
pub use compare::{Compare, CompareRequest, ComparedReply, DifferenceReply, MoveReply};
pub use definition::FaultReply;
pub use drafts::{
    Approve, DraftReply, DraftRequest, DraftsReply, ListDrafts, Protect, ProtectRequest, Review,
    ReviewReply, Unprotect, Withdraw,
};
pub use evaluate::{ContextParameter, Evaluate, EvaluateRequest, EvaluatedReply, Explain};
pub use read::{
    FlagReply, FlagsReply, History, HistoryReply, HistoryRequest, List, Show, ShowReply,
    ShowRequest, VersionReply,
};

use crate::{
    Drafts, Flags, LiveFlags, grpc::with_flagd, libraries::PATHS, usage_tables::UsageTables,
};
use apply::{ApplyFile, Restore};
use browse::{ListSets, ShowTargeting};
use drafts::ProposeFile;
use edit::{Create, SetPercentage};
use holdfast_api::{launch::Manifest, table::Routes, typed_paths};
use holdfast_flags_state::holds::Holds;
use usage::{ListStale, ShowUsage};

holdfast_api::export_service!(DEFINITION);

/// The service's routes, tables and tasks.
pub const MANIFEST: Manifest = Manifest {
    aliases: &["flag", "flagd"],
    request_tasks: &["flagd-stream"],
    grpc_descriptors: include_bytes!("../../proto/flagd.binpb"),
    ..Manifest::new(&SERVICE)
};

const DEFINITION: Routes = Routes {
    name: "flags",
    about: "Feature flags in flagd format, with targeting rules and variants. Official OpenFeature clients use `/ofrep/v1`.",
    paths: typed_paths!("flags":
        List;
        ListSets;
        ShowTargeting;
        Show, ApplyFile;
        Compare;
        History, Restore;
        Evaluate;
        Explain;
        Clients;
        ListDrafts, ProposeFile;
        Review, Approve, Withdraw;
        Protect, Unprotect;
        SwitchOn;
        SwitchOff;
        Create;
        SetPercentage;
        ShowUsage;
        ListStale;
    ),
    foreign: PATHS,
    tables: Some(|services| {
        services
            .with(Flags)
            .with(Drafts)
            .with(Holds)
            .with(UsageTables)
            .coupled(&["flags", "flag-drafts", "flag-holds"])
    }),
    begin: Some(|node| {
        let flags = LiveFlags::new(node.backend.clone());
        *node.grpc = with_flagd(std::mem::take(node.grpc), &flags, node.backend);
        node.parts.insert(flags);
    }),
    page: Some(include_str!("../console.js")),
};
