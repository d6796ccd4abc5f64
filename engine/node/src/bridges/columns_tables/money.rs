//! Exposes bank lines, invoices and payouts as tables. The first column of each is the sequence number by which it is paged.

use super::{Column, Row, number, of_tables, table};
use holdfast_api::{Scope, launch::StartContext};
use holdfast_columns::OwnTable;
use holdfast_money::{Currency, Date};
use holdfast_sql::{Type, Value};
use holdfast_tables::{Reader, SqlError};

/// The largest number of decimals that a currency has.
const SCALE: u8 = 4;
const MONEY: Type = Type::Decimal(24, SCALE);

/// Converts minor units to a value of the type [`MONEY`].
fn money(minor: i64, currency: Currency) -> Value {
    number(i128::from(minor) * 10_i128.pow(u32::from(SCALE) - currency.exponent()))
}

fn day(date: Date) -> Value {
    number(date.number())
}

/// Defines a table whose rows `read` returns after a sequence number.
fn paged<T: Send + 'static>(
    context: &StartContext,
    name: &'static str,
    scope: Scope,
    columns: &'static [Column<T>],
    read: fn(Reader<'_>, i64) -> Result<Vec<T>, SqlError>,
) -> OwnTable {
    let backend = context.backend();
    table(name, scope, columns, move |last: Option<Row>| {
        let after = last.map_or(0, |last| last[0].int() as i64);
        of_tables(backend.clone(), move |reader| read(reader, after))
    })
}

pub(super) fn tables(context: &StartContext) -> Vec<OwnTable> {
    vec![
        bank::lines(context),
        #[cfg(feature = "invoices")]
        invoices::invoices(context),
        #[cfg(feature = "invoices")]
        invoices::payments(context),
        #[cfg(feature = "payouts")]
        payouts::payouts(context),
    ]
}

mod bank {
    use super::{
        Column, MONEY, OwnTable, Reader, Scope, SqlError, StartContext, Type, day, money, number,
        paged,
    };
    use holdfast_bank_state::{
        account::Account,
        line::{Filter, Row},
    };

    const PAGE_SIZE: usize = 500;

    const LINES: &[Column<(Row, Account)>] = &[
        ("sequence", Type::Int64, |(row, _)| number(row.row_id)),
        ("id", Type::Text, |(row, _)| row.id.as_str().into()),
        ("account", Type::Text, |(_, account)| {
            account.id.as_str().into()
        }),
        ("date", Type::Date, |(row, _)| day(row.line().date)),
        ("currency", Type::Text, |(_, account)| {
            account.currency.code().into()
        }),
        ("amount", MONEY, |(row, account)| {
            money(row.line().amount, account.currency)
        }),
        ("name", Type::Text, |(row, _)| {
            row.line().name.clone().into()
        }),
        ("other_account", Type::Text, |(row, _)| {
            row.line().account.clone().into()
        }),
        ("text", Type::Text, |(row, _)| {
            row.line().text.as_str().into()
        }),
        ("state", Type::Text, |(row, _)| row.state.name().into()),
        ("is_booked", Type::Bool, |(row, _)| row.is_booked().into()),
        ("matched", Type::Text, |(row, _)| {
            row.matched
                .as_ref()
                .map(|matched| matched.description.clone())
                .into()
        }),
    ];

    fn read(tables: Reader<'_>, after: i64) -> Result<Vec<(Row, Account)>, SqlError> {
        let rows =
            holdfast_bank_state::line::lines(tables, Filter::All, after, PAGE_SIZE)?.into_iter();
        rows.map(|row| row.account(tables).map(|account| (row, account)))
            .collect()
    }

    pub(super) fn lines(context: &StartContext) -> OwnTable {
        paged(context, "bank_lines", Scope::new("bank:read"), LINES, read)
    }
}

#[cfg(feature = "invoices")]
mod invoices {
    use super::{Column, MONEY, OwnTable, Scope, StartContext, Type, day, money, number, paged};
    use holdfast_invoices::rows::{self, PaymentRow};
    use holdfast_invoices_state::store::word;
    use holdfast_invoices_state::types::Summary;

    const SCOPE: Scope = Scope::new("invoices:read");

    const INVOICES: &[Column<(i64, Summary)>] = &[
        ("sequence", Type::Int64, |(sequence, _)| number(*sequence)),
        ("id", Type::Text, |(_, invoice)| invoice.id.as_str().into()),
        ("number", Type::Text, |(_, invoice)| {
            invoice.number.clone().into()
        }),
        ("kind", Type::Text, |(_, invoice)| {
            word(&invoice.kind).into()
        }),
        ("status", Type::Text, |(_, invoice)| {
            word(&invoice.status).into()
        }),
        ("customer", Type::Text, |(_, invoice)| {
            invoice.customer.as_str().into()
        }),
        ("customer_name", Type::Text, |(_, invoice)| {
            invoice.customer_name.as_str().into()
        }),
        ("issue_date", Type::Date, |(_, invoice)| {
            day(invoice.issue_date)
        }),
        ("due_date", Type::Date, |(_, invoice)| {
            invoice.due_date.map(day).into()
        }),
        ("currency", Type::Text, |(_, invoice)| {
            invoice.currency.code().into()
        }),
        ("total", MONEY, |(_, invoice)| {
            money(invoice.total, invoice.currency)
        }),
        ("payable", MONEY, |(_, invoice)| {
            money(invoice.payable, invoice.currency)
        }),
        ("paid", MONEY, |(_, invoice)| {
            money(invoice.paid, invoice.currency)
        }),
        ("refunded", MONEY, |(_, invoice)| {
            money(invoice.refunded, invoice.currency)
        }),
        ("credited", MONEY, |(_, invoice)| {
            money(invoice.credited, invoice.currency)
        }),
        ("written_off", MONEY, |(_, invoice)| {
            money(invoice.written_off, invoice.currency)
        }),
        ("open", MONEY, |(_, invoice)| {
            money(invoice.open, invoice.currency)
        }),
        ("overpaid", MONEY, |(_, invoice)| {
            money(invoice.overpaid, invoice.currency)
        }),
        ("sent_on", Type::Date, |(_, invoice)| {
            invoice.sent_on.map(day).into()
        }),
        ("corrects", Type::Text, |(_, invoice)| {
            invoice.corrects.clone().into()
        }),
        ("subscription", Type::Text, |(_, invoice)| {
            invoice.subscription.clone().into()
        }),
    ];

    const PAYMENTS: &[Column<PaymentRow>] = &[
        ("sequence", Type::Int64, |row| number(row.sequence)),
        ("id", Type::Text, |row| row.payment.id.as_str().into()),
        ("invoice", Type::Text, |row| row.invoice.id.as_str().into()),
        ("number", Type::Text, |row| {
            row.invoice.number.clone().into()
        }),
        ("customer", Type::Text, |row| {
            row.invoice.customer.as_str().into()
        }),
        ("date", Type::Date, |row| day(row.payment.date)),
        ("currency", Type::Text, |row| {
            row.invoice.currency.code().into()
        }),
        ("amount", MONEY, |row| {
            money(row.payment.amount, row.invoice.currency)
        }),
        ("method", Type::Text, |row| word(&row.payment.method).into()),
        ("note", Type::Text, |row| row.payment.note.clone().into()),
    ];

    pub(super) fn invoices(context: &StartContext) -> OwnTable {
        paged(context, "invoices", SCOPE, INVOICES, rows::invoices)
    }

    pub(super) fn payments(context: &StartContext) -> OwnTable {
        paged(context, "invoice_payments", SCOPE, PAYMENTS, rows::payments)
    }
}

#[cfg(feature = "payouts")]
mod payouts {
    use super::{Column, MONEY, OwnTable, Scope, StartContext, Type, day, money, number, paged};
    use holdfast_payouts::rows::{self, PayoutRow};
    use holdfast_payouts_state::types::AttemptView;

    fn attempt(row: &PayoutRow) -> &AttemptView {
        &row.payout.attempts[0]
    }

    const PAYOUTS: &[Column<PayoutRow>] = &[
        ("sequence", Type::Int64, |row| number(row.sequence)),
        ("id", Type::Text, |row| row.payout.id.as_str().into()),
        ("status", Type::Text, |row| {
            row.payout.status.to_string().into()
        }),
        ("changed_at", Type::TimestampTz, |row| {
            number(i128::from(row.changed_at) * 1_000_000)
        }),
        ("currency", Type::Text, |row| {
            row.payout.currency.code().into()
        }),
        ("amount", MONEY, |row| {
            money(row.amount, row.payout.currency)
        }),
        ("fee", MONEY, |row| money(row.fee, row.payout.currency)),
        ("recipient", Type::Text, |row| {
            row.payout.recipient.clone().into()
        }),
        ("name", Type::Text, |row| {
            row.payout.payee.name.clone().into()
        }),
        ("reference", Type::Text, |row| {
            row.payout.reference.clone().into()
        }),
        ("source", Type::Text, |row| {
            row.payout.source.as_str().into()
        }),
        ("list", Type::Text, |row| row.payout.list.clone().into()),
        ("rail", Type::Text, |row| attempt(row).rail.as_str().into()),
        ("end_to_end", Type::Text, |row| {
            attempt(row).end_to_end.as_str().into()
        }),
        ("file", Type::Text, |row| attempt(row).file.clone().into()),
        ("arrives", Type::Date, |row| day(attempt(row).arrives)),
        ("is_debited", Type::Bool, |row| {
            attempt(row).is_debited.into()
        }),
        ("reason", Type::Text, |row| {
            attempt(row).reason.as_ref().map(ToString::to_string).into()
        }),
    ];

    pub(super) fn payouts(context: &StartContext) -> OwnTable {
        paged(
            context,
            "payouts",
            Scope::new("payouts:read"),
            PAYOUTS,
            rows::payouts,
        )
    }
}
