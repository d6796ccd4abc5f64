//! Writes bank statements.

use crate::invoices::model::{Transfer, amounts::decimal, calendar::date};

pub const FORMATS: [&str; 7] = [
    "csv",
    "csv-signed",
    "csv-two-columns",
    "csv-direction",
    "camt.053",
    "camt.054",
    "mt940",
];
/// The seller's account, which holds all currencies.
const ACCOUNT: &str = "DE89370400440532013000";

/// Consecutive transfers of one currency.
pub struct Statement {
    pub format: &'static str,
    /// Later statements have higher numbers.
    pub number: u32,
    pub opening: i64,
    pub transfers: Vec<Transfer>,
}

impl Statement {
    pub fn closing(&self) -> i64 {
        let amounts = self.transfers.iter().map(|transfer| transfer.amount);
        self.opening + amounts.sum::<i64>()
    }
}

pub fn write(statement: &Statement) -> String {
    let transfers = &statement.transfers;
    match statement.format {
        format if format.starts_with("csv") => csv(transfers, format),
        "mt940" => mt940(statement),
        "camt.053" => camt(
            transfers,
            &camt_balances(statement),
            ["camt.053.001.08", "BkToCstmrStmt", "Stmt"],
        ),
        _ => camt(
            transfers,
            &camt_account(),
            ["camt.054.001.08", "BkToCstmrDbtCdtNtfctn", "Ntfctn"],
        ),
    }
}

/// Writes CSV in one of the layouts that banks export, with a pending payment or rows of balances.
fn csv(transfers: &[Transfer], layout: &str) -> String {
    let row = |transfer: &Transfer| {
        let Transfer {
            currency,
            payer,
            text,
            ..
        } = transfer;
        let iban = transfer.iban.as_deref().unwrap_or_default();
        let day = date(transfer.day);
        let signed = decimal(transfer.amount, 2);
        let size = decimal(transfer.amount.abs(), 2);
        let is_debit = transfer.amount < 0;
        match layout {
            "csv" => format!("{day};{signed};{currency};{payer};{iban};{text};booked\n"),
            "csv-signed" => {
                let day = format!("{}.{}.{}", &day[8..], &day[5..7], &day[..4]);
                format!(
                    "{day};{payer};{iban};{text};{};{currency}\n",
                    signed.replace('.', ",")
                )
            }
            "csv-two-columns" if is_debit => {
                format!("{day},{payer},{iban},{text},{size},,{currency}\n")
            }
            "csv-two-columns" => format!("{day},{payer},{iban},{text},,{size},{currency}\n"),
            _ => {
                let direction = if is_debit { "Debit" } else { "Credit" };
                format!("{day},{direction},{size},{currency},{payer},{iban},{text}\n")
            }
        }
    };

    let rows: String = transfers.iter().map(row).collect();
    let day = date(transfers[0].day);
    match layout {
        "csv" => {
            let pending = row(&transfers[0]).replace(";booked", ";pending");
            format!("Date;Amount;Currency;Payer;IBAN;Description;Status\n{rows}{pending}")
        }
        "csv-signed" => format!(
            "Umsätze\n\nBuchungstag;Auftraggeber;IBAN;Verwendungszweck;Betrag;Währung\n{rows};;;Summe;1.000,00;\n"
        ),
        "csv-two-columns" => {
            format!(
                "Date,Payer,IBAN,Description,Debit,Credit,Currency\n{day},,,Opening balance,,900.00,\n{rows}"
            )
        }
        _ => format!("Date,Type,Amount,Currency,Payer,IBAN,Description\n{rows}"),
    }
}

fn mt940(statement: &Statement) -> String {
    let Statement {
        transfers, number, ..
    } = statement;
    let currency = &transfers[0].currency;
    let short_date = |transfer: &Transfer| date(transfer.day)[2..].replace('-', "");
    let amount = |cents: i64| decimal(cents.abs(), 2).replace('.', ",");
    let balance = |cents: i64, transfer: &Transfer| {
        let direction = if cents < 0 { "D" } else { "C" };
        format!(
            "{direction}{}{currency}{}",
            short_date(transfer),
            amount(cents)
        )
    };
    let mut file = format!(
        ":20:STATEMENT\r\n:25:{ACCOUNT}\r\n:28C:{number}/1\r\n:60F:{}\r\n",
        balance(statement.opening, &transfers[0])
    );

    for transfer in transfers {
        let direction = match (transfer.reverses, transfer.amount) {
            (Some(_), _) => "RC",
            (None, ..0) => "D",
            (None, _) => "C",
        };
        file += &format!(
            ":61:{}{direction}{}NTRFNONREF\r\n:86:166?00TRANSFER",
            short_date(transfer),
            amount(transfer.amount)
        );
        // Banks break the text into subfields anywhere.
        for (number, part) in (20..).zip(transfer.text.as_bytes().chunks(27)) {
            file += &format!("\r\n?{number}{}", String::from_utf8_lossy(part));
        }
        file.extend(transfer.iban.iter().map(|iban| format!("\r\n?31{iban}")));
        file += &format!("\r\n?32{}\r\n", transfer.payer);
    }
    let last = &transfers[transfers.len() - 1];
    file + &format!(":62F:{}\r\n-", balance(statement.closing(), last))
}

fn camt_account() -> String {
    format!("<Acct><Id><IBAN>{ACCOUNT}</IBAN></Id></Acct>")
}

/// Writes the number, the account and the balances of a camt.053.
fn camt_balances(statement: &Statement) -> String {
    let balance = |kind: &str, amount: i64, transfer: &Transfer| {
        format!(
            "<Bal><Tp><CdOrPrtry><Cd>{kind}</Cd></CdOrPrtry></Tp><Amt Ccy=\"{}\">{}</Amt>\
             <CdtDbtInd>{}</CdtDbtInd><Dt><Dt>{}</Dt></Dt></Bal>",
            transfer.currency,
            decimal(amount.abs(), 2),
            if amount < 0 { "DBIT" } else { "CRDT" },
            date(transfer.day),
        )
    };
    let transfers = &statement.transfers;
    format!(
        "<ElctrncSeqNb>{}</ElctrncSeqNb>{}{}{}",
        statement.number,
        camt_account(),
        balance("OPBD", statement.opening, &transfers[0]),
        balance("CLBD", statement.closing(), &transfers[transfers.len() - 1]),
    )
}

fn camt(transfers: &[Transfer], header: &str, [schema, message, report]: [&str; 3]) -> String {
    let entry = |transfer: &Transfer, status: &str| {
        let Transfer {
            currency,
            payer,
            text,
            ..
        } = transfer;
        // In a reversal, the parties keep their roles.
        let (direction, reversal, role) = match (transfer.reverses, transfer.amount) {
            (Some(_), _) => ("DBIT", "<RvslInd>true</RvslInd>", "Dbtr"),
            (None, ..0) => ("DBIT", "", "Cdtr"),
            (None, _) => ("CRDT", "", "Dbtr"),
        };
        let iban = transfer
            .iban
            .as_ref()
            .map(|iban| format!("<{role}Acct><Id><IBAN>{iban}</IBAN></Id></{role}Acct>"));
        format!(
            "<Ntry><Amt Ccy=\"{currency}\">{}</Amt><CdtDbtInd>{direction}</CdtDbtInd>{reversal}\
             <Sts><Cd>{status}</Cd></Sts>\
             <BookgDt><Dt>{}</Dt></BookgDt><NtryDtls><TxDtls><RltdPties><{role}><Pty><Nm>{payer}</Nm></Pty></{role}>{}\
             </RltdPties><RmtInf><Ustrd>{text}</Ustrd></RmtInf></TxDtls></NtryDtls></Ntry>",
            decimal(transfer.amount.abs(), 2),
            date(transfer.day),
            iban.unwrap_or_default(),
        )
    };
    let booked: String = transfers
        .iter()
        .map(|transfer| entry(transfer, "BOOK"))
        .collect();
    // A pending entry is not a payment.
    let pending = entry(&transfers[0], "PDNG");
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
         <Document xmlns=\"urn:iso:std:iso:20022:tech:xsd:{schema}\"><{message}>\
         <{report}>{header}{booked}{pending}</{report}></{message}></Document>"
    )
}
