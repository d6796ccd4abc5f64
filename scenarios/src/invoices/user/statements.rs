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

/// Writes a statement of transfers that have the same format and currency.
pub fn write(transfers: &[Transfer]) -> String {
    let currency = &transfers[0].currency;
    let account = if currency == "EUR" {
        "DE89370400440532013000"
    } else {
        "DE02120300000000202051"
    };
    match transfers[0].format {
        format if format.starts_with("csv") => csv(transfers, format),
        "mt940" => mt940(transfers, account, currency),
        "camt.053" => camt(
            transfers,
            account,
            ["camt.053.001.08", "BkToCstmrStmt", "Stmt"],
        ),
        _ => camt(
            transfers,
            account,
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
        let (signed, size) = (
            decimal(transfer.amount, 2),
            decimal(transfer.amount.abs(), 2),
        );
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

fn mt940(transfers: &[Transfer], account: &str, currency: &str) -> String {
    let short_date = |transfer: &Transfer| date(transfer.day)[2..].replace('-', "");
    let amount = |cents: i64| decimal(cents.abs(), 2).replace('.', ",");
    let mut balance = 100_000_000;
    let day = short_date(&transfers[0]);
    let mut file = format!(
        ":20:STATEMENT\r\n:25:{account}\r\n:28C:1/1\r\n:60F:C{day}{currency}{}\r\n",
        amount(balance)
    );

    for transfer in transfers {
        balance += transfer.amount;
        let direction = if transfer.amount < 0 { "D" } else { "C" };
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
    let day = short_date(&transfers[transfers.len() - 1]);
    file + &format!(":62F:C{day}{currency}{}\r\n-", amount(balance))
}

fn camt(transfers: &[Transfer], account: &str, [schema, message, report]: [&str; 3]) -> String {
    let entry = |transfer: &Transfer, status: &str| {
        let Transfer {
            currency,
            payer,
            text,
            ..
        } = transfer;
        let (direction, role) = if transfer.amount < 0 {
            ("DBIT", "Cdtr")
        } else {
            ("CRDT", "Dbtr")
        };
        let iban = transfer
            .iban
            .as_ref()
            .map(|iban| format!("<{role}Acct><Id><IBAN>{iban}</IBAN></Id></{role}Acct>"));
        format!(
            "<Ntry><Amt Ccy=\"{currency}\">{}</Amt><CdtDbtInd>{direction}</CdtDbtInd><Sts><Cd>{status}</Cd></Sts>\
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
         <{report}><Acct><Id><IBAN>{account}</IBAN></Id></Acct>{booked}{pending}</{report}></{message}></Document>"
    )
}
