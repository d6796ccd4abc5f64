//! A step that takes one payout a long way, which random steps rarely do.

use super::{Step, Workload};
use holdfast_harness::expect::Checked;

/// The steps that may come after a payout was sent.
const FOLLOW_UPS: [Step; 12] = [
    Step::Process,
    Step::Process,
    Step::Deliver,
    Step::Retry,
    Step::Retry,
    Step::Approve,
    Step::SendNow,
    Step::Resolve,
    Step::Resolve,
    Step::Surprise,
    Step::ChangeFile,
    Step::Statement,
];

impl Workload {
    /// Orders a payout and sends it. The bank often reports a rejection, and only after the retry that it has paid.
    pub(super) async fn follow(&mut self) -> Checked {
        self.create_new().await?;
        let Some(payout) = self.model.payouts.len().checked_sub(1) else {
            return Ok(());
        };
        self.followed = Some(payout);
        self.perform_all(&[Step::Approve, Step::SendNow]).await?;

        let id = self.model.current(payout);
        if self.rng.chance(0.6)
            && let Some([rejection, confirmation]) =
                self.bank.pay_but_reject(&self.model, &mut self.rng, id)
        {
            self.deliver(rejection).await?;
            let steps = [Step::Retry, Step::Approve, Step::SendNow];
            let count = self.rng.range(1, 4) as usize;
            self.perform_all(&steps[..count]).await?;
            self.deliver(confirmation).await?;
            self.perform_all(&[Step::Resolve]).await?;
        } else if self.bank.rejectable_entries(&self.model).contains(&id) && self.rng.chance(0.6) {
            self.reject_ach_entry(id).await?;
        }
        let follow_ups = [(); 5].map(|()| *self.rng.pick(&FOLLOW_UPS));
        self.perform_all(&follow_ups).await?;
        self.followed = None;
        Ok(())
    }

    async fn perform_all(&mut self, steps: &[Step]) -> Checked {
        for step in steps {
            self.sync().await?;
            Box::pin(self.perform(*step)).await?;
        }
        self.sync().await
    }
}
