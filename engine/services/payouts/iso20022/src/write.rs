//! Writes pain.001.001.09 and 03, pacs.008.001.08 and camt.056.001.08.

use crate::{
    Order, Party, Recall, Service, Transfer,
    reference::{Structured, structured},
    uetr,
};
use holdfast_money::{Currency, Date, text::latin};
use holdfast_xml::{Style, Writer};

const NOT_PROVIDED: &str = "NOTPROVIDED";
const SECONDS_PER_DAY: u64 = 86_400;

/// Writes a payer's order to its bank: pain.001.001.09 with one batch.
pub fn write_order(order: &Order) -> Vec<u8> {
    initiation(Xml::new(order.service, order.currency), order)
}

/// Writes an order as pain.001.001.03, which has no UETR.
pub fn write_order_v3(order: &Order) -> Vec<u8> {
    let xml = Xml {
        is_version_3: true,
        ..Xml::new(order.service, order.currency)
    };
    initiation(xml, order)
}

fn initiation(mut xml: Xml, order: &Order) -> Vec<u8> {
    let count = order.transfers.len().to_string();
    let sum = total(order);
    let (name, date) = if xml.is_version_3 {
        ("pain.001.001.03", "ReqdExctnDt")
    } else {
        ("pain.001.001.09", "ReqdExctnDt/Dt")
    };
    xml.document(name, "CstmrCdtTrfInitn", |xml| {
        xml.group("GrpHdr", |xml| {
            xml.id("MsgId", &order.id);
            xml.leaf("CreDtTm", &time(order.created));
            xml.leaf("NbOfTxs", &count);
            xml.leaf("CtrlSum", &sum);
            xml.name("InitgPty/Nm", &order.debtor);
        });
        xml.group("PmtInf", |xml| {
            xml.id("PmtInfId", &order.id);
            xml.leaf("PmtMtd", "TRF");
            xml.leaf("BtchBookg", &order.batch_booking.to_string());
            xml.leaf("NbOfTxs", &count);
            xml.leaf("CtrlSum", &sum);
            xml.payment_type();
            xml.leaf(date, &order.date.to_string());
            xml.party("Dbtr", &order.debtor);
            xml.account("DbtrAcct", &order.debtor);
            xml.required_bank("DbtrAgt", &order.debtor);
            xml.charge_bearer();
            for transfer in &order.transfers {
                xml.out.raw("\n");
                xml.group("CdtTrfTxInf", |xml| {
                    xml.group("PmtId", |xml| {
                        xml.id("EndToEndId", &transfer.end_to_end);
                        xml.uetr("UETR", transfer);
                    });
                    xml.group("Amt", |xml| xml.amount("InstdAmt", transfer));
                    xml.bank("CdtrAgt", &transfer.creditor);
                    xml.payee(transfer);
                });
            }
        });
    });
    xml.out.take().into_bytes()
}

/// Writes an order's transfers as a bank-to-clearing-system message: pacs.008.001.08. `TxId` repeats the end-to-end id.
pub fn write_transfer(order: &Order) -> Vec<u8> {
    let mut xml = Xml::new(order.service, order.currency);
    let created = time(order.created);
    let date = order.date.to_string();
    // SEPA requires the date and the total in the header. Other schemes require the date in each transaction, and no
    // total.
    let is_sepa = xml.is_sepa();
    xml.document("pacs.008.001.08", "FIToFICstmrCdtTrf", |xml| {
        xml.group("GrpHdr", |xml| {
            xml.id("MsgId", &order.id);
            xml.leaf("CreDtTm", &created);
            xml.leaf("NbOfTxs", &order.transfers.len().to_string());
            if is_sepa {
                xml.money("TtlIntrBkSttlmAmt", &total(order));
                xml.leaf("IntrBkSttlmDt", &date);
            }
            xml.leaf("SttlmInf/SttlmMtd", "CLRG");
        });
        for transfer in &order.transfers {
            xml.out.raw("\n");
            xml.group("CdtTrfTxInf", |xml| {
                xml.group("PmtId", |xml| {
                    xml.id("InstrId", &transfer.end_to_end);
                    xml.id("EndToEndId", &transfer.end_to_end);
                    xml.id("TxId", &transfer.end_to_end);
                    xml.uetr("UETR", transfer);
                });
                xml.payment_type();
                xml.amount("IntrBkSttlmAmt", transfer);
                if !is_sepa {
                    xml.leaf("IntrBkSttlmDt", &date);
                }
                match order.service {
                    Service::SepaInstant | Service::Instant => xml.leaf("AccptncDtTm", &created),
                    Service::Wire => xml.amount("InstdAmt", transfer),
                    Service::Sepa => {}
                }
                xml.charge_bearer();
                xml.bank("InstgAgt", &order.debtor);
                xml.bank("InstdAgt", &transfer.creditor);
                xml.party("Dbtr", &order.debtor);
                xml.account("DbtrAcct", &order.debtor);
                xml.required_bank("DbtrAgt", &order.debtor);
                xml.required_bank("CdtrAgt", &transfer.creditor);
                xml.payee(transfer);
            });
        }
    });
    xml.out.take().into_bytes()
}

/// Writes a recall: camt.056.001.08. The recall of a pacs.008 is bank-to-bank; any other goes from the payer to its
/// bank.
pub fn write_recall(recall: &Recall) -> Vec<u8> {
    // The scheme is unknown here, and the SEPA character set is valid in all schemes.
    let mut xml = Xml::new(Service::Sepa, recall.currency);
    let debtor = &recall.debtor;
    let transfer = &recall.transfer;
    let is_between_banks = recall.original_name.starts_with("pacs");
    xml.document("camt.056.001.08", "FIToFIPmtCxlReq", |xml| {
        xml.group("Assgnmt", |xml| {
            xml.id("Id", &recall.id);
            if is_between_banks {
                xml.required_bank("Assgnr/Agt", debtor);
                xml.required_bank("Assgne/Agt", &transfer.creditor);
            } else {
                xml.name("Assgnr/Pty/Nm", debtor);
                xml.required_bank("Assgne/Agt", debtor);
            }
            xml.leaf("CreDtTm", &time(recall.created));
        });
        xml.group("Undrlyg/TxInf", |xml| {
            xml.id("CxlId", &recall.id);
            xml.group("Case", |xml| {
                xml.id("Id", &recall.id);
                xml.name("Cretr/Pty/Nm", debtor);
            });
            xml.group("OrgnlGrpInf", |xml| {
                xml.id("OrgnlMsgId", &recall.original_id);
                xml.id("OrgnlMsgNmId", recall.original_name);
            });
            if is_between_banks {
                xml.id("OrgnlInstrId", &transfer.end_to_end);
            }
            xml.id("OrgnlEndToEndId", &transfer.end_to_end);
            if is_between_banks {
                xml.id("OrgnlTxId", &transfer.end_to_end);
            }
            xml.uetr("OrgnlUETR", transfer);
            xml.amount("OrgnlIntrBkSttlmAmt", transfer);
            xml.leaf("OrgnlIntrBkSttlmDt", &recall.date.to_string());
            xml.group("CxlRsnInf", |xml| {
                xml.name("Orgtr/Nm", debtor);
                let is_code = recall.reason.len() <= 4;
                xml.text(
                    if is_code { "Rsn/Cd" } else { "Rsn/Prtry" },
                    &recall.reason,
                    35,
                );
            });
            xml.group("OrgnlTxRef", |xml| {
                xml.party("Dbtr/Pty", debtor);
                xml.account("DbtrAcct", debtor);
                xml.bank("DbtrAgt", debtor);
                xml.bank("CdtrAgt", &transfer.creditor);
                xml.party("Cdtr/Pty", &transfer.creditor);
                xml.account("CdtrAcct", &transfer.creditor);
            });
        });
    });
    xml.out.take().into_bytes()
}

fn total(order: &Order) -> String {
    let amounts = order.transfers.iter().map(|transfer| transfer.amount);
    decimal(amounts.map(i128::from).sum(), order.currency)
}

fn decimal(amount: i128, currency: Currency) -> String {
    let decimals = currency.exponent() as usize;
    let mut digits = format!("{amount:0width$}", width = decimals + 1);
    if decimals > 0 {
        digits.insert(digits.len() - decimals, '.');
    }
    digits
}

/// Formats a UTC time with a numeric offset, since Swift rejects `Z`.
fn time(seconds: u64) -> String {
    let epoch = Date::new(1970, 1, 1).expect("a day of the calendar");
    let day = epoch.plus((seconds / SECONDS_PER_DAY) as i64);
    let hour = seconds / 3600 % 24;
    let minute = seconds / 60 % 60;
    let second = seconds % 60;
    format!("{day}T{hour:02}:{minute:02}:{second:02}+00:00")
}

/// Removes whitespace from an IBAN, BIC or reference and converts it to upper case.
fn compact(text: &str) -> String {
    let mut compact = text.to_ascii_uppercase();
    if !compact.bytes().all(|byte| byte.is_ascii_graphic()) {
        compact.retain(|c| !c.is_whitespace());
    }
    compact
}

/// Maps an ASCII character to the closest one in the EPC basic Latin set.
fn sepa_character(c: char) -> char {
    match c {
        '/' | '-' | '?' | ':' | '(' | ')' | '.' | ',' | '\'' | '+' | ' ' => c,
        c if c.is_ascii_alphanumeric() => c,
        '&' => '+',
        '"' | '`' => '\'',
        '[' | '{' | '<' => '(',
        ']' | '}' | '>' => ')',
        '\\' | '|' => '/',
        '_' | '~' | '=' => '-',
        ';' => ',',
        _ => '.',
    }
}

fn cut(text: &str, length: usize) -> &str {
    if text.len() <= length {
        return text;
    }
    let end = text.char_indices().nth(length);
    end.map_or(text, |(end, _)| &text[..end]).trim_end()
}

/// A message writer. Its methods take a path such as `Id/IBAN`, and write nothing for an empty value.
struct Xml {
    out: Writer,
    service: Service,
    currency: Currency,
    is_version_3: bool,
}

impl Xml {
    fn new(service: Service, currency: Currency) -> Xml {
        let mut style = Style::COMPACT;
        // Drop control characters and other characters that XML forbids.
        style.escape = |c| matches!(c, ..' ' | '\u{fffe}' | '\u{ffff}').then_some("");
        Xml {
            out: Writer::with_declaration(style),
            service,
            currency,
            is_version_3: false,
        }
    }

    fn is_sepa(&self) -> bool {
        matches!(self.service, Service::Sepa | Service::SepaInstant)
    }

    fn document(&mut self, name: &str, root: &str, fill: impl FnOnce(&mut Xml)) {
        let namespace = format!("urn:iso:std:iso:20022:tech:xsd:{name}");
        self.out.start("Document", &[("xmlns", &namespace)]);
        self.group(root, fill);
        self.out.end("Document");
        self.out.raw("\n");
    }

    fn group(&mut self, path: &str, fill: impl FnOnce(&mut Xml)) {
        let group = self.out.start_group(path);
        fill(self);
        self.out.end_group(group);
    }

    fn leaf(&mut self, path: &str, value: &str) {
        self.out.group(path, |xml| xml.characters(value));
    }

    /// Writes a reference without transliteration, since responses are matched by it.
    fn id(&mut self, path: &str, id: &str) {
        let id = cut(id.trim(), 35);
        self.leaf(path, if id.is_empty() { NOT_PROVIDED } else { id });
    }

    fn code(&mut self, path: &str, code: Option<&str>) {
        self.leaf(path, &compact(code.unwrap_or_default()));
    }

    /// Writes free text in the scheme's character set.
    fn text(&mut self, path: &str, text: &str, length: usize) {
        let mut text = latin(text);
        if self.is_sepa() && text.chars().any(|c| sepa_character(c) != c) {
            text = text.chars().map(sepa_character).collect();
        }
        self.leaf(path, cut(&text, length));
    }

    fn money(&mut self, name: &str, number: &str) {
        let code = self.currency.code();
        self.out.text_with(name, &[("Ccy", code)], number);
    }

    fn amount(&mut self, name: &str, transfer: &Transfer) {
        self.money(name, &decimal(transfer.amount.into(), self.currency));
    }

    fn uetr(&mut self, path: &str, transfer: &Transfer) {
        if let Some(bits) = transfer.uetr.filter(|_| !self.is_version_3) {
            self.leaf(path, &uetr(bits));
        }
    }

    fn payment_type(&mut self) {
        let (level, instrument) = match self.service {
            Service::Sepa => ("SEPA", ""),
            Service::SepaInstant => ("SEPA", "INST"),
            Service::Wire => ("URGP", ""),
            Service::Instant => ("SDVA", "INST"),
        };
        self.group("PmtTpInf", |xml| {
            xml.leaf("SvcLvl/Cd", level);
            xml.leaf("LclInstrm/Cd", instrument);
        });
    }

    fn charge_bearer(&mut self) {
        let is_shared = self.service == Service::Wire;
        self.leaf("ChrgBr", if is_shared { "SHAR" } else { "SLEV" });
    }

    fn name(&mut self, path: &str, party: &Party) {
        let before = self.out.as_str().len();
        self.text(path, &party.name, if self.is_sepa() { 70 } else { 140 });
        if self.out.as_str().len() == before {
            self.leaf(path, NOT_PROVIDED);
        }
    }

    fn party(&mut self, path: &str, party: &Party) {
        self.group(path, |xml| {
            xml.name("Nm", party);
            let Some(address) = &party.address else {
                return;
            };
            xml.group("PstlAdr", |xml| {
                xml.text("StrtNm", address.street.as_deref().unwrap_or(""), 70);
                xml.text("PstCd", address.postcode.as_deref().unwrap_or(""), 16);
                xml.text("TwnNm", &address.town, 35);
                xml.text("CtrySubDvsn", address.region.as_deref().unwrap_or(""), 35);
                xml.code("Ctry", Some(&address.country));
            });
        });
    }

    /// Writes an account id. It is never truncated, since a shorter id might identify another account.
    fn account(&mut self, path: &str, party: &Party) {
        self.group(path, |xml| match (&party.iban, &party.account) {
            (Some(iban), _) if !iban.trim().is_empty() => xml.code("Id/IBAN", Some(iban)),
            (_, Some(account)) => xml.leaf("Id/Othr/Id", account.trim()),
            _ => {}
        });
    }

    fn bank(&mut self, path: &str, party: &Party) {
        self.group(path, |xml| {
            xml.group("FinInstnId", |xml| {
                xml.code(
                    if xml.is_version_3 { "BIC" } else { "BICFI" },
                    party.bic.as_deref(),
                );
                let routing = party.routing.as_deref();
                if routing.is_some_and(|number| !number.trim().is_empty()) {
                    xml.group("ClrSysMmbId", |xml| {
                        xml.leaf("ClrSysId/Cd", "USABA");
                        xml.code("MmbId", routing);
                    });
                }
            });
        });
    }

    fn required_bank(&mut self, path: &str, party: &Party) {
        let before = self.out.as_str().len();
        self.bank(path, party);
        if self.out.as_str().len() == before {
            self.group(path, |xml| xml.leaf("FinInstnId/Othr/Id", NOT_PROVIDED));
        }
    }

    /// Writes the creditor, the account and the remittance information.
    fn payee(&mut self, transfer: &Transfer) {
        self.party("Cdtr", &transfer.creditor);
        self.account("CdtrAcct", &transfer.creditor);
        let text = transfer.text.as_deref().unwrap_or_default();
        let iban = transfer.creditor.iban.as_deref().map(compact);
        let (kind, code, issuer, reference) = match structured(text, iban.as_deref()) {
            Some(Structured::Iso(reference)) => ("CdOrPrtry/Cd", "SCOR", "ISO", reference),
            Some(Structured::Belgian(reference)) => ("CdOrPrtry/Cd", "SCOR", "BBA", reference),
            Some(Structured::SwissQr(reference)) => ("CdOrPrtry/Prtry", "QRR", "", reference),
            None => return self.text("RmtInf/Ustrd", text, 140),
        };
        self.group("RmtInf/Strd/CdtrRefInf", |xml| {
            xml.group("Tp", |xml| {
                xml.leaf(kind, code);
                xml.leaf("Issr", issuer);
            });
            xml.leaf("Ref", &reference);
        });
    }
}
