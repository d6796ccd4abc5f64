//! Compares the accounting dates of payouts with the bank's statements.

use super::Workload;
use crate::payouts::{
    calendar::parse_day,
    json::{items, text},
    model::AttemptId,
};
use holdfast_harness::{
    cluster,
    expect::{Checked, expect_equal},
};
use serde_json::Value;
use std::collections::BTreeMap;

impl Workload {
    /// Checks that each payment and return is booked on the day of its statement line, whatever was reported first.
    pub(super) async fn audit_dates(&mut self) -> Checked {
        // A restore may leave the ledger with transfers whose descriptions are lost.
        if cluster::is_restored(&self.world) {
            return Ok(());
        }

        // A correction changes no balance, so `sync` does not wait for it.
        let began = self.world.now();
        loop {
            let transfers = self.standalone_transfers().await?;
            let mut attempts = self.model.select(|_| true).into_iter();
            match attempts.try_for_each(|id| self.compare_dates(id, &transfers)) {
                Ok(()) => return Ok(()),
                Err(difference) => self.poll_again(began, difference).await?,
            }
        }
    }

    /// Reads the journal, without the transactions of the bank book.
    async fn standalone_transfers(&mut self) -> Checked<Vec<Value>> {
        let mut transfers = Vec::new();
        let mut target = "/v1/ledger/journal".to_owned();
        loop {
            let page = self.api.get(&target).await?;
            let entries = items(&page["transactions"]).iter();
            let standalone = entries.filter(|entry| text(&entry["id"]).parse::<u128>().is_ok());
            transfers.extend(standalone.cloned());
            match page["next"].as_str() {
                Some(cursor) => target = format!("/v1/ledger/journal?cursor={cursor}"),
                None => return Ok(transfers),
            }
        }
    }

    fn compare_dates(&self, id: AttemptId, transfers: &[Value]) -> Checked {
        let Some(expected) = self.model.stated_movements(id) else {
            return Ok(());
        };
        let payout = &self.model.payouts[id.0].id;
        let name = match id.1 {
            0 => format!("payout {payout} to "),
            earlier => format!("payout {payout} (attempt {}) to ", earlier + 1),
        };
        let name = name.to_lowercase();
        let transit = format!("assets:in-transit:{}", self.model.rail(id).account.id);

        let mut actual = BTreeMap::<i64, i64>::new();
        for transfer in transfers {
            let description = text(&transfer["description"]).to_lowercase();
            if !description.contains(&name) {
                continue;
            }
            if description.starts_with("date correction") {
                self.world.mark("date-corrected");
            }
            let day = parse_day(text(&transfer["date"])).unwrap_or_default();
            let postings = items(&transfer["postings"]).iter();
            for posting in postings.filter(|posting| posting["account"] == transit) {
                let number = |side: &str| text(&posting[side]).parse::<i64>().unwrap_or_default();
                *actual.entry(day).or_default() += number("debit") - number("credit");
            }
        }
        actual.retain(|_, amount| *amount != 0);

        self.world.mark("date-checked");
        let subject = format!("the amounts of {} by day", self.model.end_to_end(id));
        expect_equal("books-agree", subject, expected, actual)
    }
}
