//! Builds the rules that an experiment writes into its flags. Units that a flag's own rules name are left to those.

use crate::{ExperimentsHandle, FlagRule};
use holdfast_api::{Consistency, Problem};
use holdfast_experiment::{Assignment, Design};
use holdfast_flags::overlay::Shipped;
use serde_json::{Value, json};

/// Returns the operands of an `and`, or none for `true`.
fn operands(condition: &Value) -> impl Iterator<Item = Value> {
    condition["and"].as_array().into_iter().flatten().cloned()
}

impl ExperimentsHandle {
    /// Returns, for each flag of a design, the condition under which its own rules leave a unit to the experiment.
    pub(crate) async fn eligibility(&self, design: &Design) -> Result<Vec<Value>, Problem> {
        let (flags, set, names) = (
            self.flags,
            design.set().to_owned(),
            Vec::from_iter(design.flags().map(str::to_owned)),
        );
        let read = move |tables: holdfast_tables::Reader<'_>| {
            names
                .iter()
                .map(|flag| flags.eligibility(tables, &set, flag))
                .collect()
        };
        self.backend.read_tables(Consistency::Stale, read).await
    }

    /// Returns the rules that assign variants. A unit must be eligible for all flags of a factorial design.
    pub(crate) async fn starting_rules(
        &self,
        design: &Design,
        first_slot: u32,
    ) -> Result<Vec<FlagRule>, Problem> {
        let mut eligibility = self.eligibility(design).await?;
        eligibility.retain(|condition| *condition != true);
        let assignment = Assignment { design, first_slot };
        let rules = assignment.rules().map(|(flag, variants, condition, choice)| FlagRule {
            flag: flag.to_owned(),
            variants: variants.into_iter().map(str::to_owned).collect(),
            condition: json!({"and": eligibility.iter().cloned().chain(operands(&condition)).collect::<Value>()}).to_string(),
            choice: choice.to_string(),
        });
        Ok(rules.collect())
    }

    /// Returns the rules that serve one variant to the whole audience.
    pub(crate) async fn shipping_rules(
        &self,
        design: &Design,
        variant: &str,
    ) -> Result<Vec<FlagRule>, Problem> {
        let assignment = Assignment {
            design,
            first_slot: 0,
        };
        let shipped = assignment.shipped(variant).map_err(Problem::bad_request)?;
        let rules = shipped
            .into_iter()
            .zip(self.eligibility(design).await?)
            .map(|((flag, condition, level), eligibility)| FlagRule {
                flag: flag.to_owned(),
                variants: vec![level.to_owned()],
                condition: Shipped::condition(
                    &design.plan.id,
                    [eligibility].into_iter().chain(operands(&condition)),
                )
                .to_string(),
                choice: Value::from(level).to_string(),
            });
        Ok(rules.collect())
    }
}
