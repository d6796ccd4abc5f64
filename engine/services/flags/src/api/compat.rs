//! Released operations whose requests have no `force`. They call the same routes as those that replaced them.

use super::{
    DraftReply, InForceReply,
    apply::{ApplyFile, ApplyFileRequest, Restore, RestoreRequest},
    drafts::{ProposeFile, ProposeFileRequest},
    sets::default_set,
};
use holdfast_api::operations;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A request to apply a flag file.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ApplyRequest {
    /// The flag file, in flagd (JSON or YAML), Unleash or GrowthBook format.
    #[schemars(extend("format" = "file"))]
    pub definition: String,
    /// The flag set, such as an environment name.
    #[serde(default = "default_set")]
    pub set: String,
    /// A description of the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The version that the file is based on. The request is rejected if it is no longer the current version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_version: Option<u64>,
}

/// A request to roll back a flag set.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RollbackRequest {
    /// The version to restore.
    pub version: u64,
    /// The flag set.
    #[serde(default = "default_set")]
    pub set: String,
}

/// A request to create a draft.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProposeRequest {
    /// The flag file, as for `apply`.
    #[schemars(extend("format" = "file"))]
    pub definition: String,
    /// The flag set, such as an environment name.
    #[serde(default = "default_set")]
    pub set: String,
    /// A description of the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

operations! {
    /// Applies a flag file.
    Apply: ApplyRequest => InForceReply, at ApplyFile::PATH,
        by |context, ApplyRequest { definition, set, note, from_version }| {
            ApplyFile::carry_out(context, ApplyFileRequest { definition, set, note, from_version, force: false })
        },
        ApplyFile::OPERATION, show: ApplyFile::show;

    /// Restores an earlier version as a new version.
    Rollback: RollbackRequest => InForceReply, at Restore::PATH,
        by |context, RollbackRequest { version, set }| Restore::carry_out(context, RestoreRequest { version, set, force: false }),
        Restore::OPERATION, show: Restore::show;

    /// Proposes a flag file, which takes effect only after approval.
    Propose: ProposeRequest => DraftReply, at ProposeFile::PATH,
        by |context, ProposeRequest { definition, set, note }| {
            ProposeFile::carry_out(context, ProposeFileRequest { definition, set, note, force: false })
        },
        ProposeFile::OPERATION, show: ProposeFile::show;
}
