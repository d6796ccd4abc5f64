//! The bank's decisions: paying, rejecting, returning and correcting transfers, and contradicting itself.

use super::{Bank, Message, State, echo, nacha, statements::Booking, xml};
use crate::payouts::{
    catalog::{EUR, Scheme},
    model::{AttemptId, Correction, Fact, Model, Status, StatusUpdate},
};
use holdfast_sim::draw::SeededRng;

const FINAL_REJECTIONS: [&str; 6] = ["MS03", "AM04", "RR04", "AC01", "AC04", "AC06"];
const REROUTING_REJECTIONS: [&str; 6] = ["CNOR", "AB05", "AM14", "TM01", "TM01", "DT01"];
/// In the rejection of a whole file, AC03 is about the payer's account, so it blocks no payee.
const FILE_REJECTIONS: [&str; 3] = ["FF01", "AC03", "TM01"];
const ISO_RETURNS: [&str; 5] = ["MS02", "MS03", "FOCR", "AC04", "MD07"];
const ACH_RETURNS: [&str; 7] = ["R23", "R23", "R23", "R02", "R03", "R04", "R16"];
const ACH_REJECTION: &str = "REJ06030";
const ACKNOWLEDGEMENTS: [(&str, StatusUpdate); 6] = [
    ("RCVD", StatusUpdate::Received),
    ("ACTC", StatusUpdate::Received),
    ("PDNG", StatusUpdate::Received),
    ("ACCP", StatusUpdate::Accepted),
    ("ACSP", StatusUpdate::Accepted),
    ("ACWC", StatusUpdate::Accepted),
];

/// A notification of change: its code and data, and the routing number, account and account type that they mean.
type ChangeNotice = (
    &'static str,
    &'static str,
    Option<&'static str>,
    Option<&'static str>,
    Option<bool>,
);
const CORRECTIONS: [ChangeNotice; 6] = [
    ("C01", "9000-1", None, Some("9000-1"), None),
    ("C02", "026009593", Some("026009593"), None, None),
    (
        "C03",
        "111000025   90002",
        Some("111000025"),
        Some("90002"),
        None,
    ),
    ("C05", "32", None, None, Some(true)),
    (
        "C06",
        "90003               32",
        None,
        Some("90003"),
        Some(true),
    ),
    (
        "C07",
        "0260095939000490004900049022",
        Some("026009593"),
        Some("90004900049000490"),
        Some(false),
    ),
];

impl Message {
    /// Builds the report of a payment that is no payout of the service.
    pub fn unknown_payment(end_to_end: &str) -> Message {
        let transaction =
            xml::transaction_status(&xml::element("OrgnlEndToEndId", end_to_end), "ACSC", None);
        Message::new(
            xml::pacs_002(&transaction),
            Fact::Unknown(end_to_end.to_owned()),
        )
    }

    pub(super) fn new(text: String, fact: Fact) -> Message {
        Message {
            text,
            facts: vec![fact],
            assignments: Vec::new(),
        }
    }
}

fn code_of(update: StatusUpdate) -> Option<&'static str> {
    match update {
        StatusUpdate::Rejected(code) | StatusUpdate::Returned(code) => code,
        _ => None,
    }
}

fn file_status(rng: &mut SeededRng, file: &str, status: &str, update: StatusUpdate) -> Message {
    let text = if rng.chance(0.6) {
        xml::group_status(file, status, code_of(update), "")
    } else {
        xml::batch_status(file, status, code_of(update))
    };
    Message::new(text, Fact::File(file.to_owned(), update))
}

/// Identifies a transfer in one of the ways that banks do.
fn original(model: &Model, rng: &mut SeededRng, id: AttemptId) -> String {
    let order = model.order(id);
    let file = model[id].file().unwrap_or_default();
    let end_to_end = xml::element("OrgnlEndToEndId", &echo(model, rng, id));
    match rng.range(0, 4) {
        0 if model.in_file(file).len() == 1 => xml::element("OrgnlGrpInf/OrgnlMsgId", file),
        1 => end_to_end + &xml::money("OrgnlIntrBkSttlmAmt", order.amount, order.currency),
        _ => end_to_end,
    }
}

fn transfer_status(
    model: &Model,
    rng: &mut SeededRng,
    id: AttemptId,
    status: &str,
    update: StatusUpdate,
) -> Message {
    let transaction = xml::transaction_status(&original(model, rng, id), status, code_of(update));
    Message::new(xml::pacs_002(&transaction), Fact::Attempt(id, update))
}

impl Bank {
    fn with_state(&self, state: State) -> Vec<AttemptId> {
        let matching = self
            .transfers
            .iter()
            .filter(|(_, transfer)| transfer.state == state);
        matching.map(|(id, _)| *id).collect()
    }

    /// Decides on some of the pending files and recalls.
    pub fn process(&mut self, model: &Model, rng: &mut SeededRng) {
        let pending = self.with_state(State::Pending);
        let mut files: Vec<String> = pending
            .iter()
            .map(|id| self.transfers[id].file.clone())
            .collect();
        files.sort();
        files.dedup();
        rng.shuffle(&mut files);
        for file in files.iter().take(3) {
            let mut transfers = model.in_file(file);
            transfers.retain(|id| pending.contains(id));
            if model.rail(transfers[0]).scheme.is_ach() {
                self.pay_ach(model, rng, &transfers);
            } else {
                self.process_file(model, rng, file, &transfers);
            }
        }

        let recalled = self
            .transfers
            .iter()
            .filter(|(_, transfer)| transfer.has_open_recall);
        for id in Vec::from_iter(recalled.map(|(id, _)| *id)) {
            self.decide_recall(model, rng, id);
        }
    }

    fn process_file(
        &mut self,
        model: &Model,
        rng: &mut SeededRng,
        file: &str,
        pending: &[AttemptId],
    ) {
        if rng.chance(0.4) {
            let (status, update) = *rng.pick(&ACKNOWLEDGEMENTS);
            self.outgoing.push(file_status(rng, file, status, update));
        }
        if rng.chance(0.08) {
            self.outgoing.push(file_status(
                rng,
                file,
                "RJCT",
                StatusUpdate::Rejected(Some("DU01")),
            ));
        }

        let is_whole = pending.len() == model.in_file(file).len();
        if is_whole && pending.iter().all(|id| may_reroute(model, *id)) && rng.chance(0.08) {
            let update = StatusUpdate::Rejected(Some(*rng.pick(&FILE_REJECTIONS)));
            self.outgoing.push(file_status(rng, file, "RJCT", update));
            return pending.iter().for_each(|id| self.close(*id));
        }

        let mut paid = Vec::new();
        for id in pending.iter().copied() {
            // The operator has resolved such an attempt as failed by mistake.
            let must_pay = model[id].reports.has_ended_locally;
            match rng.range(0, 100) {
                0..8 => continue,
                8..36 if !must_pay => {
                    self.reject(model, rng, id);
                    continue;
                }
                36..46 if !must_pay => {
                    let update = StatusUpdate::Rejected(Some(*rng.pick(&["MS03", "MS03", "AM05"])));
                    self.outgoing
                        .push(transfer_status(model, rng, id, "RJCT", update));
                }
                _ => {}
            }
            paid.push(id);
        }
        self.pay(model, &paid);
        self.confirm(model, rng, file, &paid);
    }

    /// Pays a pending transfer. Returns a report that it was rejected, and one that it was settled.
    pub fn pay_but_reject(
        &mut self,
        model: &Model,
        rng: &mut SeededRng,
        id: AttemptId,
    ) -> Option<[Message; 2]> {
        let is_pending = self.with_state(State::Pending).contains(&id);
        if !is_pending || model.rail(id).scheme.is_ach() || model[id].reports.has_ended_locally {
            return None;
        }
        self.pay(model, &[id]);
        let reports = [
            ("RJCT", StatusUpdate::Rejected(Some("MS03"))),
            ("ACSC", StatusUpdate::Settled),
        ];
        Some(reports.map(|(status, update)| transfer_status(model, rng, id, status, update)))
    }

    fn reject(&mut self, model: &Model, rng: &mut SeededRng, id: AttemptId) {
        let codes = if may_reroute(model, id) && rng.chance(0.6) {
            REROUTING_REJECTIONS
        } else {
            FINAL_REJECTIONS
        };
        let code = Some(*rng.pick(&codes));
        let update = StatusUpdate::Rejected(code);
        self.close(id);

        let file = self.transfers[&id].file.clone();
        let mut message = transfer_status(model, rng, id, "RJCT", update);
        if model.in_file(&file).len() > 1 {
            let original = xml::element("OrgnlEndToEndId", &model.end_to_end(id));
            message.text = xml::group_status(
                &file,
                "PART",
                None,
                &xml::transaction_status(&original, "RJCT", code),
            );
            message.facts.push(Fact::File(file, StatusUpdate::Accepted));
        }
        self.outgoing.push(message);
    }

    /// Reports payments before the statement shows them.
    fn confirm(&mut self, model: &Model, rng: &mut SeededRng, file: &str, paid: &[AttemptId]) {
        if paid.len() == model.in_file(file).len() && rng.chance(0.25) {
            return self
                .outgoing
                .push(file_status(rng, file, "ACSC", StatusUpdate::Settled));
        }
        for id in paid.iter().copied() {
            let is_instant = matches!(model.rail(id).scheme, Scheme::SepaInstant | Scheme::Instant);
            let message = match rng.range(0, 10) {
                0..3 if is_instant => {
                    transfer_status(model, rng, id, "ACCC", StatusUpdate::Credited)
                }
                0..5 => transfer_status(model, rng, id, "ACSC", StatusUpdate::Settled),
                5 => transfer_status(model, rng, id, "ACSP", StatusUpdate::Accepted),
                6 => super::statements::notification(model, rng, id),
                _ => continue,
            };
            self.outgoing.push(message);
        }
    }

    fn pay(&mut self, model: &Model, paid: &[AttemptId]) {
        paid.iter().for_each(|id| self.set_state(*id, State::Paid));
        if let Some(first) = paid.first() {
            self.book(model, *first, Booking::Debit(paid.to_vec()));
        }
    }

    fn pay_ach(&mut self, model: &Model, rng: &mut SeededRng, pending: &[AttemptId]) {
        self.pay(model, pending);
        let mut messages = Vec::new();
        for id in pending
            .iter()
            .copied()
            .filter(|_| rng.chance(0.5))
            .collect::<Vec<_>>()
        {
            let (code, data, routing, account, is_savings) = *rng.pick(&CORRECTIONS);
            let text = self.ach_response(model, rng, id, code, data);
            let correction = Correction {
                account,
                routing,
                is_savings,
            };
            messages.push(Message::new(text, Fact::Correction(id, correction)));
        }

        // Some banks deliver a day's files as one.
        if let [first, .., last] = &mut messages[..] {
            first.text = format!("{}\n{}", first.text, last.text);
            first.facts.append(&mut last.facts);
            messages.pop();
        }
        self.outgoing.append(&mut messages);
    }

    /// Returns the ACH entries of the files that nobody has decided on.
    pub fn rejectable_entries(&self, model: &Model) -> Vec<AttemptId> {
        let is_undecided =
            |id: &AttemptId| self.is_untouched(*id) && model[*id].status == Status::Sent;
        let mut entries = self.with_state(State::Pending);
        entries.retain(|id| {
            let in_file = model.in_file(&self.transfers[id].file);
            model.rail(*id).scheme.is_ach() && in_file.iter().all(is_undecided)
        });
        entries
    }

    /// Rejects an ACH entry, or an offset entry of its file. If the file has arrived twice, the bank pays the first copy.
    pub fn reject_ach(&mut self, rng: &mut SeededRng, id: AttemptId, number: u32) -> Message {
        let transfer = &self.transfers[&id];
        let mut records = transfer
            .instruction
            .ach_records
            .clone()
            .expect("it is an ACH entry");
        let content = String::from_utf8_lossy(&self.files[&transfer.file]);
        if let Some(offset) = content.lines().find(|record| nacha::is_debit(record))
            && rng.chance(0.4)
        {
            records[2] = offset.to_owned();
            let code = format!("REJ0{number:04}");
            return Message::new(nacha::rejection(&records, &code), Fact::Unknown(code));
        }

        let fact = if self.resent.contains(&transfer.file) {
            Fact::RejectedCopy(id)
        } else {
            self.close(id);
            Fact::Attempt(id, StatusUpdate::Rejected(Some(ACH_REJECTION)))
        };
        Message::new(nacha::rejection(&records, ACH_REJECTION), fact)
    }

    fn ach_response(
        &self,
        model: &Model,
        rng: &mut SeededRng,
        id: AttemptId,
        code: &str,
        data: &str,
    ) -> String {
        let instruction = &self.transfers[&id].instruction;
        let mut records = instruction.ach_records.clone().expect("it is an ACH entry");
        // Without the id, the account must still be known, which a corrected one may not be.
        if instruction.fields["account"] == model[id].payee.account && rng.chance(0.5) {
            records = nacha::without_id(records);
        }
        nacha::response(&records, code, data)
    }

    fn decide_recall(&mut self, model: &Model, rng: &mut SeededRng, id: AttemptId) {
        let transfer = self.transfers.get_mut(&id).expect("it was received");
        transfer.has_open_recall = false;
        let is_granted = transfer.state == State::Paid
            && !model[id].reports.has_ended_locally
            && rng.chance(0.6);
        let (status, state) = if is_granted {
            ("ACCR", "accepted")
        } else {
            ("RJCR", "refused")
        };
        let text = xml::camt_029(&echo(model, rng, id), status);
        self.outgoing
            .push(Message::new(text, Fact::Recall(id, state)));
        if is_granted {
            self.return_transfer(model, rng, id, "FOCR");
        }
    }

    /// Returns one of the transfers that were paid.
    pub fn return_any(&mut self, model: &Model, rng: &mut SeededRng) {
        let mut paid = self.with_state(State::Paid);
        paid.retain(|id| !model[*id].reports.has_ended_locally);
        if paid.is_empty() {
            return;
        }

        let id = *rng.pick(&paid);
        let codes: &[&str] = if model.rail(id).scheme.is_ach() {
            &ACH_RETURNS
        } else {
            &ISO_RETURNS
        };
        let code = *rng.pick(codes);
        self.return_transfer(model, rng, id, code);
    }

    fn return_transfer(
        &mut self,
        model: &Model,
        rng: &mut SeededRng,
        id: AttemptId,
        code: &'static str,
    ) {
        self.close(id);
        let order = model.order(id);
        let returned = Fact::Attempt(id, StatusUpdate::Returned(Some(code)));
        if model.rail(id).scheme.is_ach() {
            let text = self.ach_response(model, rng, id, code, "");
            self.outgoing.push(Message::new(text, returned));
            return self.book(
                model,
                id,
                Booking::Return {
                    id,
                    code,
                    deducted: 0,
                },
            );
        }

        let max_charges = order.currency.max_charges(order.amount);
        let deducted =
            (*rng.pick(&[0, 0, 0, 1, max_charges, max_charges + 1])).min(order.amount - 1);
        let original = xml::element("OrgnlEndToEndId", &echo(model, rng, id));
        let text = xml::pacs_004(&original, order.amount - deducted, order.currency, code);
        let fact = if deducted > max_charges {
            Fact::PartialReturn(id)
        } else {
            returned
        };
        if rng.chance(0.8) {
            self.outgoing.push(Message::new(text, fact));
        }
        self.book(model, id, Booking::Return { id, code, deducted });
    }

    /// Returns a response that contradicts a payment that the service knows of, or that matches no payout.
    pub fn surprise(&self, model: &Model, rng: &mut SeededRng, number: u32) -> Message {
        let mut settled = self.with_state(State::Paid);
        settled
            .retain(|id| model[*id].status == Status::Settled && !model.rail(*id).scheme.is_ach());
        if settled.is_empty() || rng.chance(0.1) {
            if number.is_multiple_of(2) {
                // A bank that cannot parse a file does not know its id.
                let code = format!("UNREADABLE-{number}-FILE");
                let text = xml::group_status("NOTPROVIDED", "RJCT", Some(&code), "");
                return Message::new(text, Fact::Unknown(code));
            }
            return Message::unknown_payment(&format!("OTHER-{number}-A1"));
        }

        let id = *rng.pick(&settled);
        let update = StatusUpdate::Rejected(Some(*rng.pick(&["TM01", "MS03", "AC04"])));
        match rng.range(0, 6) {
            0 => file_status(rng, &self.transfers[&id].file, "RJCT", update),
            1 => {
                let end_to_end = model.end_to_end(id);
                let other_amount =
                    xml::money("OrgnlIntrBkSttlmAmt", model.order(id).amount + 1, EUR);
                let original = xml::element("OrgnlEndToEndId", &end_to_end) + &other_amount;
                let transaction = xml::transaction_status(&original, "RJCT", Some("MS03"));
                Message::new(xml::pacs_002(&transaction), Fact::Unknown(end_to_end))
            }
            _ => transfer_status(model, rng, id, "RJCT", update),
        }
    }
}

/// Which of two equal payouts is held depends on a race if both are due at once, so those are not rerouted.
fn may_reroute(model: &Model, id: AttemptId) -> bool {
    !model[id].reports.has_ended_locally && model.lookalikes(id.0).is_empty()
}
