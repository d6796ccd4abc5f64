//! Assigns variants to units. Assignment is always a feature flag rule, run by the flag evaluator.

use crate::{
    Design,
    design::{BUCKETS, buckets},
};
use holdfast_flags::{
    FlagSet,
    bucket::{Algorithm, Salted},
};
use holdfast_planted::planted;
use serde_json::{Value, json};

/// The number of slots in a layer.
pub const SLOTS: u32 = 10_000;

/// A design with its position in its layer.
#[derive(Clone, Copy, Debug)]
pub struct Assignment<'a> {
    /// The design.
    pub design: &'a Design,
    /// The first slot allocated to the experiment.
    pub first_slot: u32,
}

impl Design {
    /// Returns the number of slots that the experiment needs in its layer.
    pub fn slots(&self) -> u32 {
        (self.plan.traffic.0 * f64::from(SLOTS)).round() as u32
    }

    /// Returns the context attribute that identifies a unit.
    pub fn unit(&self) -> &str {
        self.plan.unit.as_deref().unwrap_or("targetingKey")
    }

    /// Returns the attribute used for randomization.
    pub fn drawn_by(&self) -> &str {
        self.plan.cluster.as_deref().unwrap_or(self.unit())
    }

    fn layer_salt(&self) -> String {
        match &self.plan.layer {
            Some(layer) => format!("layer/{layer}/"),
            None => format!("traffic/{}/", self.plan.id),
        }
    }

    fn salt(&self, factor: usize) -> String {
        if planted!("salt-shared") {
            return self.layer_salt();
        }

        let salt = self.plan.salt.as_ref().unwrap_or(&self.plan.id);
        match self.factors[factor].name.as_str() {
            "" => format!("{salt}/"),
            name => format!("{salt}/{name}/"),
        }
    }

    /// Returns a function that computes the arm that the rules assign to a unit or to its cluster.
    pub(crate) fn arm_assigner(&self) -> impl Fn(&str) -> usize + use<> {
        let factor = |at| {
            (
                Salted::new(Algorithm::Murmur3, &self.salt(at)),
                buckets(&self.factors[at]),
            )
        };
        let factors: Vec<_> = (0..self.factors.len()).map(factor).collect();
        move |key| {
            factors.iter().fold(0, |arm, (salted, widths)| {
                let bucket = salted.bucket(key, BUCKETS);
                let mut end = 0;
                let level = widths.iter().position(|width| {
                    end += width;
                    bucket < end
                });
                arm * widths.len() + level.expect("the widths cover all buckets")
            })
        }
    }
}

impl Assignment<'_> {
    fn draw(&self, salt: &str, parts: impl IntoIterator<Item = (impl Into<String>, u32)>) -> Value {
        let mut operands = vec![json!({"cat": [salt, {"var": self.design.drawn_by()}]})];
        let parts = parts.into_iter().filter(|(_, width)| *width > 0);
        operands.extend(parts.map(|(name, width)| json!([name.into(), width])));
        json!({"fractional": operands})
    }

    /// Returns the eligibility conditions, each with the skip reason for a unit that fails it.
    fn conditions(&self) -> Vec<(Skip, Value)> {
        let design = self.design;
        let plan = &self.design.plan;
        // The number 0 is also a valid ID.
        let is_named = |attribute| json!({"!=": [{"cat": ["#", {"var": [attribute, ""]}]}, "#"]});
        let is_in = |draw| json!({"==": [draw, "in"]});
        let mut all = vec![(Skip::Unnamed, is_named(design.unit()))];
        all.extend(
            plan.cluster
                .iter()
                .map(|cluster| (Skip::Unnamed, is_named(cluster))),
        );
        all.extend(
            plan.audience
                .clone()
                .map(|audience| (Skip::Audience, audience)),
        );
        if let Some(holdout) = &plan.holdout {
            let holdout_buckets = (holdout.share.0 * f64::from(BUCKETS)).round() as u32;
            let draw = self.draw(
                &format!("holdout/{}/", holdout.name),
                [("out", holdout_buckets), ("in", BUCKETS - holdout_buckets)],
            );
            all.push((Skip::Holdout, is_in(draw)));
        }
        if design.slots() < SLOTS {
            let rest = SLOTS - self.first_slot - design.slots();
            let parts = [
                ("before", self.first_slot),
                ("in", design.slots()),
                ("after", rest),
            ];
            all.push((Skip::Traffic, is_in(self.draw(&design.layer_salt(), parts))));
        }
        all
    }

    fn levels(&self, factor: usize) -> Value {
        let names = self.design.factors[factor]
            .variants
            .iter()
            .map(|level| &level.name);
        self.draw(
            &self.design.salt(factor),
            names.zip(buckets(&self.design.factors[factor])),
        )
    }

    /// Returns each flag with its variant names, the eligibility condition, and the rule that selects a variant for
    /// eligible units.
    pub fn rules(&self) -> impl Iterator<Item = (&str, Vec<&str>, Value, Value)> {
        self.design
            .factors
            .iter()
            .enumerate()
            .filter_map(|(at, factor)| {
                let conditions: Vec<Value> = self
                    .conditions()
                    .into_iter()
                    .map(|(_, rule)| rule)
                    .collect();
                let names = factor
                    .variants
                    .iter()
                    .map(|level| level.name.as_str())
                    .collect();
                Some((
                    factor.flag.as_deref()?,
                    names,
                    json!({"and": conditions}),
                    self.levels(at),
                ))
            })
    }

    /// Returns each flag with a condition and the variant served to matching units once `variant` is shipped. The
    /// holdout stays excluded.
    ///
    /// # Errors
    /// Fails if the variant does not exist.
    pub fn shipped(&self, variant: &str) -> Result<Vec<(&str, Value, &str)>, String> {
        let index = self
            .design
            .arm(variant)
            .map_err(|error| error.to_string())?;
        let arm = &self.design.arms[index];
        let lasting = self
            .conditions()
            .into_iter()
            .filter(|(skip, _)| matches!(skip, Skip::Audience | Skip::Holdout));
        let lasting: Vec<Value> = lasting.map(|(_, rule)| rule).collect();
        let condition = if lasting.is_empty() {
            json!(true)
        } else {
            json!({"and": lasting})
        };
        let levels = self.design.factors.iter().zip(&arm.levels);
        let shipped = levels.filter_map(|(factor, level)| {
            Some((
                factor.flag.as_deref()?,
                condition.clone(),
                factor.variants[*level].name.as_str(),
            ))
        });
        Ok(shipped.collect())
    }

    /// Compiles the rules.
    ///
    /// # Errors
    /// Fails if the audience is not a valid condition.
    pub fn assigner(&self) -> Result<Assigner, String> {
        let mut flags = serde_json::Map::new();
        let mut skips = Vec::new();
        let mut add = |variants: Value, rule: Value| {
            let flag = json!({"state": "ENABLED", "variants": variants, "defaultVariant": null, "targeting": rule});
            flags.insert(flags.len().to_string(), flag);
            (flags.len() - 1).to_string()
        };
        for (skip, condition) in self.conditions() {
            let text = condition.to_string();
            if ["\"variant_of\"", "$flagd."]
                .iter()
                .any(|word| text.contains(word))
                || !condition.is_object()
            {
                return Err(r#"audience: write a condition on the context alone, such as {"==": [{"var": "country"}, "NL"]}"#.to_owned());
            }
            skips.push((
                add(
                    json!({"yes": true}),
                    json!({"if": [condition, "yes", null]}),
                ),
                skip,
            ));
        }
        let factors = self.design.factors.iter().enumerate().map(|(at, factor)| {
            let variants = factor
                .variants
                .iter()
                .map(|level| (level.name.clone(), json!(true)));
            add(Value::Object(variants.collect()), self.levels(at))
        });
        let factors = factors.collect();
        let reject = |error: holdfast_flags::Fault| format!("audience: {}", error.reason);
        let (set, faults) = FlagSet::read(&json!({"flags": flags}).to_string()).map_err(reject)?;
        let error = faults.into_iter().find(|error| !error.is_doubt);
        error.map_or(
            Ok(Assigner {
                set,
                skips,
                factors,
            }),
            |error| Err(reject(error)),
        )
    }
}

/// The reason why a unit is excluded from the experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Skip {
    /// The context lacks an attribute.
    #[error("the context does not identify the unit or its cluster")]
    Unnamed,
    /// The unit does not match the plan's audience.
    #[error("the unit is not in the audience")]
    Audience,
    /// The unit is in the holdout.
    #[error("the unit is in the holdout")]
    Holdout,
    /// The unit's slot is not allocated to the experiment.
    #[error("the unit is outside the experiment's traffic allocation")]
    Traffic,
}

/// The compiled rules of an experiment.
#[derive(Debug)]
pub struct Assigner {
    set: FlagSet,
    /// The flags that evaluate the conditions and the factors.
    skips: Vec<(String, Skip)>,
    factors: Vec<String>,
}

impl Assigner {
    /// Returns the variant for a flag evaluation context.
    ///
    /// # Errors
    /// Returns the reason why the unit is excluded.
    pub fn assign(&self, context: &Value) -> Result<String, Skip> {
        let variant = |flag: &String| self.set.evaluate(flag, context, 0).variant;
        if let Some((_, skip)) = self.skips.iter().find(|(flag, _)| variant(flag).is_none()) {
            return Err(*skip);
        }
        let levels: Option<Vec<&str>> = self.factors.iter().map(variant).collect();
        Ok(levels.ok_or(Skip::Unnamed)?.join("+"))
    }
}
