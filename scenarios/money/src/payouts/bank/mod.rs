//! The simulated bank. It parses each file with its own code, compares every field with the model, and writes the
//! responses. Each response carries its meaning, which the model applies when the response is delivered.

mod iso;
mod nacha;
mod responses;
mod statements;
pub(super) mod xml;

use super::{
    calendar::date,
    catalog::{COMPANY_ID, Scheme},
    json::expect_fields,
    model::{AttemptId, Fact, Model},
};
use bytes::Bytes;
use holdfast_harness::expect::{Checked, expect_equal};
use holdfast_sim::{check::Violation, draw::SeededRng};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use statements::Books;
use std::collections::{BTreeMap, BTreeSet};

/// A transfer as it was parsed.
struct Instruction {
    fields: Value,
    ach_records: Option<nacha::Records>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Pending,
    Paid,
    /// Rejected, dropped or returned.
    Closed,
}

struct Transfer {
    file: String,
    instruction: Instruction,
    state: State,
    has_open_recall: bool,
}

/// A response of the bank.
#[derive(Clone)]
pub(super) struct Message {
    pub text: String,
    pub facts: Vec<Fact>,
    /// The statement lines without references to payouts: the bank's references, and the requests that assign them. The
    /// request is null if the service must match the line by its amount.
    pub assignments: Vec<(String, Value)>,
}

#[derive(Default)]
pub(super) struct Bank {
    /// The payment files, by id.
    pub files: BTreeMap<String, Bytes>,
    /// The payment files that were reported as lost, and must arrive again.
    pub lost: BTreeSet<String>,
    /// The payment files that have arrived twice.
    resent: BTreeSet<String>,
    /// The responses that have not been delivered.
    pub outgoing: Vec<Message>,
    transfers: BTreeMap<AttemptId, Transfer>,
    /// The creation dates and modifiers of ACH files, by which banks detect duplicates.
    ach_headers: BTreeSet<String>,
    /// The trace numbers of all ACH entries, including offsets.
    ach_traces: BTreeSet<String>,
    books: BTreeMap<&'static str, Books>,
}

impl Bank {
    pub fn receive(&mut self, model: &mut Model, name: &str, bytes: &Bytes) -> Checked {
        let hash = data_encoding::HEXLOWER.encode(&Sha256::digest(bytes)[..8]);
        expect_equal(
            "file-format",
            format!("whether the name {name} contains {hash}"),
            true,
            name.contains(&hash),
        )?;
        if let Some((id, _)) = self.files.iter().find(|(_, known)| *known == bytes) {
            let expected = 1 + usize::from(self.lost.remove(id));
            self.resent.insert(id.clone());
            return expect_equal(
                "handed-once",
                format!("copies of {name} at the bank"),
                expected,
                2,
            );
        }

        let content = String::from_utf8_lossy(bytes);
        let transfers = if content.starts_with('<') {
            let message = iso::Received::parse(&content)?;
            if let Some(end_to_end) = message.all("/OrgnlEndToEndId").first() {
                return self.receive_recall(model, end_to_end, &message);
            }
            self.read_iso(model, &message)?
        } else {
            self.read_ach(model, name, &content)?
        };

        let count = transfers.len();
        for (id, instruction) in transfers {
            let file = model[id].file().unwrap_or_default().to_owned();
            let allowed = model.in_file(&file).len().min(model.rail(id).file_size);
            let subject = format!("transfers in {name}");
            expect_equal("as-ordered", &subject, allowed, count)?;
            self.files.insert(file.clone(), bytes.clone());
            let transfer = Transfer {
                file,
                instruction,
                state: State::Pending,
                has_open_recall: false,
            };
            let is_new = self.transfers.insert(id, transfer).is_none();
            let subject = format!("whether {} is only once in {name}", model.end_to_end(id));
            expect_equal("paid-once", &subject, true, is_new)?;
        }
        Ok(())
    }

    fn read_iso(
        &self,
        model: &Model,
        message: &iso::Received,
    ) -> Checked<Vec<(AttemptId, Instruction)>> {
        let uetrs = message.all("/UETR");
        let mut transfers = Vec::new();
        for (index, end_to_end) in message.all("/EndToEndId").into_iter().enumerate() {
            let uetr = uetrs.get(index);
            let fields = json!({"end_to_end": end_to_end, "uetr": uetr});
            let mut earlier = self
                .transfers
                .values()
                .map(|transfer| &transfer.instruction.fields["uetr"]);
            let is_reused = uetr.is_some_and(|uetr| {
                uetrs[..index].contains(uetr) || earlier.any(|other| other == uetr)
            });
            expect_equal(
                "file-format",
                format!("whether the UETR of {fields} is reused"),
                false,
                is_reused,
            )?;
            let id = self.identify(model, &fields)?;
            transfers.push((
                id,
                Instruction {
                    fields,
                    ach_records: None,
                },
            ));
        }

        let attempts = Vec::from_iter(transfers.iter().map(|(id, _)| *id));
        expect_equal(
            "file-format",
            "whether a file has transfers",
            true,
            !attempts.is_empty(),
        )?;
        message.check_payments(model, &attempts)?;
        Ok(transfers)
    }

    fn read_ach(
        &mut self,
        model: &Model,
        name: &str,
        content: &str,
    ) -> Checked<Vec<(AttemptId, Instruction)>> {
        let instructions = nacha::parse(content)?;
        let header = instructions
            .first()
            .map(|first| first.fields["created"].to_string());
        let is_new = self.ach_headers.insert(header.unwrap_or_default());
        let subject = format!("whether the date and modifier of {name} are new");
        expect_equal("file-format", &subject, true, is_new)?;

        let check = |instruction: Instruction| {
            let id = self.identify(model, &instruction.fields)?;
            let expected = expected_ach_fields(model, id);
            expect_fields(
                "as-ordered",
                &model.end_to_end(id),
                &expected,
                &instruction.fields,
            )?;
            Ok((id, instruction))
        };
        let transfers = instructions
            .into_iter()
            .map(check)
            .collect::<Checked<_>>()?;

        let mut entries = content.lines().filter(|record| record.starts_with('6'));
        let reused = entries.find(|entry| !self.ach_traces.insert(entry[79..].to_owned()));
        expect_equal(
            "file-format",
            "entry with a reused trace number",
            None,
            reused,
        )?;
        Ok(transfers)
    }

    /// Returns the attempts that the service must have sent, but that have not arrived.
    fn missing(&self, model: &Model) -> Vec<AttemptId> {
        let mut sent = model.select(|attempt| {
            attempt
                .delivery
                .as_ref()
                .is_some_and(|delivery| delivery.is_handed_over)
        });
        sent.retain(|id| !self.transfers.contains_key(id));
        sent
    }

    fn identify(&self, model: &Model, fields: &Value) -> Checked<AttemptId> {
        let is_meant = |id: &AttemptId| match fields["trace"].as_str() {
            Some(trace) => model[*id]
                .delivery
                .iter()
                .any(|delivery| delivery.trace.as_deref() == Some(trace)),
            None => fields["end_to_end"] == model.end_to_end(*id),
        };
        let found = self.missing(model).into_iter().find(is_meant);
        found.ok_or_else(|| {
            Violation::new(
                "paid-once",
                format!("expected no further transfer, got {fields}"),
            )
        })
    }

    fn receive_recall(
        &mut self,
        model: &mut Model,
        end_to_end: &str,
        recall: &iso::Received,
    ) -> Checked {
        let position = model
            .recalls
            .iter()
            .position(|(id, _)| end_to_end == model.end_to_end(*id));
        let Some(position) = position else {
            return Err(Violation::new(
                "as-ordered",
                format!("expected no recall, got one of {end_to_end}"),
            ));
        };

        let (id, reason) = model.recalls.remove(position);
        let transfer = self
            .transfers
            .get_mut(&id)
            .expect("a recalled attempt was sent");
        transfer.has_open_recall = true;
        let uetr = transfer.instruction.fields["uetr"].as_str();
        recall.check_recall(model, id, uetr.unwrap_or_default(), reason)
    }

    /// Checks that everything has arrived that the service must have sent.
    pub fn check_complete(&self, model: &Model) -> Checked {
        let mut missing: Vec<String> = self
            .missing(model)
            .into_iter()
            .map(|id| model.end_to_end(id))
            .collect();
        missing.extend(self.lost.iter().cloned());
        if !model.is_outbox_down {
            missing.extend(
                model
                    .recalls
                    .iter()
                    .map(|(id, _)| format!("the recall of {}", model.end_to_end(*id))),
            );
        }
        expect_equal("delivered", "missing at the bank", Vec::new(), missing)
    }

    /// Returns whether the bank has done nothing with an attempt, so that it can still promise not to pay it.
    pub fn is_untouched(&self, id: AttemptId) -> bool {
        self.transfers
            .get(&id)
            .is_none_or(|transfer| transfer.state == State::Pending)
    }

    pub fn close(&mut self, id: AttemptId) {
        self.set_state(id, State::Closed);
    }

    fn set_state(&mut self, id: AttemptId, state: State) {
        if let Some(transfer) = self.transfers.get_mut(&id) {
            transfer.state = state;
        }
    }
}

/// Returns an end-to-end id as the bank writes it, which is sometimes in lower case.
fn echo(model: &Model, rng: &mut SeededRng, id: AttemptId) -> String {
    let end_to_end = model.end_to_end(id);
    if rng.chance(0.2) {
        end_to_end.to_lowercase()
    } else {
        end_to_end
    }
}

/// Returns the fields of the ACH entry that the bank must receive for an attempt.
fn expected_ach_fields(model: &Model, id: AttemptId) -> Value {
    let order = model.order(id);
    let rail = model.rail(id);
    let payer = rail.account.holder;
    let delivery = model[id].delivery.as_ref().expect("it is in a file");
    let payee = delivery.payee;
    json!({
        "payer": [payer.routing, COMPANY_ID, payer.name.to_uppercase(), COMPANY_ID],
        "class": if payee.is_company { "CCD" } else { "PPD" },
        "description": rail.description,
        "offsets": Vec::from_iter(rail.is_balanced.then(|| json!(["27", payer.routing, payer.account, true]))),
        "is_same_day": rail.scheme == Scheme::AchSameDay,
        "date": date(delivery.date),
        "code": if payee.is_savings { "32" } else { "22" },
        "bank": payee.routing,
        "account": payee.account,
        "amount": order.amount,
        "name": payee.name[..payee.name.len().min(22)].to_uppercase(),
        "reference": order.reference.as_deref().unwrap_or_default().to_uppercase(),
    })
}
