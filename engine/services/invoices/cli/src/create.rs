//! `engine invoices create`: creates a draft from a file and flags.

use super::{Connection, Failure, about, contents, print_json};
use clap::Args;
use holdfast_api::{Typed, typed::members};
use holdfast_host::Host;
use holdfast_invoice::sheet;
use holdfast_invoices::api::{self, GetInvoice, InvoiceRequest, Replace, ReplaceRequest};
use holdfast_invoices_state::types::Draft;
use holdfast_text::Charset;
use serde::Serialize;
use serde_json::{Map, Value};
use std::{
    io::{self, Write},
    path::{Path, PathBuf},
};

/// Create a draft invoice, or with --finalize or --send a finalised one
#[derive(Debug, Args)]
#[command(
    after_help = r#"A file in JSON may have everything that /openapi.json lists for InvoiceDraft:
  {"customer": "acme", "lines": [{"name": "Design", "quantity": 8, "unit": "hour", "price": "95.00", "tax": 19}],
   "discounts": [{"percent": 10}], "charges": [{"reason": "Shipping", "amount": "4.90"}]}
A spreadsheet has a row for each line, under headers such as Description, Quantity, Unit, Price, VAT and Discount."#
)]
pub struct Create {
    /// The invoice as JSON, or its lines as CSV or xlsx; `-` reads standard input
    file: Option<PathBuf>,
    /// An additional line, such as '{"name": "Design", "quantity": 8, "price": "95.00"}'
    #[arg(long = "line", value_name = "JSON", value_parser = |text: &str| serde_json::from_str::<Value>(text))]
    lines: Vec<Value>,
    #[command(flatten)]
    flags: Flags,
    #[command(flatten)]
    options: holdfast_tabular::Options,
    /// Update this draft; the given fields replace its current values
    #[arg(long, value_name = "ID")]
    replace: Option<String>,
}

/// The draft fields that flags can set. They take precedence over the file.
#[derive(Debug, Args, Serialize)]
struct Flags {
    /// The customer id
    #[arg(long, value_name = "ID")]
    customer: Option<String>,
    /// A client-chosen id; repeating the request with the same id creates only one invoice
    #[arg(long)]
    id: Option<String>,
    /// The default VAT for lines: a percentage, a rate id, or a category such as reverse-charge
    #[arg(long)]
    tax: Option<String>,
    /// Prices include VAT
    #[arg(long)]
    prices_include_tax: bool,
    /// The currency
    #[arg(long)]
    currency: Option<String>,
    /// The language
    #[arg(long, value_parser = ["en", "de", "fr"])]
    language: Option<String>,
    /// The invoice date [default: the date of finalisation]
    #[arg(long, value_name = "DATE")]
    issue_date: Option<String>,
    /// The due date
    #[arg(long, value_name = "DATE")]
    due_date: Option<String>,
    /// The delivery date [default: the invoice date]
    #[arg(long, value_name = "DATE")]
    delivery_date: Option<String>,
    /// The buyer's purchase order number
    #[arg(long, value_name = "TEXT")]
    order_reference: Option<String>,
    /// A note to the buyer
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    /// The invoice number series
    #[arg(long, value_name = "ID")]
    series: Option<String>,
    /// Finalise the invoice: assign its number, lock it, and book it in the ledger
    #[arg(long, alias = "finalise")]
    finalize: bool,
    /// Finalise the invoice and email it to the customer
    #[arg(long)]
    send: bool,
}

/// Reads the fields of a draft from JSON or a spreadsheet.
fn read(file: &Path, options: &holdfast_tabular::Options) -> Result<Map<String, Value>, Failure> {
    let bytes = contents(file)?;
    let text = holdfast_text::decode(&bytes, Charset::Utf8).ok();
    let first = text
        .as_ref()
        .map_or(&bytes[..], |text| text.as_bytes())
        .trim_ascii_start()
        .first()
        .copied();
    if matches!(first, Some(b'{' | b'['))
        || file
            .extension()
            .is_some_and(|end| end.eq_ignore_ascii_case("json"))
    {
        let names = options.values().map(|(name, _)| name);
        options.reject(&names, "JSON").map_err(about(file))?;
        let text = text.ok_or_else(|| about(file)("JSON must be encoded as UTF-8"))?;
        return match serde_json::from_str(&text).map_err(about(file))? {
            Value::Object(members) => Ok(members),
            lines @ Value::Array(_) => Ok(Map::from_iter([("lines".to_owned(), lines)])),
            _ => Err(about(file)(
                "expected one JSON object with `customer` and `lines`",
            )),
        };
    }
    let sheet = sheet::read_with(&bytes, options).map_err(about(file))?;
    if !sheet.ignored.is_empty() {
        eprintln!("note: ignored columns: {}", sheet.ignored.join(", "));
    }
    let mut draft = Draft::default();
    draft.add_sheet(sheet);
    let mut members = members(&draft);
    members.remove("customer");
    Ok(members)
}

impl Create {
    /// Builds the draft. `known` holds the fields of the draft being replaced.
    fn draft(&self, mut known: Map<String, Value>) -> Result<Draft, Failure> {
        let mut all = self
            .file
            .as_deref()
            .map(|file| read(file, &self.options))
            .transpose()?
            .unwrap_or_default();
        all.extend(
            members(&self.flags)
                .into_iter()
                .filter(|(_, value)| !matches!(value, Value::Null | Value::Bool(false))),
        );
        if !self.lines.is_empty()
            && let Value::Array(lines) = all.entry("lines").or_insert(Value::Array(Vec::new()))
        {
            lines.extend(self.lines.iter().cloned());
        }
        known.extend(all);
        let all = known;
        if !all.contains_key("lines") {
            return Err(Failure::Invalid(
                "an invoice needs lines: pass a file or --line".to_owned(),
            ));
        }
        if !all.contains_key("customer") {
            return Err(Failure::Invalid(
                "--customer is required: pass the customer id".to_owned(),
            ));
        }
        let all = Value::Object(all);
        let types = api::Create::OPERATION
            .types
            .expect("it is a typed operation");
        (types.check)(&all).map_err(Failure::Incomplete)?;
        Ok(serde_json::from_value(all).expect("it was checked"))
    }

    pub async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let client = connection.client(host).await?;
        let mut known = None;
        if let Some(invoice) = self.replace.clone() {
            known = client
                .ask::<GetInvoice>(&InvoiceRequest {
                    invoice,
                    ..InvoiceRequest::default()
                })
                .await?
                .draft;
        }
        let draft = self.draft(known.as_ref().map(members).unwrap_or_default())?;
        let invoice = match self.replace {
            Some(invoice) => {
                client
                    .ask::<Replace>(&ReplaceRequest { invoice, draft })
                    .await?
            }
            None => client.ask::<api::Create>(&draft).await?,
        };
        Ok(if connection.json {
            print_json(&invoice)
        } else {
            io::stdout().write_all(api::Create::show(&invoice).as_bytes())
        }?)
    }
}
