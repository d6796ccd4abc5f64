//! Validates flag files.

use holdfast_api::Problem;
use holdfast_flags::{Fault, FlagSet, to_json};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// An error or warning in a flag file.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FaultReply {
    /// The line number, starting at 1.
    pub line: u64,
    /// The path of the field.
    pub field: String,
    /// The message.
    pub reason: String,
}

impl From<Fault> for FaultReply {
    fn from(fault: Fault) -> FaultReply {
        FaultReply {
            line: fault.line as u64,
            field: fault.field,
            reason: fault.reason,
        }
    }
}

/// A flag file as JSON, its flags, and its warnings.
pub(super) type Checked = (String, FlagSet, Vec<FaultReply>);

/// Parses a new flag file, which may have warnings but no errors.
pub(super) fn read(definition: &str) -> Result<Checked, Problem> {
    check(definition, |finding| finding)
}

/// Parses a previously accepted file. Audit findings are warnings, so that they never block a kill switch or rollback.
pub(super) fn read_stored(definition: &str) -> Result<Checked, Problem> {
    check(definition, |finding| Fault {
        is_doubt: true,
        ..finding
    })
}

fn check(definition: &str, grade: fn(Fault) -> Fault) -> Result<Checked, Problem> {
    let definition = to_json(definition).map_err(|fault| invalid_file(vec![fault]))?;
    let (flags, mut faults) =
        FlagSet::read(&definition).map_err(|fault| invalid_file(vec![fault]))?;
    faults.extend(flags.audit(&definition).into_iter().map(grade));

    let (warnings, faults): (Vec<Fault>, Vec<Fault>) =
        faults.into_iter().partition(|fault| fault.is_doubt);
    if !faults.is_empty() {
        return Err(invalid_file(faults));
    }
    let warnings = warnings.into_iter().map(FaultReply::from).collect();
    Ok((definition.into_owned(), flags, warnings))
}

/// Returns the problem for a rejected flag file, listing all errors.
fn invalid_file(faults: Vec<Fault>) -> Problem {
    let messages: Vec<String> = faults.iter().take(20).map(Fault::to_string).collect();
    let more = match faults.len() - messages.len() {
        0 => String::new(),
        more => format!("; and {more} more"),
    };
    let faults: Vec<FaultReply> = faults.into_iter().map(FaultReply::from).collect();
    Problem::bad_request(format!("{}{more}", messages.join("; "))).with("faults", json!(faults))
}
