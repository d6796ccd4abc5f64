//! The company's bank account, and the files that report it.

use crate::invoices::model::{
    amounts::decimal,
    calendar::{Day, date},
};
use std::ops::RangeInclusive;

pub const IBAN: &str = "DE89370400440532013000";
pub const OPENING_BALANCE: i64 = 500_000;

/// The reason for a transfer, which its text may not reveal.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Purpose {
    /// Taxes other than VAT, or their refund.
    #[default]
    Taxes,
    /// A customer pays an invoice in euros, and this much more than its total.
    Invoice { excess: i64 },
    /// The company pays a supplier.
    Payout,
    /// A customer pays euros for an invoice in dollars, with this issue date and total.
    Export { billed_on: Day, dollars: i64 },
    /// A customer pays an invoice in euros, and the banks keep this much of it.
    Short { charges: i64 },
    /// Stripe pays out a part of its balance.
    StripePayout,
}

/// A booking on the account. Amounts are in cents.
#[derive(Clone, Default)]
pub struct Transfer {
    pub day: Day,
    pub amount: i64,
    pub purpose: Purpose,
    pub name: &'static str,
    pub text: String,
    pub end_to_end: Option<String>,
    pub is_reversal: bool,
    /// Whether it is a fee of the bank.
    pub is_charge: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Statement,
    Notification,
    Mt940,
    Csv,
}

/// All bookings, oldest first.
#[derive(Default)]
pub struct Account(pub Vec<Transfer>);

impl Account {
    /// Returns the balance at the end of a day.
    pub fn balance(&self, day: Day) -> i64 {
        let earlier = self.0.iter().filter(|transfer| transfer.day <= day);
        OPENING_BALANCE + earlier.map(|transfer| transfer.amount).sum::<i64>()
    }

    /// Writes a file for some days. Returns `None` if the format cannot report days without bookings.
    pub fn file(&self, format: Format, days: &RangeInclusive<Day>) -> Option<String> {
        let transfers = self.0.iter().enumerate();
        let transfers = transfers.filter(|(_, transfer)| days.contains(&transfer.day));
        let write = match format {
            Format::Statement | Format::Notification => camt_entry,
            Format::Mt940 => mt940_line,
            Format::Csv => csv_row,
        };
        let lines: String = transfers
            .map(|(index, transfer)| write(index, transfer))
            .collect();

        let opening = (*days.start(), self.balance(days.start() - 1));
        let closing = (*days.end(), self.balance(*days.end()));
        Some(match format {
            Format::Notification | Format::Csv if lines.is_empty() => return None,
            Format::Statement => camt(IBAN, Some([opening, closing]), &lines),
            Format::Notification => camt(IBAN, None, &lines),
            Format::Mt940 => format!(
                ":20:STATEMENT\r\n:25:{IBAN}\r\n:28C:0\r\n:60F:{}\r\n{lines}:62F:{}\r\n-",
                mt940_balance(opening),
                mt940_balance(closing)
            ),
            Format::Csv => format!("Date,Amount,Currency,Name,Description\n{lines}"),
        })
    }
}

/// Writes a statement with its opening and closing balances, or else a notification.
pub fn camt(iban: &str, balances: Option<[(Day, i64); 2]>, entries: &str) -> String {
    let account = format!("<Acct><Id><IBAN>{iban}</IBAN></Id><Ccy>EUR</Ccy></Acct>");
    match balances {
        Some([opening, closing]) => format!(
            "<Document><BkToCstmrStmt><Stmt>{account}{}{}{entries}</Stmt></BkToCstmrStmt></Document>",
            camt_balance("OPBD", opening),
            camt_balance("CLBD", closing)
        ),
        None => format!(
            "<Document><BkToCstmrDbtCdtNtfctn><Ntfctn>{account}{entries}</Ntfctn></BkToCstmrDbtCdtNtfctn></Document>"
        ),
    }
}

fn camt_amount(amount: i64) -> String {
    let direction = if amount < 0 { "DBIT" } else { "CRDT" };
    format!(
        r#"<Amt Ccy="EUR">{}</Amt><CdtDbtInd>{direction}</CdtDbtInd>"#,
        decimal(amount.abs(), 2)
    )
}

fn camt_balance(code: &str, (day, amount): (Day, i64)) -> String {
    format!(
        "<Bal><Tp><CdOrPrtry><Cd>{code}</Cd></CdOrPrtry></Tp>{}<Dt><Dt>{}</Dt></Dt></Bal>",
        camt_amount(amount),
        date(day)
    )
}

pub fn camt_entry(index: usize, transfer: &Transfer) -> String {
    let Transfer {
        name,
        text,
        is_reversal,
        ..
    } = transfer;
    let role = if (transfer.amount > 0) != *is_reversal {
        "Dbtr"
    } else {
        "Cdtr"
    };
    let code = if transfer.is_charge {
        "<BkTxCd><Domn><Cd>ACMT</Cd><Fmly><Cd>MDOP</Cd><SubFmlyCd>CHRG</SubFmlyCd></Fmly></Domn></BkTxCd>"
    } else {
        ""
    };
    format!(
        "<Ntry>{}<RvslInd>{is_reversal}</RvslInd><Sts>BOOK</Sts><BookgDt><Dt>{}</Dt></BookgDt>\
         <AcctSvcrRef>REF{index:08}</AcctSvcrRef>{code}<NtryDtls><TxDtls><Refs><EndToEndId>{}</EndToEndId></Refs>\
         <RltdPties><{role}><Nm>{name}</Nm></{role}></RltdPties><RmtInf><Ustrd>{text}</Ustrd></RmtInf></TxDtls></NtryDtls></Ntry>",
        camt_amount(transfer.amount),
        date(transfer.day),
        transfer.end_to_end.as_deref().unwrap_or("NOTPROVIDED")
    )
}

fn mt940_amount(day: Day, amount: i64) -> (String, String) {
    (
        date(day)[2..].replace('-', ""),
        decimal(amount.abs(), 2).replace('.', ","),
    )
}

fn mt940_balance((day, amount): (Day, i64)) -> String {
    let direction = if amount < 0 { 'D' } else { 'C' };
    let (day, amount) = mt940_amount(day, amount);
    format!("{direction}{day}EUR{amount}")
}

fn mt940_line(_: usize, transfer: &Transfer) -> String {
    let direction = match (transfer.is_reversal, transfer.amount < 0) {
        (true, _) => "RC",
        (false, true) => "D",
        (false, false) => "C",
    };
    let (day, amount) = mt940_amount(transfer.day, transfer.amount);
    let end_to_end = transfer.end_to_end.as_ref();
    let end_to_end = end_to_end
        .map(|id| format!("?20EREF+{id}"))
        .unwrap_or_default();
    format!(
        ":61:{day}{direction}{amount}NTRFNONREF\r\n:86:166?00TRANSFER{end_to_end}?21SVWZ+{}?32{}\r\n",
        transfer.text.to_uppercase(),
        transfer.name.to_uppercase()
    )
}

fn csv_row(_: usize, transfer: &Transfer) -> String {
    let Transfer { name, text, .. } = transfer;
    format!(
        "{},{},EUR,{name},{text}\n",
        date(transfer.day),
        decimal(transfer.amount, 2)
    )
}
