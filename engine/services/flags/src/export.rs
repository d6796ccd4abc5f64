//! The flag files for libraries that evaluate locally.
//!
//! No library buckets users as an experiment does. One that cannot evaluate an experiment's rule gets the rules below it,
//! so that starting an experiment never takes a flag away.

use holdfast_flags::{
    FlagSet, Given, LeftOut, Library, overlay::Shipped, retarget, rules_and_variants,
};
use holdfast_flags_state::holds::Hold;
use serde_json::Value;

/// A flag file for a client library.
#[derive(Debug)]
pub struct Written {
    /// The file.
    pub text: String,
    /// The flags omitted from it.
    pub left_out: Vec<LeftOut>,
}

/// A set's file for a library.
#[derive(Debug)]
pub(crate) struct Export {
    pub written: Written,
    /// The flags that it has without an experiment's rule.
    pub simplified: Vec<LeftOut>,
}

/// Returns the experiment whose rule is at the top of a flag's rules, and the rules below it.
fn overlay_of(definition: &str, holds: &[Hold], flag: &str) -> Option<(String, Value)> {
    let (rules, _) = rules_and_variants(definition, flag)?;
    match holds
        .iter()
        .find(|hold| hold.flag == flag && hold.rules == rules)
    {
        Some(hold) => Some((hold.holder.clone(), hold.before.clone())),
        None => Shipped::of(&rules).map(|shipped| (shipped.experiment.to_owned(), shipped.below)),
    }
}

impl Export {
    pub fn new(
        flags: &FlagSet,
        definition: &str,
        holds: &[Hold],
        version: u64,
        library: Library,
    ) -> Export {
        let mut exported = flags.give(definition, library);
        let mut definition = definition.to_owned();
        let mut simplified = Vec::new();
        let may_have_overlays = !holds.is_empty() || Shipped::may_be_in(&definition);
        loop {
            let before = simplified.len();
            for LeftOut { flag, .. } in exported.left_out.iter().filter(|_| may_have_overlays) {
                if let Some((experiment, below)) = overlay_of(&definition, holds, flag) {
                    definition = retarget(&definition, flag, &below).expect("it has the flag");
                    let reason = format!(
                        "the library gets the flag without the rule of experiment `{experiment}`"
                    );
                    simplified.push(LeftOut {
                        flag: flag.clone(),
                        reason,
                    });
                }
            }
            let changed = (simplified.len() > before).then(|| FlagSet::read(&definition).ok());
            let Some((flags, _)) = changed.flatten() else {
                break;
            };
            exported = flags.give(&definition, library);
        }

        let Given { mut file, left_out } = exported;
        if matches!(library, Library::Unleash | Library::GrowthBook) {
            file["flagSetVersion"] = version.into();
        }
        simplified.retain(|omitted| left_out.iter().all(|other| other.flag != omitted.flag));
        Export {
            written: Written {
                text: file.to_string(),
                left_out,
            },
            simplified,
        }
    }
}
