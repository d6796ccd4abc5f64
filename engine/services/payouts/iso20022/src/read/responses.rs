//! Parses messages that refer to earlier payments: pain.002, pacs.002, camt.056 and camt.029.
//!
//! These messages nest transactions in batches and groups. `levels` lists them innermost first, and the innermost value
//! wins.

use super::{
    Collector,
    values::{check_count, check_sum, money, reason, reference},
    xml::{Element, Retention},
};
use crate::{Body, Fault, Level, Money, Reason, Recalled, Refs, Resolution, Status, Verdict};
use std::{collections::BTreeSet, mem::take};

const MESSAGE_ID: [&str; 2] = ["OrgnlGrpInf/OrgnlMsgId", "OrgnlMsgId"];
const STATUS: [&str; 3] = ["TxSts", "PmtInfSts", "GrpSts"];

/// Returns a transaction or batch followed by its enclosing levels. `groups` names the elements that describe the
/// original messages.
fn levels<'a>(element: Element<'a>, groups: &str) -> Vec<Element<'a>> {
    let mut levels = vec![element];
    let mut outer = element.parent();
    if outer.name() == "OrgnlPmtInfAndSts" {
        levels.push(outer);
        outer = outer.parent();
    }
    let mut groups = outer.all(groups);
    levels.extend(
        match levels.iter().find_map(|level| level.value(&MESSAGE_ID)) {
            Some(id) => groups.find(|group| group.value(&MESSAGE_ID) == Some(id)),
            None => groups.next().filter(|_| groups.next().is_none()),
        },
    );
    levels
}

pub(super) fn original_refs(levels: &[Element]) -> Refs {
    let nearest = |paths: &[&str]| levels.iter().find_map(|level| reference(*level, paths));
    Refs {
        message: nearest(&MESSAGE_ID),
        batch: nearest(&["OrgnlPmtInfId"]),
        instruction: nearest(&["OrgnlInstrId"]),
        end_to_end: nearest(&["OrgnlEndToEndId"]),
        transaction: nearest(&["OrgnlTxId"]),
        uetr: nearest(&["OrgnlUETR", "UETR"]).map(|uetr| uetr.to_ascii_lowercase()),
    }
}

pub(super) fn original_money(transaction: Element) -> Result<Option<Money>, Fault> {
    let amounts = [
        "OrgnlIntrBkSttlmAmt",
        "OrgnlTxRef/IntrBkSttlmAmt",
        "OrgnlTxRef/Amt/InstdAmt",
        "OrgnlTxRef/Amt/EqvtAmt/Amt",
    ];
    transaction.optional(&amounts, money)
}

pub(super) fn nearest_reason(levels: &[Element], name: &str) -> Reason {
    let mut reasons = levels.iter().map(|level| reason(*level, name));
    let found = reasons.find(|reason| *reason != Reason::default());
    found.unwrap_or_default()
}

#[derive(Default)]
pub(super) struct Statuses {
    statuses: Vec<Status>,
    /// The original messages that have a status.
    messages: BTreeSet<Option<String>>,
}

impl Statuses {
    /// Adds the status of the innermost level, if it has or inherits one.
    fn add(&mut self, level: Level, levels: &[Element]) -> Result<(), Fault> {
        let code_of = |ancestor: &Element| ancestor.value(&STATUS).map(str::to_ascii_uppercase);
        let mut reason = reason(levels[0], "StsRsnInf");
        let has_reason = reason != Reason::default();
        let above = levels[1..].iter().find_map(code_of);
        let refs = original_refs(levels);
        let has_details = match level {
            Level::Transaction => false,
            // A batch is added right after its transactions.
            Level::Batch => (self.statuses.last()).is_some_and(|last| {
                last.level == Level::Transaction && last.refs.batch == refs.batch
            }),
            Level::Group => self.messages.contains(&refs.message),
        };
        let code = match (code_of(&levels[0]), above.as_deref()) {
            (Some(code), _) => code,
            (None, Some("RJCT")) => "RJCT".into(),
            (None, Some("PART")) if has_reason && level == Level::Transaction => "RJCT".into(),
            // A reason alone may be a rejection, unless an enclosing level accepts it or a lower level has the details.
            (None, None) if has_reason && !has_details => String::new(),
            (None, _) => return Ok(()),
        };
        if !has_reason && code == "RJCT" && above.as_deref() == Some("RJCT") {
            reason = nearest_reason(levels, "StsRsnInf");
        }
        let names = ["OrgnlGrpInf/OrgnlMsgNmId", "OrgnlMsgNmId"];
        self.messages.insert(refs.message.clone());
        self.statuses.push(Status {
            level,
            refs,
            original_name: levels.iter().find_map(|ancestor| ancestor.text(&names)),
            code,
            reason,
            money: original_money(levels[0])?,
        });
        Ok(())
    }
}

impl Collector for Statuses {
    fn visit(&mut self, element: Element, _: Element) -> Result<Retention, Fault> {
        let level = match element.name() {
            "TxInfAndSts" => Level::Transaction,
            "OrgnlPmtInfAndSts" => Level::Batch,
            _ => return Ok(Retention::Keep),
        };
        self.add(level, &levels(element, "OrgnlGrpInfAndSts"))?;
        Ok(Retention::Drop)
    }

    fn finish(&mut self, message: Element) -> Result<Body, Fault> {
        for group in message.all("OrgnlGrpInfAndSts") {
            self.add(Level::Group, &[group])?;
        }
        self.statuses.sort_by_key(|status| status.level);
        Ok(Body::Statuses(take(&mut self.statuses)))
    }
}

#[derive(Default)]
pub(super) struct Recalls {
    recalls: Vec<Recalled>,
    /// Whether a whole message is recalled, in which case the control data includes unlisted transactions.
    has_group: bool,
}

impl Collector for Recalls {
    fn visit(&mut self, element: Element, _: Element) -> Result<Retention, Fault> {
        let levels = match element.name() {
            "TxInf" => levels(element, "OrgnlGrpInfAndCxl"),
            "Undrlyg" if element.last_child() == Some("TxInf") => return Ok(Retention::Drop),
            "Undrlyg" => {
                self.has_group = true;
                vec![element.need(&["OrgnlGrpInfAndCxl/OrgnlMsgId"])?.parent()]
            }
            _ => return Ok(Retention::Keep),
        };
        self.recalls.push(Recalled {
            refs: original_refs(&levels),
            money: original_money(element)?,
            reason: nearest_reason(&levels, "CxlRsnInf"),
        });
        Ok(Retention::Drop)
    }

    fn finish(&mut self, message: Element) -> Result<Body, Fault> {
        if !self.has_group {
            check_count(message.leaf(&["CtrlData/NbOfTxs"]), self.recalls.len())?;
        }
        if self.recalls.iter().all(|recall| recall.money.is_some()) {
            let amounts = self.recalls.iter().filter_map(|recall| recall.money);
            check_sum(message.leaf(&["CtrlData/CtrlSum"]), amounts)?;
        }
        Ok(Body::Recalls(take(&mut self.recalls)))
    }
}

#[derive(Default)]
pub(super) struct Resolutions(Vec<Resolution>);

impl Collector for Resolutions {
    fn visit(&mut self, element: Element, message: Element) -> Result<Retention, Fault> {
        // A batch or group is a resolution in itself only if it lists nothing below it.
        let mut levels = match (element.name(), element.last_child()) {
            ("OrgnlPmtInfAndSts", Some("TxInfAndSts")) => return Ok(Retention::Drop),
            ("TxInfAndSts" | "OrgnlPmtInfAndSts", _) => levels(element, "OrgnlGrpInfAndSts"),
            ("CxlDtls", Some("OrgnlGrpInfAndSts")) => element.all("OrgnlGrpInfAndSts").collect(),
            ("CxlDtls", _) => return Ok(Retention::Drop),
            _ => return Ok(Retention::Keep),
        };
        levels.push(message);
        self.0.push(resolution(&levels));
        Ok(Retention::Drop)
    }

    fn finish(&mut self, message: Element) -> Result<Body, Fault> {
        if self.0.is_empty() {
            self.0.push(resolution(&[message]));
        }
        Ok(Body::Resolutions(take(&mut self.0)))
    }
}

fn resolution(levels: &[Element]) -> Resolution {
    let nearest = |paths: &[&str]| levels.iter().find_map(|level| level.text(paths));
    let status = nearest(&["TxCxlSts", "PmtInfCxlSts", "GrpCxlSts", "Sts/Conf"]);
    Resolution {
        refs: original_refs(levels),
        case: nearest(&["RslvdCase/Id"]),
        verdict: match status.as_deref() {
            Some("ACCR" | "CNCL") => Verdict::Accepted,
            Some("RJCR") => Verdict::Rejected,
            _ => Verdict::Pending,
        },
        reason: nearest_reason(levels, "CxlStsRsnInf"),
    }
}
