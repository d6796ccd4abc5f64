//! An operator's decisions about a line.

use super::{ApplyContext, changed};
use crate::{
    Account, Imported, Row, State, Target,
    account::{check_assignable, is_reserved},
    entries::book_line,
    line::{self, total},
    participant::{Match, Offer, Review},
};
use holdfast_tables::rejection::{Applied, conflict, invalid, not_found};

impl Row {
    pub(super) fn set_dismissed(&mut self, service: &str) {
        let review = Review {
            reason: format!("it was dismissed in {service}"),
            candidates: Vec::new(),
        };
        self.set_open(State::Unmatched, service, review);
        self.is_dismissed = true;
        self.is_manual = true;
    }

    fn assign_to_account(&mut self, service: &str, name: String) {
        let matched = Match {
            postings: vec![(name, self.line().amount)],
            ..Match::default()
        };
        self.set_match(service, matched);
    }
}

/// Rejects a line that is matched. One that was only dismissed counts as open.
fn check_unmatched(row: &Row) -> Applied {
    let Some(matched) = &row.matched else {
        return Ok(());
    };
    if row.is_dismissed && row.counterpart.is_none() {
        return Ok(());
    }

    let targets = if matched.items.is_empty() {
        &matched.postings
    } else {
        &matched.items
    };
    let names = Vec::from_iter(targets.iter().take(5).map(|(name, _)| name.as_str()));
    let names = if !names.is_empty() {
        format!(" to {}", names.join(", "))
    } else if let Some(id) = &row.counterpart {
        format!(" to line {id}")
    } else {
        String::new()
    };
    Err(conflict(format!(
        "the line is already matched{names}. `engine bank unmatch` undoes that"
    )))
}

/// Rejects a line that cannot be assigned.
pub(super) fn check_open(row: &Row) -> Applied {
    if row.batch.is_some() {
        return Err(conflict(
            "the line is the sum of a batch, whose parts are booked instead: assign those",
        ));
    }
    check_unmatched(row)
}

pub(super) fn discard(row: &mut Row) -> Applied {
    check_unmatched(row)?;
    row.state = State::Discarded;
    row.matched = None;
    row.review = None;
    Ok(())
}

impl ApplyContext<'_, '_> {
    /// Finds a line, changes it, and books the change.
    pub(super) fn review(
        &mut self,
        id: &str,
        decide: impl FnOnce(&mut Self, &mut Account, &mut Row) -> Applied,
    ) -> Applied<Vec<Imported>> {
        let row = line::find(self.tables(), id)?;
        let mut row = row.ok_or_else(|| not_found(format!("bank line `{id}` not found")))?;
        if row.is_frozen {
            return Err(conflict(
                "the line is already matched, and predates the bank book: correct it with a ledger entry",
            ));
        }

        let mut account = row.account(self.tables())?;
        row.is_manual = true;
        decide(self, &mut account, &mut row)?;

        book_line(self.change, &mut account, &mut row)?;
        self.book_opening(&mut account)?;
        account.save(self.change)?;
        self.change.concerns(format!("bank line {}", row.id));
        Ok(vec![changed(&row)])
    }

    pub(super) fn assign(&mut self, account: &Account, row: &mut Row, target: Target) -> Applied {
        check_open(row)?;
        match target {
            Target::LedgerAccount(name) if self.is_legacy && is_reserved(&name) => {
                return Err(invalid("`ledger_account`: it mirrors a bank account"));
            }
            Target::LedgerAccount(name) => {
                check_assignable(&name)?;
                row.assign_to_account("", name);
            }
            Target::Items(service, items) => {
                let participant = self.participant(&service)?;
                let matched = self.delegate(participant, account, |change, context| {
                    participant.assign(change, context, &row.offer(), &items)
                })?;
                row.set_match(&service, matched);
            }
        }
        Ok(())
    }

    pub(super) fn unmatch(&mut self, account: &mut Account, row: &mut Row) -> Applied {
        let Some(matched) = row.matched.clone() else {
            return Err(conflict("the line is not matched"));
        };
        if let Some(id) = row.counterpart.take() {
            if row.line().amount > 0 {
                return Err(conflict(format!(
                    "line {id} has reversed this line: unmatch that one first"
                )));
            }
            self.release_original(account, &id)?;
        }

        if !matched.items.is_empty() {
            let participant = self.participant(&row.service)?;
            let line = &row.part(row.line().amount - total(&row.split));
            let offer = Offer {
                line,
                ..row.offer()
            };
            self.delegate(participant, account, |change, context| {
                participant.unmatch(change, context, &offer, &matched)
            })?;
        }
        reopen(row);
        Ok(())
    }

    /// Separates a line from its reversal.
    fn release_original(&mut self, account: &mut Account, id: &str) -> Applied {
        let original = line::find(self.tables(), id)?;
        let mut original = original.expect("lines are never deleted");
        original.counterpart = None;
        if (original.matched.as_ref()).is_some_and(|matched| matched.postings.is_empty()) {
            reopen(&mut original);
        }
        Ok(book_line(self.change, account, &mut original)?)
    }

    pub(super) fn dismiss(&mut self, account: &Account, row: &mut Row, service: &str) -> Applied {
        check_unmatched(row)?;
        let participant = self.participant(service)?;
        if row.state == State::Unmatched {
            row.set_dismissed(service);
            let booked = participant.booked_by_hand(self.tables(), account.currency, row.line())?;
            if let Some(name) = booked {
                row.assign_to_account(service, name);
            }
        }
        row.is_dismissed = true;
        Ok(())
    }

    pub(super) fn rematch(&mut self, account: &mut Account, row: &mut Row) -> Applied {
        check_unmatched(row)?;
        row.batch = None;
        row.is_manual = false;
        row.is_dismissed = false;
        Ok(self.match_rows(account, vec![row])?)
    }
}

fn reopen(row: &mut Row) {
    let review = Review {
        reason: "its match was undone".to_owned(),
        candidates: Vec::new(),
    };
    let service = std::mem::take(&mut row.service);
    row.set_open(State::Unmatched, &service, review);
    row.is_manual = true;
    row.is_dismissed = false;
    row.revision += 1;
}
