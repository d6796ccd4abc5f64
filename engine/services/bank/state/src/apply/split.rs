//! Divides a line between a participant's items and ledger accounts.

use super::{ApplyContext, review::check_open};
use crate::{
    Account, Row,
    account::check_assignable,
    command::Split,
    line::total,
    participant::{Match, Offer},
};
use holdfast_money::MAX_AMOUNT;
use holdfast_tables::rejection::{Applied, invalid};

impl ApplyContext<'_, '_> {
    pub(super) fn split(&mut self, account: &Account, row: &mut Row, split: Split) -> Applied {
        check_open(row)?;
        let show = |amount| account.currency.show(amount);
        let amount = row.line().amount;
        let mut remainder = amount - total(&split.item_amounts) - total(&split.ledger_amounts);

        let shares = split.item_amounts.into_iter();
        let mut shares = Vec::from_iter(shares.map(|(item, share)| (vec![item], share)));
        if !split.items.is_empty() {
            let share = if split.ledger_account.is_some() {
                let participant = self.participant(&split.service)?;
                participant.outstanding(self.tables(), account.currency, &split.items)?
            } else {
                remainder
            };
            // Most likely a sign is wrong, and a payment would become a refund.
            if share.signum() != amount.signum() {
                return Err(invalid(format!(
                    "the {} would receive {} of a line of {}: give their amounts explicitly",
                    split.service,
                    show(share),
                    show(amount)
                )));
            }
            remainder -= share;
            shares.push((split.items, share));
        }

        let mut postings = split.ledger_amounts;
        match split.ledger_account {
            Some(name) => postings.push((name, remainder)),
            None if remainder == 0 => {}
            None => {
                return Err(invalid(format!(
                    "the parts add up to {}, but the line is {}. Money that goes out is negative",
                    show(amount - remainder),
                    show(amount)
                )));
            }
        }
        for (name, _) in &postings {
            check_assignable(name)?;
        }
        postings.retain(|(_, amount)| *amount != 0);
        let amounts = shares.iter().map(|(_, share)| share);
        if (amounts.chain([&remainder])).any(|amount| amount.abs() > MAX_AMOUNT) {
            return Err(invalid("a part would exceed 15 digits"));
        }

        if shares.is_empty() {
            let matched = Match {
                postings,
                ..Match::default()
            };
            row.set_match("", matched);
        } else {
            let matched = self.assign_shares(account, row, &split.service, shares)?;
            row.set_split(&split.service, matched, postings);
        }
        Ok(())
    }

    /// Assigns each share to its items as if it were a line of its own, and joins the matches.
    fn assign_shares(
        &mut self,
        account: &Account,
        row: &Row,
        service: &str,
        shares: Vec<(Vec<String>, i64)>,
    ) -> Applied<Match> {
        let participant = self.participant(service)?;
        let mut joined = Match::default();
        let mut descriptions = Vec::new();
        for (items, share) in shares {
            let line = &row.part(share);
            let offer = Offer {
                line,
                ..row.offer()
            };
            let matched = self.delegate(participant, account, |change, context| {
                participant.assign(change, context, &offer, &items)
            })?;

            // An item records only one payment for a line.
            let mut names = matched.items.iter().map(|(name, _)| name);
            if let Some(name) = names.find(|name| joined.items.iter().any(|(own, _)| own == *name))
            {
                return Err(invalid(format!("{name} is given twice")));
            }
            joined.items.extend(matched.items);
            joined.postings.extend(matched.postings);
            descriptions.push(matched.description);
        }
        joined.description = descriptions.join("; ");
        Ok(joined)
    }
}
