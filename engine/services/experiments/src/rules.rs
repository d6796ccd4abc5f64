//! Builds the rules that an experiment writes into its flags. They apply only to the units that reach the flag's own
//! rules that the experiment replaces.

use crate::{ExperimentsHandle, FlagRule};
use holdfast_api::{Consistency, Problem, ProblemKind as P};
use holdfast_experiment::{Assignment, Design};
use holdfast_flags::{
    eligibility::{Eligibility, Selection, SelectionError},
    overlay::Shipped,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The users whom an experiment's flags leave to it.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentEnrolment")]
pub struct Enrolment {
    /// The rules of each flag, with those that the experiment replaces.
    pub(crate) description: String,
    /// Whether `start` and `ship` need `replaces`.
    pub(crate) needs_rule: bool,
}

/// The numbers of the rules that a request names, by flag.
#[derive(Default)]
pub(crate) struct NamedRules(BTreeMap<String, Vec<usize>>);

/// An experiment's design with the state of its flags, in the order of its factors.
pub(crate) struct FlagStates<'a> {
    design: &'a Design,
    flags: Vec<Eligibility>,
}

/// Returns the operands of an `and`, or none for `true`.
fn operands(condition: &Value) -> impl Iterator<Item = Value> {
    condition["and"].as_array().into_iter().flatten().cloned()
}

impl ExperimentsHandle {
    /// Reads the state of a design's flags. The experiment's record must have been read before.
    pub(crate) async fn flag_states<'a>(
        &self,
        design: &'a Design,
    ) -> Result<FlagStates<'a>, Problem> {
        let tables = self.flags;
        let set = design.set().to_owned();
        let names = Vec::from_iter(design.flags().map(str::to_owned));
        let read = move |reader: holdfast_tables::Reader<'_>| {
            let states = names.iter().map(|flag| {
                Ok(match tables.eligibility(reader, &set, flag)? {
                    Value::Bool(true) => Ok(Eligibility::default()),
                    state => serde_json::from_value(state),
                })
            });
            states.collect::<Result<Result<Vec<_>, _>, holdfast_tables::SqlError>>()
        };

        let flags = self.backend.read_tables(Consistency::Stale, read).await?;
        let flags = flags.map_err(|error| Problem::new(P::Internal, error.to_string()))?;
        Ok(FlagStates { design, flags })
    }

    /// Parses a list such as `2,3` or `banner=2,price=1`, and checks that the cluster supports it.
    pub(crate) async fn named_rules(
        &self,
        design: &Design,
        list: Option<&str>,
    ) -> Result<NamedRules, Problem> {
        let mut named = NamedRules::default();
        let Some(list) = list else {
            return Ok(named);
        };

        let flags = Vec::from_iter(design.flags());
        for item in list.split(',').map(str::trim) {
            let pair = match (item.rsplit_once('='), &flags[..]) {
                (None, [only]) => Some((*only, item)),
                (pair, _) => pair.filter(|(flag, _)| flags.contains(flag)),
            };
            let parsed = pair.and_then(|(flag, number)| Some((flag, number.parse().ok()?)));
            let (flag, number) = parsed.ok_or_else(|| {
                Problem::bad_request(format!(
                    "replaces: `{item}` is not a rule of the plan's flags: write NUMBER, or FLAG=NUMBER if there are several"
                ))
            })?;
            named.0.entry(flag.to_owned()).or_default().push(number);
        }
        Ok(named)
    }
}

impl FlagStates<'_> {
    fn id(&self) -> &str {
        &self.design.plan.id
    }

    /// Selects the rules of each flag: those that are named now, or else at the start, or else the implied ones.
    fn selections(&self, named: &NamedRules) -> Vec<Result<Selection, SelectionError>> {
        let assignment = Assignment {
            design: self.design,
            first_slot: 0,
        };
        let flags = assignment.rules().zip(&self.flags);
        let selections = flags.map(|((flag, variants, ..), state)| {
            let numbers = named.0.get(flag).cloned();
            state.select(
                &numbers.unwrap_or_else(|| state.named(self.id())),
                &variants,
            )
        });
        selections.collect()
    }

    fn select(&self, named: &NamedRules) -> Result<Vec<Selection>, Problem> {
        let selections = self.selections(named).into_iter().zip(&self.flags);
        let checked = selections.map(|(selection, state)| {
            selection.map_err(|error| {
                let rules = state.describe().join("; ");
                let detail = format!("flag `{}` {error}. Its rules are: {rules}", state.flag);
                Problem::new(P::WrongStatus, detail)
            })
        });
        checked.collect()
    }

    /// Describes the users whom the experiment enrols, unless it has no flags.
    pub fn enrolment(&self) -> Option<Enrolment> {
        let selections = self.selections(&NamedRules::default());
        let mut lines = Vec::new();
        for (state, selection) in self.flags.iter().zip(&selections) {
            let flag = &state.flag;
            lines.push(match selection {
                _ if state.own.is_none() => format!(
                    "Set `{}` has no flag `{flag}` in flagd's format and bucketing.",
                    self.design.set()
                ),
                Ok(_) => format!("Only users who reach a marked rule of flag `{flag}` are enrolled. The first match applies:"),
                Err(SelectionError::Unnamed) if state.overlays.contains_key(self.id()) => format!(
                    "No rule of flag `{flag}` was named at the start, or its rules have changed since, so `ship` needs \
                     `--replaces NUMBER`. The first match applies:"
                ),
                Err(error) => format!("Flag `{flag}` {error}. The first match applies:"),
            });

            let numbers = selection
                .as_ref()
                .map_or(&[][..], |selection| &selection.numbers);
            for (rule, number) in state.describe().into_iter().zip(1..) {
                let mark = if numbers.contains(&number) { '*' } else { ' ' };
                lines.push(format!("{mark} {rule}"));
            }
        }

        let audience = self.design.plan.audience.iter();
        lines.extend(
            audience
                .map(|audience| format!("They must also be in the plan's audience: {audience}")),
        );
        self.design.has_flags().then(|| Enrolment {
            description: lines.join("\n"),
            needs_rule: selections.iter().any(Result::is_err),
        })
    }

    /// Returns the name of a flag in which a unit reaches no rule that the experiment replaces.
    pub fn excluding(&self, context: &Value, time: u64) -> Option<&str> {
        let mut flags = self.flags.iter();
        let state = flags.find(|state| !state.admits(self.id(), context, time))?;
        Some(&state.flag)
    }

    /// Checks that a request to start a running experiment again names no other rules than it has.
    pub fn check_unchanged(&self, named: &NamedRules) -> Result<(), Problem> {
        if named.0.is_empty() {
            return Ok(());
        }

        let mut selections = self.select(named)?.into_iter().zip(&self.flags);
        let is_same = selections.all(|(Selection { condition, .. }, state)| {
            condition == true || state.operands(self.id()).contains(&condition)
        });
        is_same.then_some(()).ok_or_else(|| {
            let detail = format!(
                "experiment `{}` is already running, and replaces other rules",
                self.id()
            );
            Problem::new(P::WrongStatus, detail)
        })
    }

    /// Returns the rules that assign variants. A unit must be eligible in all flags of a factorial design.
    pub fn starting_rules(
        &self,
        named: &NamedRules,
        first_slot: u32,
    ) -> Result<Vec<FlagRule>, Problem> {
        let selections = self.select(named)?;
        let conditions = selections
            .iter()
            .map(|selection| selection.condition.clone());
        let conditions = conditions.filter(|condition| *condition != true);
        let restrictions = self
            .design
            .flags()
            .zip(&selections)
            .map(|(flag, selection)| {
                let marker = named.0.contains_key(flag).then(|| selection.marker());
                marker.into_iter().chain(conditions.clone()).collect()
            });
        Ok(self.assigning_rules(first_slot, restrictions))
    }

    /// Returns the rules for the design's traffic. They keep the restrictions of the start, so no unit changes its variant.
    pub fn ramping_rules(&self, first_slot: u32) -> Vec<FlagRule> {
        let restrictions = self
            .flags
            .iter()
            .map(|state| state.operands(self.id()).to_vec());
        self.assigning_rules(first_slot, restrictions)
    }

    fn assigning_rules(
        &self,
        first_slot: u32,
        restrictions: impl Iterator<Item = Vec<Value>>,
    ) -> Vec<FlagRule> {
        let assignment = Assignment {
            design: self.design,
            first_slot,
        };
        let flags = assignment.rules().zip(restrictions);
        let rules = flags.map(|((flag, variants, condition, choice), mut all)| {
            all.extend(operands(&condition));
            FlagRule {
                flag: flag.to_owned(),
                variants: variants.into_iter().map(str::to_owned).collect(),
                condition: json!({"and": all}).to_string(),
                choice: choice.to_string(),
            }
        });
        rules.collect()
    }

    /// Returns the rules that serve one variant to the audience, among the users of the replaced rules.
    pub fn shipping_rules(
        &self,
        named: &NamedRules,
        variant: &str,
    ) -> Result<Vec<FlagRule>, Problem> {
        let selections = self.select(named)?.into_iter();
        self.serving_rules(
            variant,
            selections.map(|selection| vec![selection.condition]),
        )
    }

    /// Returns the rules that serve the control after a guardrail's breach, with the restrictions of the start.
    pub fn reverting_rules(&self, control: &str) -> Result<Vec<FlagRule>, Problem> {
        let restrictions = self.flags.iter().map(|state| {
            let all = state.operands(self.id()).iter();
            all.filter(|operand| !operand.is_string())
                .cloned()
                .collect()
        });
        self.serving_rules(control, restrictions)
    }

    fn serving_rules(
        &self,
        variant: &str,
        restrictions: impl Iterator<Item = Vec<Value>>,
    ) -> Result<Vec<FlagRule>, Problem> {
        let assignment = Assignment {
            design: self.design,
            first_slot: 0,
        };
        let shipped = assignment.shipped(variant).map_err(Problem::bad_request)?;
        let flags = shipped.into_iter().zip(restrictions);
        let rules = flags.map(|((flag, condition, level), mut all)| {
            all.extend(operands(&condition));
            FlagRule {
                flag: flag.to_owned(),
                variants: vec![level.to_owned()],
                condition: Shipped::condition(self.id(), all).to_string(),
                choice: Value::from(level).to_string(),
            }
        });
        Ok(rules.collect())
    }
}
