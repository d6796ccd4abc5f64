//! The simulated bank. It parses each file with its own code, compares every field with the model, and writes the
//! responses. Each response carries its meaning, which the model applies when the response is delivered.

mod iso;
mod nacha;
mod responses;
mod statements;
mod xml;

use super::{
    calendar::date,
    catalog::{COMPANY_ID, Scheme},
    expect::{Checked, expect_equal, expect_fields, text},
    model::{AttemptId, Fact, Model},
};
use bytes::Bytes;
use holdfast_sim::check::Violation;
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
    /// The statement lines that the service need not match: their references, and the requests that assign them.
    pub assignments: Vec<(String, Value)>,
}

#[derive(Default)]
pub(super) struct Bank {
    /// The payment files, by id.
    pub files: BTreeMap<String, Bytes>,
    /// The payment files that were reported as lost, and must arrive again.
    pub lost: BTreeSet<String>,
    /// The responses that have not been delivered.
    pub outgoing: Vec<Message>,
    transfers: BTreeMap<AttemptId, Transfer>,
    /// The creation dates and modifiers of ACH files, by which banks detect duplicates.
    ach_headers: BTreeSet<String>,
    books: BTreeMap<&'static str, Books>,
}

impl Bank {
    pub fn receive(&mut self, model: &mut Model, name: &str, bytes: &Bytes) -> Checked {
        let hash = data_encoding::HEXLOWER.encode(&Sha256::digest(bytes)[..8]);
        expect_equal(
            "file-format",
            &format!("whether the name {name} contains {hash}"),
            true,
            name.contains(&hash),
        )?;
        if let Some((id, _)) = self.files.iter().find(|(_, known)| *known == bytes) {
            let expected = 1 + usize::from(self.lost.remove(id));
            return expect_equal(
                "handed-once",
                &format!("copies of {name} at the bank"),
                expected,
                2,
            );
        }

        let content = String::from_utf8_lossy(bytes);
        if let Some(recall) = iso::parse_recall(&content)? {
            return self.receive_recall(model, &recall);
        }
        let instructions = if content.starts_with('<') {
            iso::parse_payments(&content)?
        } else {
            let instructions = nacha::parse(&content)?;
            let header = instructions
                .first()
                .map(|first| first.fields["created"].to_string());
            let is_new = self.ach_headers.insert(header.unwrap_or_default());
            expect_equal(
                "file-format",
                &format!("whether the date and modifier of {name} are new"),
                true,
                is_new,
            )?;
            instructions
        };

        let count = instructions.len();
        for instruction in instructions {
            let id = self.identify(model, &instruction.fields)?;
            let expected = expected_fields(model, id);
            expect_fields(
                "as-ordered",
                &model.end_to_end(id),
                &expected,
                &instruction.fields,
            )?;

            let file = model[id].file().unwrap_or_default().to_owned();
            let allowed = model.in_file(&file).len().min(model.rail(id).file_size);
            expect_equal(
                "as-ordered",
                &format!("transfers in {name}"),
                allowed,
                count,
            )?;
            self.files.insert(file.clone(), bytes.clone());
            self.transfers.insert(
                id,
                Transfer {
                    file,
                    instruction,
                    state: State::Pending,
                    has_open_recall: false,
                },
            );
        }
        Ok(())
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

    fn receive_recall(&mut self, model: &mut Model, recall: &Value) -> Checked {
        let subject = format!("the recall of {}", text(&recall["end_to_end"]));
        let position = model
            .recalls
            .iter()
            .position(|(id, _)| recall["end_to_end"] == model.end_to_end(*id));
        let Some(position) = position else {
            return Err(Violation::new(
                "as-ordered",
                format!("expected no recall, got {subject}"),
            ));
        };

        let (id, reason) = model.recalls.remove(position);
        let transfer = self
            .transfers
            .get_mut(&id)
            .expect("a recalled attempt was sent");
        transfer.has_open_recall = true;
        let mut expected = json!({"reason": reason});
        for name in [
            "file", "format", "uetr", "amount", "currency", "date", "account",
        ] {
            expected[name] = transfer.instruction.fields[name].clone();
        }
        expect_fields("as-ordered", &subject, &expected, recall)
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

/// Returns what the bank must receive for an attempt.
fn expected_fields(model: &Model, id: AttemptId) -> Value {
    let order = model.order(id);
    let rail = model.rail(id);
    let payer = rail.account.holder;
    let delivery = model[id].delivery.as_ref().expect("it is in a file");
    let payee = delivery.payee;
    let reference = order.reference.as_deref().unwrap_or_default();

    if rail.scheme.is_ach() {
        return json!({
            "payer": [payer.routing, COMPANY_ID, payer.name.to_uppercase(), COMPANY_ID],
            "class": if payee.is_company { "CCD" } else { "PPD" },
            "description": rail.description,
            "is_same_day": rail.scheme == Scheme::AchSameDay,
            "date": date(delivery.date),
            "code": if payee.is_savings { "32" } else { "22" },
            "bank": payee.routing,
            "account": payee.account,
            "amount": order.amount,
            "name": payee.name[..payee.name.len().min(22)].to_uppercase(),
            "reference": reference.to_uppercase(),
        });
    }

    let service = match rail.scheme {
        Scheme::Sepa => ["SEPA", "", "SLEV"],
        Scheme::SepaInstant => ["SEPA", "INST", "SLEV"],
        Scheme::Instant => ["SDVA", "INST", "SLEV"],
        _ => ["URGP", "", "SHAR"],
    };
    let ampersand = if rail.scheme.is_sepa() { "+" } else { "&" };
    let (unstructured, structured) = if reference.to_uppercase().starts_with("RF") {
        ("", reference.to_uppercase())
    } else {
        (reference, String::new())
    };
    json!({
        "file": delivery.file,
        "format": rail.format,
        "service": service,
        "batch_booking": rail.has_batch_booking && rail.format == "pain.001",
        "date": date(delivery.date),
        "payer": [payer.name, payer.account],
        "has_uetr": !rail.scheme.is_sepa(),
        "amount": order.currency.format(order.amount),
        "currency": order.currency.code,
        "name": payee.name.replace('ü', "ue").replace('ö', "oe").replace('&', ampersand),
        "address": [payee.town, payee.country],
        "account": payee.account,
        "bank": format!("{}{}", payee.bic, payee.routing),
        "reference": unstructured,
        "creditor_reference": structured,
    })
}
