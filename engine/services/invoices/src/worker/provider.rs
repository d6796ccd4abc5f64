//! The interface of payment providers.
//!
//! A charge has two steps, and the log takes in the provider's id between them. So a repeated first step leaves an unused charge at
//! worst, and a repeated second step asks about the same charge. Nothing depends on how long a provider remembers idempotency keys.

use crate::{
    Mutant,
    command::Report,
    types::{Charge, Summary},
};
use holdfast_host::BoxFuture;

/// The reason why a step has not succeeded.
pub(super) enum Setback {
    /// The provider has said no, and no money has moved.
    Declined(String),
    /// Money may have moved, or may still move.
    Unknown(String),
}

/// A payment provider.
pub(super) trait Provider: Send + Sync {
    /// Makes a charge that moves no money yet, and returns its id. `key` is the same in every attempt.
    fn prepare<'a>(
        &'a self,
        key: &'a str,
        invoice: &'a Summary,
        charge: &'a Charge,
    ) -> BoxFuture<'a, Result<String, Setback>>;

    /// Moves the money of a prepared charge, unless that has happened.
    fn confirm<'a>(&'a self, intent: &'a str) -> BoxFuture<'a, Result<(), Setback>>;
}

/// Takes the next step of a charge.
pub(super) async fn charge(
    provider: &dyn Provider,
    key: &str,
    invoice: &Summary,
    charge: &Charge,
    mutant: Option<Mutant>,
) -> Report {
    let step = async {
        let intent = match &charge.intent {
            Some(intent) => intent.clone(),
            None if Mutant::ChargedInOneStep.is_in(mutant) => {
                provider.prepare(key, invoice, charge).await?
            }
            None => {
                return provider
                    .prepare(key, invoice, charge)
                    .await
                    .map(Report::Prepared);
            }
        };
        provider
            .confirm(&intent)
            .await
            .map(|()| Report::Charged(intent))
    };
    step.await.unwrap_or_else(|setback| match setback {
        Setback::Unknown(why) if !Mutant::SilenceIsDeclined.is_in(mutant) => Report::Later(why),
        Setback::Unknown(why) | Setback::Declined(why) => Report::Failed(why),
    })
}
