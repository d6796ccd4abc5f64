//! Evaluated flags in the formats of Unleash's and GrowthBook's browser SDKs, which receive no rules.

use crate::{
    Flag, FlagSet, growthbook,
    logic::{Data, MAX_STEPS, Node, Run},
    set::Rules,
    unleash,
};
use serde_json::{Value, json};
use std::sync::atomic::AtomicU64;

impl FlagSet {
    /// Returns a flag as a toggle of Unleash's frontend API, or `None` if it is not enabled for the context. The
    /// arguments are those of [`evaluate_with_rng`](FlagSet::evaluate_with_rng).
    pub fn unleash_toggle(
        &self,
        flag: &Flag,
        context: &Value,
        time: u64,
        rng: &AtomicU64,
    ) -> Option<Value> {
        let (variant, has_impressions) = match &flag.rules {
            Rules::Unleash(toggle) if flag.is_on => {
                let unleash::State::On(variant) = toggle.state_for(self, context, time, rng) else {
                    return None;
                };
                (
                    variant.map(|variant| (&*variant.name, variant.details.clone())),
                    toggle.has_impressions,
                )
            }
            _ => {
                let evaluation = self.evaluate_with_rng(&flag.key, context, time, rng);
                let value = evaluation.value.filter(|value| **value != false)?;
                let name = evaluation.variant.filter(|_| !value.is_boolean());
                (
                    name.map(|name| (name, unleash::write::payload(value))),
                    false,
                )
            }
        };

        let mut variant_json = json!({
            "name": variant.as_ref().map_or("disabled", |(name, _)| name),
            "enabled": variant.is_some(),
            "feature_enabled": true,
        });
        if let Some((_, payload)) = variant.filter(|(_, payload)| !payload.is_null()) {
            variant_json["payload"] = payload;
        }
        Some(
            json!({"name": flag.key, "enabled": true, "variant": variant_json, "impressionData": has_impressions}),
        )
    }

    /// Returns the arguments of GrowthBook's tracking callback, if an experiment rule of a file in its format gives the
    /// context its value.
    pub fn growthbook_tracking(&self, flag: &Flag, context: &Value) -> Option<Value> {
        match &flag.rules {
            Rules::GrowthBook(feature) => feature.tracking(self, flag, context),
            _ => None,
        }
    }

    /// Returns whether a flag's rules are an `if` whose first condition holds. An experiment's rule has that form.
    pub fn meets_first_condition(&self, flag: &Flag, context: &Value, time: u64) -> bool {
        let Rules::Logic(Node::If(branches, _)) = &flag.rules else {
            return false;
        };
        let mut run = Run {
            set: self,
            flag,
            context,
            time,
            steps: MAX_STEPS,
            notes: None,
        };
        branches.first().is_some_and(|branch| {
            run.evaluate(&branch.condition, Data::Context(context))
                .is_ok_and(|value| value.is_true())
        })
    }
}

impl Flag {
    /// Returns the arguments of GrowthBook's tracking callback for a user whom an experiment has given a variant.
    pub fn growthbook_exposure(
        &self,
        experiment: &str,
        variant: &str,
        user: &Value,
    ) -> Option<Value> {
        let values: Vec<Value> = self.variants().map(|(_, value)| value.clone()).collect();
        let mut track = growthbook::track(
            &self.key,
            (experiment, &values),
            (self.variant_index(variant)?, variant),
            "id",
        );
        track["result"]["hashValue"] = user.clone();
        Some(track)
    }
}
