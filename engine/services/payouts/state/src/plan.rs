//! Decides whether a payout can be made, on which rail, and who must approve it. Read-only, so a whole list can be
//! validated first.

use crate::{
    command::PayoutSpec,
    ids,
    interlock::ControlState,
    rails::{self, MAX_RECORDS, RailRejection, Rails, Slot, Terms, Timetable},
    store,
    types::{Notice, Payee, Recipient, Rule, Scheme, Speed},
};
use holdfast_iso20022::{is_qr_iban, is_qr_reference};
use holdfast_money::Date;
use holdfast_tables::{
    Reader, SqlError,
    rejection::{Applied, conflict, invalid, not_found},
};

/// The maximum length of the text in an ACH entry, in characters.
const ACH_REFERENCE: usize = 80;

/// The route and approval requirements of one attempt.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The payee.
    pub payee: Payee,
    /// The rail id.
    pub rail: String,
    /// The fee, in minor units.
    pub fee: i64,
    /// The departure.
    pub slot: Slot,
    /// The number of approvals required.
    pub needs: u32,
    /// The rules that require approvals.
    pub rules: Vec<String>,
}

/// Chooses the rail and the approvals of attempts.
pub struct Planner<'a> {
    tables: Reader<'a>,
    /// The rails.
    pub rails: Rails,
    /// The rules.
    pub rules: Vec<Rule>,
    /// The next departures of the rails.
    pub timetable: Timetable,
    /// Whether any notice exists, so that an account may be blocked.
    pub has_notices: bool,
    /// See [`ControlState::has_checks`].
    pub has_checks: bool,
    /// See [`ControlState::is_upgraded`].
    is_upgraded: bool,
}

/// Checks that the payee's account accepts the reference.
///
/// # Errors
/// Returns a message that names the field.
pub fn check_reference(payee: &Payee, reference: Option<&str>) -> Result<(), &'static str> {
    if payee.iban.as_deref().is_some_and(is_qr_iban) && !reference.is_some_and(is_qr_reference) {
        return Err("`reference`: a QR-IBAN accepts only the 27-digit reference of its QR-bill");
    }
    Ok(())
}

impl<'a> Planner<'a> {
    /// Reads the rails and the rules.
    pub fn new(tables: Reader<'a>, timetable: Timetable) -> Result<Planner<'a>, SqlError> {
        let control = ControlState::read(tables)?;
        Ok(Planner {
            rails: rails::read(tables)?,
            rules: store::records(tables, "", MAX_RECORDS)?,
            has_notices: !store::records::<Notice>(tables, "", 1)?.is_empty(),
            has_checks: control.has_checks,
            is_upgraded: control.is_upgraded,
            tables,
            timetable,
        })
    }

    /// Returns the row id of the existing payout with this id. Fails if the id belongs to a different payout.
    pub fn known(&self, spec: &PayoutSpec) -> Applied<Option<i64>> {
        let Some(id) = &spec.id else { return Ok(None) };
        let Some(row_id) = store::row_id_of(self.tables, &ids::code(id))? else {
            return Ok(None);
        };
        let known = store::ordered(self.tables, row_id)?.spec;
        let known_id = known.id.as_deref().unwrap_or_default();
        if self.has_checks && !ids::is_repetition(known_id, id) {
            return Err(conflict(format!(
                "id `{id}` differs from that of payout `{known_id}` only in letter case, which banks ignore: use \
                 `{known_id}` to repeat that request, or another id for a new payout"
            )));
        }
        let differences = [
            (
                "amount",
                (known.amount, known.currency) != (spec.amount, spec.currency),
            ),
            (
                "recipient",
                known.recipient != spec.recipient
                    || (spec.recipient.is_none() && known.payee.key() != spec.payee.key()),
            ),
            ("reference", known.reference != spec.reference),
            ("source", known.source != spec.source),
            ("day", known.on != spec.on),
        ];
        match differences.iter().find(|(_, differs)| *differs) {
            Some((member, _)) => Err(conflict(format!(
                "payout `{id}` already exists with a different {member}"
            ))),
            None => Ok(Some(row_id)),
        }
    }

    /// Plans an attempt requested by a client.
    pub fn plan(&self, spec: &PayoutSpec) -> Applied<Plan> {
        let payee = match &spec.recipient {
            Some(id) => {
                let recipient = store::record::<Recipient>(self.tables, id)?;
                recipient
                    .ok_or_else(|| not_found(format!("recipient `{id}` not found")))?
                    .payee()
            }
            None => spec.payee.clone(),
        };
        if self.is_upgraded {
            check_reference(&payee, spec.reference.as_deref()).map_err(invalid)?;
        }
        let notice = self
            .has_notices
            .then(|| store::record::<Notice>(self.tables, &payee.key()))
            .transpose()?;
        if let Some(Notice {
            id,
            blocked: Some(reason),
            ..
        }) = notice.flatten()
        {
            return Err(conflict(format!(
                "an earlier payout to {id} was returned ({reason}). Run `engine payouts forget-notice {id}` to unblock the account"
            )));
        }
        let mut plan = self.route(spec, payee, &[])?;
        for rule in self
            .rules
            .iter()
            .filter(|rule| rule.concerns(spec.amount, spec.currency))
        {
            if rule.reject == Some(true) {
                return Err(conflict(format!(
                    "rule `{}` rejects a payout of {}",
                    rule.id,
                    spec.currency.show(spec.amount)
                )));
            }
            plan.needs = plan.needs.max(rule.approvals.unwrap_or(1).into());
            plan.rules.push(rule.id.clone());
        }
        Ok(plan)
    }

    /// Chooses a rail that is not in `avoided`.
    pub fn route(&self, spec: &PayoutSpec, payee: Payee, avoided: &[&str]) -> Applied<Plan> {
        if let Some(rail) = spec
            .rail
            .as_ref()
            .filter(|rail| !self.rails.contains_key(*rail))
        {
            return Err(not_found(format!(
                "rail `{rail}` not found: `engine payouts rails` lists the rails"
            )));
        }
        // The test rail moves no money, so it must not substitute for a real one.
        let is_real = |terms: &Terms| terms.scheme != Scheme::Test;
        let has_real = self.rails.values().any(is_real);
        let offered = self.rails.values().filter(|terms| match &spec.rail {
            _ if avoided.contains(&terms.rail.id.as_str()) => false,
            Some(rail) => *rail == terms.rail.id,
            None => is_real(terms) || !has_real,
        });
        let usable = offered
            .clone()
            .filter_map(|terms| Some((terms, self.slot(terms, spec, &payee).ok()?)));
        let best = match spec.speed.unwrap_or_default() {
            Speed::Cheapest => {
                usable.min_by_key(|(terms, slot)| (terms.cost, terms.scheme, slot.arrives))
            }
            Speed::Fastest => usable.min_by_key(|(terms, slot)| {
                (
                    slot.arrives,
                    !terms.scheme.is_instant(),
                    slot.departs,
                    terms.cost,
                )
            }),
        };
        let Some((terms, slot)) = best else {
            let reason = offered.filter_map(|terms| {
                Some(format!(
                    "`{}` {}",
                    terms.rail.id,
                    self.slot(terms, spec, &payee).err()?
                ))
            });
            return Err(invalid(match reason.collect::<Vec<_>>().join("; ") {
                reason if reason.is_empty() => {
                    "no rail is configured: see `engine payouts set-account` and `set-rail`"
                        .to_owned()
                }
                reason => format!("no rail can send this payout: {reason}"),
            }));
        };
        Ok(Plan {
            payee,
            rail: terms.rail.id.clone(),
            fee: terms.fee,
            slot,
            needs: 0,
            rules: Vec::new(),
        })
    }

    fn slot(&self, terms: &Terms, spec: &PayoutSpec, payee: &Payee) -> Result<Slot, RailRejection> {
        if let Some(rejection) = terms.rejection_of(payee, spec.amount, spec.currency) {
            return Err(rejection);
        }
        if terms.scheme.is_ach()
            && spec
                .reference
                .as_ref()
                .is_some_and(|text| text.len() > ACH_REFERENCE)
        {
            return Err(RailRejection::ReferenceLength(ACH_REFERENCE));
        }
        let slot = self
            .timetable
            .slot(&terms.rail.id, spec.on.map_or(0, Date::number));
        match (slot.ok_or(RailRejection::NotScheduled)?, spec.arrive_by) {
            (slot, Some(last)) if slot.arrives > last => Err(RailRejection::TooLate(slot.arrives)),
            (slot, _) => Ok(slot),
        }
    }
}
