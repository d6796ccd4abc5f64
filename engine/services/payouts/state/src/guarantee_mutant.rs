//! Planted bugs that each break one guarantee of the manual.

use crate::{
    Payouts,
    command::{Applied, Command, CommandError, Done, Order, PayoutSpec},
    ids,
    interlock::{ControlState, DAY},
    store,
    types::{FileState, FileVerdict},
};
use holdfast_bank_state::{
    participant::{Context, KnownAccount, Match, Offer, OldBooking, Participant, Verdict},
    statement::Line,
};
use holdfast_tables::{Change, Reader, Schema, Service, SqlError};

/// A planted bug for testing the simulator. Has an effect only with debug assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GuaranteeMutant {
    /// P14: a payout's id makes a request idempotent only for a day.
    IdExpires,
    /// P15: `resume` after a restore sends the waiting payouts without another approval.
    ResumeSkipsApproval,
    /// P16: an event whose delivery has failed counts as delivered.
    WebhookFailureIgnored,
    /// P17: the events of one payout are posted concurrently.
    WebhookEventsRace,
    /// P18: the charges in a statement line are booked as part of its payouts.
    ChargesNotSplit,
    /// P19: a withdrawn file can be reported as lost, and is then sent.
    WithdrawnFileReopened,
    /// P20: a file that is sent again is not recorded as such, so the rejection of its copy fails its ACH payouts.
    ResendForgotten,
    /// P21: an attempt that the final check has stopped is put into the file anyway.
    StoppedPayoutBatched,
    /// P22: a return that arrives before the settlement ends the attempt without settling it.
    ReturnSkipsSettlement,
    /// P23: the rejection of a settled attempt voids its reservation.
    PostedReservationVoided,
    /// P24: the difference between a statement line and its attempt is tolerated, but not counted as charges.
    ChargesIgnored,
    /// P25: a rename into the outbox that has failed is repeated with another name.
    RetriedUnderNewName,
}

impl GuaranteeMutant {
    /// All planted bugs.
    pub const ALL: &[GuaranteeMutant] = &[
        GuaranteeMutant::IdExpires,
        GuaranteeMutant::ResumeSkipsApproval,
        GuaranteeMutant::WebhookFailureIgnored,
        GuaranteeMutant::WebhookEventsRace,
        GuaranteeMutant::ChargesNotSplit,
        GuaranteeMutant::WithdrawnFileReopened,
        GuaranteeMutant::ResendForgotten,
        GuaranteeMutant::StoppedPayoutBatched,
        GuaranteeMutant::ReturnSkipsSettlement,
        GuaranteeMutant::PostedReservationVoided,
        GuaranteeMutant::ChargesIgnored,
        GuaranteeMutant::RetriedUnderNewName,
    ];
}

/// The service with a [`GuaranteeMutant`].
pub struct WithBug(pub Payouts, pub GuaranteeMutant);

fn has_expired(tables: Reader<'_>, spec: &PayoutSpec, now: i64) -> Result<bool, SqlError> {
    let code = ids::code(spec.id.as_deref().unwrap_or_default());
    let Some(row_id) = store::row_id_of(tables, &code)? else {
        return Ok(false);
    };
    let attempts = store::attempts_of(tables, row_id)?;
    Ok(attempts.iter().all(|attempt| now - attempt.since > DAY))
}

impl Service for WithBug {
    type Command = Command;
    type Outcome = Done;
    type Refusal = CommandError;

    const SCHEMA: Schema = Payouts::SCHEMA;
    const SINCE: u32 = Payouts::SINCE;

    fn apply(&self, change: &mut Change<'_>, mut command: Command) -> Applied<Done> {
        match (self.1, &mut command.order) {
            (GuaranteeMutant::IdExpires, Order::Create { wishes: specs, .. }) => {
                for spec in specs {
                    if has_expired(**change, spec, command.now)? {
                        spec.id = None;
                    }
                }
            }
            (GuaranteeMutant::ResumeSkipsApproval, Order::Resume) => {
                let mut control = ControlState::read(**change)?;
                control.is_restored = false;
                control.write(change)?;
            }
            (GuaranteeMutant::WithdrawnFileReopened, Order::ResolveFile { file, verdict }) => {
                let mut file = store::find_file(**change, file)?;
                if matches!(verdict, FileVerdict::Lost) && file.state == FileState::Withdrawn {
                    file.state = FileState::Written;
                    file.update(change)?;
                }
            }
            (GuaranteeMutant::ResendForgotten, Order::HandedOver { file, .. }) => {
                let mut file = store::file(**change, *file)?;
                file.round = 0;
                file.update(change)?;
            }
            _ => {}
        }
        self.0.apply_with(change, command, Some(self.1))
    }

    fn restored(&self, change: &mut Change<'_>) -> Result<(), SqlError> {
        self.0.restored(change)
    }
}

impl Participant for WithBug {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn accounts(&self, tables: Reader<'_>) -> Result<Vec<KnownAccount>, SqlError> {
        self.0.accounts(tables)
    }

    fn command_data(&self, tables: Reader<'_>, now: u64) -> Result<String, SqlError> {
        self.0.command_data(tables, now)
    }

    fn hand_over(
        &self,
        change: &mut Change<'_>,
        line: &Line,
    ) -> Result<Option<OldBooking>, SqlError> {
        self.0.hand_over(change, line)
    }

    fn match_lines(
        &self,
        change: &mut Change<'_>,
        bank: &Context<'_>,
        lines: &[Offer<'_>],
    ) -> Result<Vec<Verdict>, SqlError> {
        let mut verdicts = self.0.match_lines_with(change, bank, lines, Some(self.1))?;
        for verdict in &mut verdicts {
            if self.1 == GuaranteeMutant::ChargesNotSplit
                && let Verdict::Matched(matched) = verdict
                && let [(_, payouts), (_, charges)] = &mut matched.postings[..]
            {
                *payouts += std::mem::take(charges);
            }
        }
        Ok(verdicts)
    }

    fn assign(
        &self,
        change: &mut Change<'_>,
        bank: &Context<'_>,
        offer: &Offer<'_>,
        items: &[String],
    ) -> Applied<Match> {
        self.0.assign(change, bank, offer, items)
    }

    fn unmatch(
        &self,
        change: &mut Change<'_>,
        bank: &Context<'_>,
        offer: &Offer<'_>,
        matched: &Match,
    ) -> Applied {
        self.0.unmatch(change, bank, offer, matched)
    }
}
