//! Writes bank statements.

use crate::invoices::model::{Transfer, amounts::decimal, calendar::date};

pub const FORMATS: [&str; 4] = ["csv", "camt.053", "camt.054", "mt940"];

/// Writes a statement of transfers that have the same format and currency.
pub fn write(transfers: &[Transfer]) -> String {
    let currency = &transfers[0].currency;
    let account = if currency == "EUR" {
        "DE89370400440532013000"
    } else {
        "DE02120300000000202051"
    };
    match transfers[0].format {
        "csv" => csv(transfers),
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

fn csv(transfers: &[Transfer]) -> String {
    let mut file = "Date;Amount;Currency;Payer;IBAN;Description\n".to_owned();
    for Transfer {
        day,
        amount,
        currency,
        payer,
        iban,
        text,
        ..
    } in transfers
    {
        let iban = iban.as_deref().unwrap_or_default();
        file += &format!(
            "{};{};{currency};{payer};{iban};{text}\n",
            date(*day),
            decimal(*amount, 2)
        );
    }
    file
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
