//! The bank's profile of pain.001, pacs.008 and camt.056: every element that a message must have, in schema order.

use crate::payouts::{
    calendar::date,
    catalog::{BELGIAN_REFERENCE, Party, Scheme},
    model::{AttemptId, Model},
};
use holdfast_harness::expect::{Checked, expect_equal};
use holdfast_node_harness::xml::{self, Leaf};
use holdfast_sim::check::Violation;
use regex_lite::Regex;
use std::sync::LazyLock;

const PROPERTY: &str = "as-ordered";
/// The values that the service chooses, with their syntax.
static TIME: LazyLock<Regex> = LazyLock::new(|| pattern(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\+00:00"));
static UETR: LazyLock<Regex> = LazyLock::new(|| {
    pattern("[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}")
});

fn pattern(pattern: &str) -> Regex {
    Regex::new(&format!("^{pattern}$")).expect("a valid pattern")
}

/// A message that the bank has received.
pub(super) struct Received(Vec<Leaf>);

impl Received {
    pub fn parse(text: &str) -> Checked<Received> {
        let leaves = xml::leaves(text).map_err(|problem| Violation::new("file-format", problem))?;
        Ok(Received(leaves))
    }

    /// Returns the texts of the elements whose path ends with `suffix`.
    pub fn all(&self, suffix: &str) -> Vec<&str> {
        let found = self.0.iter().filter(|(path, _)| path.ends_with(suffix));
        found.map(|(_, text)| text.as_str()).collect()
    }

    /// Returns the `index`-th of these texts if it has this syntax, and otherwise the syntax.
    fn chosen<'a>(&'a self, suffix: &str, index: usize, syntax: &'a Regex) -> &'a str {
        let text = self.all(suffix).get(index).copied();
        text.filter(|text| syntax.is_match(text))
            .unwrap_or(syntax.as_str())
    }

    /// Checks a payment file that has these attempts, in this order.
    pub fn check_payments(&self, model: &Model, attempts: &[AttemptId]) -> Checked {
        let rail = model.rail(attempts[0]);
        let mut expected = Expected::new(model, self, rail.scheme.is_sepa());
        expected.is_version_3 = rail.is_version_3;
        match rail.format {
            "pain.001" => expected.pain_001(attempts),
            _ => expected.pacs_008(attempts),
        }
        expected.compare(model[attempts[0]].file().unwrap_or_default())
    }

    /// Checks the recall of an attempt that was sent with this UETR.
    pub fn check_recall(&self, model: &Model, id: AttemptId, uetr: &str, reason: &str) -> Checked {
        let mut expected = Expected::new(model, self, true);
        expected.camt_056(id, uetr, reason);
        expected.compare(&format!("the recall of {}", model.end_to_end(id)))
    }
}

/// Builds the leaves that a message must have.
struct Expected<'a> {
    model: &'a Model,
    received: &'a Received,
    has_sepa_characters: bool,
    is_version_3: bool,
    prefix: String,
    leaves: Vec<Leaf>,
}

impl<'a> Expected<'a> {
    fn new(model: &'a Model, received: &'a Received, has_sepa_characters: bool) -> Self {
        Expected {
            model,
            received,
            has_sepa_characters,
            is_version_3: false,
            prefix: String::new(),
            leaves: Vec::new(),
        }
    }

    fn compare(&self, subject: &str) -> Checked {
        let actual = &self.received.0;
        (0..self.leaves.len().max(actual.len())).try_for_each(|index| {
            let subject = format!("element {index} of {subject}");
            expect_equal(
                PROPERTY,
                &subject,
                self.leaves.get(index),
                actual.get(index),
            )
        })
    }

    /// Expects an element, unless its text is empty.
    fn leaf(&mut self, path: &str, text: impl ToString) {
        let text = text.to_string();
        if !text.is_empty() {
            self.leaves.push((format!("{}{path}", self.prefix), text));
        }
    }

    fn group(&mut self, path: &str, fill: impl FnOnce(&mut Self)) {
        let length = self.prefix.len();
        self.prefix += &format!("{path}/");
        fill(self);
        self.prefix.truncate(length);
    }

    fn document(&mut self, name: &str, root: &str, fill: impl FnOnce(&mut Self)) {
        self.leaf("Document", format!("urn:iso:std:iso:20022:tech:xsd:{name}"));
        self.group(root, fill);
    }

    fn text(&mut self, path: &str, text: &str) {
        let ampersand = if self.has_sepa_characters { "+" } else { "&" };
        let latin = text.replace('ü', "ue").replace('ö', "oe");
        self.leaf(path, latin.replace('&', ampersand));
    }

    fn created(&mut self, path: &str) {
        self.leaf(path, self.received.chosen("/CreDtTm", 0, &TIME));
    }

    fn total(&self, attempts: &[AttemptId]) -> String {
        let amounts = attempts.iter().map(|id| self.model.order(*id).amount);
        self.model.order(attempts[0]).currency.format(amounts.sum())
    }

    fn amount(&mut self, path: &str, attempts: &[AttemptId]) {
        self.leaf(
            &format!("{path}@Ccy"),
            self.model.order(attempts[0]).currency.code,
        );
        self.leaf(path, self.total(attempts));
    }

    /// Returns the file, the payee and the settlement date of an attempt.
    fn delivery(&self, id: AttemptId) -> (&'a str, Party, String) {
        let attempt = &self.model[id];
        let delivery = attempt.delivery.as_ref().expect("it is in a file");
        let file = attempt.file().unwrap_or_default();
        (file, delivery.payee, date(delivery.date))
    }

    fn party(&mut self, path: &str, party: &Party) {
        let [street, postcode, region] = party.street;
        self.group(path, |expected| {
            expected.text("Nm", party.name);
            expected.text("PstlAdr/StrtNm", street);
            expected.text("PstlAdr/PstCd", postcode);
            expected.text("PstlAdr/TwnNm", party.town);
            expected.text("PstlAdr/CtrySubDvsn", region);
            expected.leaf("PstlAdr/Ctry", party.country);
        });
    }

    fn account(&mut self, path: &str, party: &Party) {
        let kind = party.iban_country().map_or("Othr/Id", |_| "IBAN");
        self.leaf(&format!("{path}/Id/{kind}"), party.account);
    }

    fn bank(&mut self, path: &str, party: &Party) {
        self.group(&format!("{path}/FinInstnId"), |expected| {
            expected.leaf(
                if expected.is_version_3 {
                    "BIC"
                } else {
                    "BICFI"
                },
                party.bic,
            );
            if !party.routing.is_empty() {
                expected.leaf("ClrSysMmbId/ClrSysId/Cd", "USABA");
                expected.leaf("ClrSysMmbId/MmbId", party.routing);
            }
        });
    }

    fn required_bank(&mut self, path: &str, party: &Party) {
        self.bank(path, party);
        if party.bic.is_empty() && party.routing.is_empty() {
            self.leaf(&format!("{path}/FinInstnId/Othr/Id"), "NOTPROVIDED");
        }
    }

    fn payment_type(&mut self, scheme: Scheme) {
        let level = match scheme {
            Scheme::Sepa | Scheme::SepaInstant => "SEPA",
            Scheme::Instant => "SDVA",
            _ => "URGP",
        };
        self.leaf("PmtTpInf/SvcLvl/Cd", level);
        if scheme.is_instant() {
            self.leaf("PmtTpInf/LclInstrm/Cd", "INST");
        }
    }

    fn charge_bearer(&mut self, scheme: Scheme) {
        self.leaf(
            "ChrgBr",
            if scheme == Scheme::Wire {
                "SHAR"
            } else {
                "SLEV"
            },
        );
    }

    fn uetr(&mut self, scheme: Scheme, index: usize) {
        if !scheme.is_sepa() && !self.is_version_3 {
            self.leaf("PmtId/UETR", self.received.chosen("/UETR", index, &UETR));
        }
    }

    fn payer(&mut self, payer: &Party) {
        self.party("Dbtr", payer);
        self.account("DbtrAcct", payer);
        self.required_bank("DbtrAgt", payer);
    }

    fn payee(&mut self, id: AttemptId) {
        let (_, payee, _) = self.delivery(id);
        self.party("Cdtr", &payee);
        self.account("CdtrAcct", &payee);

        let reference = self
            .model
            .order(id)
            .reference
            .as_deref()
            .unwrap_or_default();
        let (issuer, structured) = if reference.to_uppercase().starts_with("RF") {
            ("ISO", reference.to_uppercase())
        } else if reference == BELGIAN_REFERENCE[0] && payee.iban_country() == Some("BE") {
            ("BBA", BELGIAN_REFERENCE[1].to_owned())
        } else {
            return self.text("RmtInf/Ustrd", reference);
        };
        self.group("RmtInf/Strd/CdtrRefInf", |expected| {
            expected.leaf("Tp/CdOrPrtry/Cd", "SCOR");
            expected.leaf("Tp/Issr", issuer);
            expected.leaf("Ref", structured);
        });
    }

    fn header(&mut self, attempts: &[AttemptId]) {
        self.leaf("GrpHdr/MsgId", self.delivery(attempts[0]).0);
        self.created("GrpHdr/CreDtTm");
        self.leaf("GrpHdr/NbOfTxs", attempts.len());
    }

    fn pain_001(&mut self, attempts: &[AttemptId]) {
        let rail = self.model.rail(attempts[0]);
        let (file, _, date) = self.delivery(attempts[0]);
        let total = self.total(attempts);
        let (name, date_path) = if self.is_version_3 {
            ("pain.001.001.03", "ReqdExctnDt")
        } else {
            ("pain.001.001.09", "ReqdExctnDt/Dt")
        };
        self.document(name, "CstmrCdtTrfInitn", |expected| {
            expected.header(attempts);
            expected.leaf("GrpHdr/CtrlSum", &total);
            expected.text("GrpHdr/InitgPty/Nm", rail.account.holder.name);
            expected.group("PmtInf", |expected| {
                expected.leaf("PmtInfId", file);
                expected.leaf("PmtMtd", "TRF");
                expected.leaf("BtchBookg", rail.has_batch_booking);
                expected.leaf("NbOfTxs", attempts.len());
                expected.leaf("CtrlSum", &total);
                expected.payment_type(rail.scheme);
                expected.leaf(date_path, date);
                expected.payer(&rail.account.holder);
                expected.charge_bearer(rail.scheme);
                for (index, id) in attempts.iter().enumerate() {
                    expected.group("CdtTrfTxInf", |expected| {
                        expected.leaf("PmtId/EndToEndId", expected.model.end_to_end(*id));
                        expected.uetr(rail.scheme, index);
                        expected.amount("Amt/InstdAmt", &[*id]);
                        expected.bank("CdtrAgt", &expected.delivery(*id).1);
                        expected.payee(*id);
                    });
                }
            });
        });
    }

    fn pacs_008(&mut self, attempts: &[AttemptId]) {
        self.document("pacs.008.001.08", "FIToFICstmrCdtTrf", |expected| {
            expected.header(attempts);
            if expected.model.rail(attempts[0]).scheme.is_sepa() {
                expected.amount("GrpHdr/TtlIntrBkSttlmAmt", attempts);
                expected.leaf("GrpHdr/IntrBkSttlmDt", expected.delivery(attempts[0]).2);
            }
            expected.leaf("GrpHdr/SttlmInf/SttlmMtd", "CLRG");
            for (index, id) in attempts.iter().enumerate() {
                expected.group("CdtTrfTxInf", |expected| {
                    expected.interbank_transfer(index, *id)
                });
            }
        });
    }

    fn interbank_transfer(&mut self, index: usize, id: AttemptId) {
        let rail = self.model.rail(id);
        let (_, payee, date) = self.delivery(id);
        for name in ["PmtId/InstrId", "PmtId/EndToEndId", "PmtId/TxId"] {
            self.leaf(name, self.model.end_to_end(id));
        }
        self.uetr(rail.scheme, index);
        self.payment_type(rail.scheme);
        self.amount("IntrBkSttlmAmt", &[id]);
        if !rail.scheme.is_sepa() {
            self.leaf("IntrBkSttlmDt", date);
        }
        if rail.scheme.is_instant() {
            self.created("AccptncDtTm");
        } else if rail.scheme == Scheme::Wire {
            self.amount("InstdAmt", &[id]);
        }
        self.charge_bearer(rail.scheme);
        self.bank("InstgAgt", &rail.account.holder);
        self.bank("InstdAgt", &payee);
        self.payer(&rail.account.holder);
        self.required_bank("CdtrAgt", &payee);
        self.payee(id);
    }

    fn camt_056(&mut self, id: AttemptId, uetr: &str, reason: &str) {
        let rail = self.model.rail(id);
        let (file, payee, date) = self.delivery(id);
        let payer = &rail.account.holder;
        let end_to_end = self.model.end_to_end(id);
        let recall = self
            .received
            .all("Assgnmt/Id")
            .first()
            .copied()
            .unwrap_or("an id");
        let is_interbank = rail.format == "pacs.008";
        let (version, interbank_id) = match is_interbank {
            true => ("08", end_to_end.as_str()),
            false if rail.is_version_3 => ("03", ""),
            false => ("09", ""),
        };

        self.document("camt.056.001.08", "FIToFIPmtCxlReq", |expected| {
            expected.leaf("Assgnmt/Id", recall);
            if is_interbank {
                expected.required_bank("Assgnmt/Assgnr/Agt", payer);
            } else {
                expected.text("Assgnmt/Assgnr/Pty/Nm", payer.name);
            }
            expected.required_bank(
                "Assgnmt/Assgne/Agt",
                if is_interbank { &payee } else { payer },
            );
            expected.created("Assgnmt/CreDtTm");
            expected.group("Undrlyg/TxInf", |expected| {
                expected.leaf("CxlId", recall);
                expected.leaf("Case/Id", recall);
                expected.text("Case/Cretr/Pty/Nm", payer.name);
                expected.leaf("OrgnlGrpInf/OrgnlMsgId", file);
                expected.leaf(
                    "OrgnlGrpInf/OrgnlMsgNmId",
                    format!("{}.001.{version}", rail.format),
                );
                expected.leaf("OrgnlInstrId", interbank_id);
                expected.leaf("OrgnlEndToEndId", &end_to_end);
                expected.leaf("OrgnlTxId", interbank_id);
                expected.leaf("OrgnlUETR", uetr);
                expected.amount("OrgnlIntrBkSttlmAmt", &[id]);
                expected.leaf("OrgnlIntrBkSttlmDt", date);
                expected.text("CxlRsnInf/Orgtr/Nm", payer.name);
                expected.leaf("CxlRsnInf/Rsn/Cd", reason);
                expected.group("OrgnlTxRef", |expected| {
                    expected.party("Dbtr/Pty", payer);
                    expected.account("DbtrAcct", payer);
                    expected.bank("DbtrAgt", payer);
                    expected.bank("CdtrAgt", &payee);
                    expected.party("Cdtr/Pty", &payee);
                    expected.account("CdtrAcct", &payee);
                });
            });
        });
    }
}
