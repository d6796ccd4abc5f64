//! Finds what a change would do besides the obvious: undo a shipped variant, or take a flag away from a library.

use super::{
    definition::{Checked, FaultReply, read_stored},
    sets::newest,
};
use crate::{LiveSet, export::Export, live::live};
use holdfast_api::{Problem, ProblemKind as P, RequestContext};
use holdfast_flags::{
    Flag, FlagSet, Library,
    eligibility::is_adopted,
    line_of,
    overlay::{Shipped, layers},
    retarget, rules_and_variants,
};
use serde_json::{Value, json};

/// The number of generated users that must get a shipped variant from a file that adopts it.
const SAMPLE: usize = 1_000;

/// How a change treats these effects.
#[derive(Clone, Copy)]
pub(super) struct Policy {
    /// Whether a flag that the file has as it was before a variant was shipped keeps that variant.
    pub keeps_shipped: bool,
    /// Whether effects are warnings. Otherwise they reject the change.
    pub force: bool,
}

/// An effect of a change on a flag.
struct Effect {
    flag: String,
    reason: String,
    /// Whether users lose something that they have.
    is_loss: bool,
}

/// Returns the file to apply with its warnings, and the version that it depends on, if it does.
///
/// # Errors
/// Rejects a change with a loss, unless it is forced.
pub(super) async fn review(
    context: &RequestContext<'_>,
    set: &str,
    mut file: Checked,
    policy: Policy,
) -> Result<(Checked, Option<u64>), Problem> {
    let current = match newest(context, set).await {
        Err(problem) if problem.kind == P::NotFound => return Ok((file, None)),
        current => current?,
    };
    let mut effects = Vec::new();
    let has_shipped = Shipped::may_be_in(&current.definition);
    if has_shipped {
        file = shipped_effects(&current, file, policy, &mut effects)?;
    }
    for library in live(context.parts).usage().libraries(set).await? {
        effects.extend(library_effects(&current, &file, library));
    }

    let losses = effects
        .iter()
        .filter(|effect| effect.is_loss && !policy.force);
    let losses: Vec<String> = losses
        .take(20)
        .map(|effect| format!("flag `{}` {}", effect.flag, effect.reason))
        .collect();
    if !losses.is_empty() {
        let detail = format!(
            "nothing was changed: {}. To confirm, repeat with `--force`",
            losses.join("; ")
        );
        return Err(Problem::new(P::WrongStatus, detail));
    }
    // Finding a line parses the file.
    file.2
        .extend(effects.into_iter().enumerate().map(|(index, effect)| {
            FaultReply {
                line: (index < 20)
                    .then(|| line_of(&file.0, &effect.flag))
                    .flatten()
                    .unwrap_or(1) as u64,
                field: format!("flags.{}", effect.flag),
                reason: effect.reason,
            }
        }));
    Ok((
        file,
        (has_shipped || !current.holds.is_empty()).then_some(current.version),
    ))
}

/// Returns a file as `apply` would store it, with the variants that experiments have shipped.
pub(super) fn with_shipped(current: &LiveSet, file: Checked) -> Result<Checked, Problem> {
    if !Shipped::may_be_in(&current.definition) {
        return Ok(file);
    }
    shipped_effects(
        current,
        file,
        Policy {
            keeps_shipped: true,
            force: true,
        },
        &mut Vec::new(),
    )
}

fn shipped_effects(
    current: &LiveSet,
    file: Checked,
    policy: Policy,
    effects: &mut Vec<Effect>,
) -> Result<Checked, Problem> {
    let mut definition = file.0.clone();
    for flag in current
        .flags
        .flags()
        .filter(|flag| flag.has_shipped_variant())
    {
        let key = flag.key();
        let hold = current.holds.iter().find(|hold| hold.flag == key);
        let before_hold = hold.map(|hold| hold.before.clone());
        let rules = before_hold
            .or_else(|| Some(rules_and_variants(&current.definition, key)?.0))
            .unwrap_or_default();
        let Some(Shipped {
            experiment,
            variant,
            ..
        }) = Shipped::of(&rules)
        else {
            continue;
        };
        let written = rules_and_variants(&file.0, key).map(|(rules, _)| rules);
        let is_unchanged =
            |new: &Value| *new == rules || hold.is_some_and(|hold| hold.rules == *new);
        let default = file.1.get(key).and_then(Flag::default_variant);
        let replaces_overlay = |new: &Value| {
            hold.is_none()
                && is_adopted(&rules, new, default).unwrap_or_else(|| adopts(&file.1, key, variant))
        };
        let is_served = match &written {
            Some(new) => is_unchanged(new) || replaces_overlay(new),
            None => hold.is_none() && adopts(&file.1, key, variant),
        };
        if is_served {
            continue;
        }

        let is_unedited = file
            .1
            .get(key)
            .is_some_and(|new| has_same_variants(flag, new))
            && layers(&rules).any(|layer| Some(layer) == written);
        let is_loss = !(is_unedited && (policy.keeps_shipped || hold.is_some()));
        let reason = if is_loss {
            format!("loses the variant `{variant}`, which experiment `{experiment}` shipped")
        } else {
            definition = retarget(&definition, key, &rules).expect("it has the flag");
            format!(
                "keeps the variant `{variant}`, which experiment `{experiment}` shipped: serve it in the file, in place of the rule that the experiment replaced"
            )
        };
        effects.push(Effect {
            flag: key.to_owned(),
            reason,
            is_loss,
        });
    }
    if definition == file.0 {
        return Ok(file);
    }
    let (definition, flags, _) = read_stored(&definition)?;
    Ok((definition, flags, file.2))
}

fn has_same_variants(old: &Flag, new: &Flag) -> bool {
    old.default_variant() == new.default_variant()
        && old
            .variants()
            .all(|(name, _)| new.variants().any(|(candidate, _)| candidate == name))
}

/// Returns whether a file gives a variant to all users whom its rules do not name.
fn adopts(flags: &FlagSet, key: &str, variant: &str) -> bool {
    (0..SAMPLE).all(|user| {
        flags
            .evaluate(key, &json!({"targetingKey": format!("user-{user}")}), 0)
            .variant
            == Some(variant)
    })
}

/// Returns the flags that a library would not receive, unless that is already so.
fn library_effects(
    current: &LiveSet,
    (definition, flags, _): &Checked,
    library: Library,
) -> Vec<Effect> {
    let known: std::collections::BTreeSet<&str> = current
        .written(library)
        .left_out
        .iter()
        .map(|omitted| omitted.flag.as_str())
        .collect();
    let withheld = Export::new(flags, definition, &current.holds, 0, library)
        .written
        .left_out;
    let effects = withheld
        .into_iter()
        .filter(|omitted| !known.contains(omitted.flag.as_str()))
        .map(|omitted| Effect {
            is_loss: current.flags.get(&omitted.flag).is_some_and(Flag::is_on),
            reason: format!(
                "is withheld from {library} clients, which use their own default: {}",
                omitted.reason
            ),
            flag: omitted.flag,
        });
    effects.collect()
}
