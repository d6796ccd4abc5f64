//! Parses messages that move money: pain.001, pacs.008 and pacs.004.

use super::{
    Collector, responses,
    values::{self, CREDITOR, DEBTOR, check_totals, date, flag, money, party, reference},
    xml::{Element, Retention},
};
use crate::{Body, Fault, Payment, Refs, Return};
use std::mem::take;

#[derive(Default)]
pub(super) struct Payments {
    payments: Vec<Payment>,
    /// The number of payments in completed batches.
    checked: usize,
}

impl Collector for Payments {
    fn visit(&mut self, element: Element, message: Element) -> Result<Retention, Fault> {
        match element.name() {
            "CdtTrfTxInf" => self.payments.push(payment(element, message)?),
            "PmtInf" => {
                let batch = self.payments[self.checked..].iter();
                check_totals(element, batch.map(|payment| payment.money))?;
                self.checked = self.payments.len();
            }
            _ => return Ok(Retention::Keep),
        }
        Ok(Retention::Drop)
    }

    fn finish(&mut self, message: Element) -> Result<Body, Fault> {
        let header = message.need(&["GrpHdr/NbOfTxs"])?.parent();
        check_totals(header, self.payments.iter().map(|payment| payment.money))?;
        Ok(Body::Payments(take(&mut self.payments)))
    }
}

fn payment(transaction: Element, message: Element) -> Result<Payment, Fault> {
    // Values shared by all transactions come from the batch, or else from the header.
    let batch = Some(transaction.parent()).filter(|parent| parent.name() == "PmtInf");
    let shared = batch.or_else(|| message.find("GrpHdr"));
    let leaf = |paths: &[&str]| transaction.leaf(paths).or_else(|| shared?.leaf(paths));
    let text = |paths: &[&str]| leaf(paths).map(|leaf| leaf.content().to_owned());
    let amounts = ["Amt/InstdAmt", "Amt/EqvtAmt/Amt", "IntrBkSttlmAmt"];
    let days = [
        "ReqdExctnDt/Dt",
        "ReqdExctnDt/DtTm",
        "ReqdExctnDt",
        "IntrBkSttlmDt",
    ];
    Ok(Payment {
        refs: Refs {
            message: reference(message, &["GrpHdr/MsgId"]),
            batch: batch.and_then(|batch| reference(batch, &["PmtInfId"])),
            ..values::refs(transaction.need(&["PmtId/EndToEndId"])?.parent())
        },
        money: money(transaction.need(&amounts)?)?,
        date: leaf(&days).map(date).transpose()?,
        debtor: party(batch.unwrap_or(transaction), DEBTOR),
        creditor: party(transaction, CREDITOR),
        text: values::remittance(transaction),
        method: text(&["PmtMtd"]),
        service_level: text(&["PmtTpInf/SvcLvl/Cd", "PmtTpInf/SvcLvl/Prtry"]),
        instrument: text(&["PmtTpInf/LclInstrm/Cd", "PmtTpInf/LclInstrm/Prtry"]),
        category: text(&["PmtTpInf/CtgyPurp/Cd", "PmtTpInf/CtgyPurp/Prtry"]),
        purpose: text(&["Purp/Cd", "Purp/Prtry"]),
        charge_bearer: text(&["ChrgBr"]),
        batch_booking: leaf(&["BtchBookg"]).map(flag).transpose()?,
    })
}

#[derive(Default)]
pub(super) struct Returns(Vec<Return>);

impl Collector for Returns {
    fn visit(&mut self, element: Element, message: Element) -> Result<Retention, Fault> {
        if element.name() != "TxInf" {
            return Ok(Retention::Keep);
        }
        let levels: Vec<Element> = [element]
            .into_iter()
            .chain(message.find("OrgnlGrpInf"))
            .collect();
        let day = element.leaf(&["IntrBkSttlmDt"]);
        let day = day.or_else(|| message.leaf(&["GrpHdr/IntrBkSttlmDt"]));
        self.0.push(Return {
            id: reference(element, &["RtrId"]),
            refs: responses::original_refs(&levels),
            returned: money(element.need(&["RtrdIntrBkSttlmAmt"])?)?,
            original: responses::original_money(element)?,
            date: day.map(date).transpose()?,
            reason: responses::nearest_reason(&levels, "RtrRsnInf"),
        });
        Ok(Retention::Drop)
    }

    fn finish(&mut self, message: Element) -> Result<Body, Fault> {
        let header = message.need(&["GrpHdr/NbOfTxs"])?.parent();
        check_totals(header, self.0.iter().map(|entry| entry.returned))?;
        Ok(Body::Returns(take(&mut self.0)))
    }
}
