//! `engine invoices create`: a draft from a file and from flags.

use super::{Connection, Failure, about, contents, print_json};
use clap::Args;
use holdfast_api::{Typed, typed::members};
use holdfast_host::Host;
use holdfast_invoice::sheet;
use holdfast_invoices::{
    api::{self, GetInvoice, InvoiceRequest, Replace, ReplaceRequest},
    types::Draft,
};
use serde::Serialize;
use serde_json::{Map, Value};
use std::{
    io::{self, Write},
    path::{Path, PathBuf},
};

/// Make a draft, or with --finalize or --send an invoice that is final at once
#[derive(Debug, Args)]
#[command(
    after_help = r#"A file in JSON may have everything that /openapi.json lists for InvoiceDraft:
  {"customer": "acme", "lines": [{"name": "Design", "quantity": 8, "unit": "hour", "price": "95.00", "tax": 19}],
   "discounts": [{"percent": 10}], "charges": [{"reason": "Shipping", "amount": "4.90"}]}
A spreadsheet has a row for each line, under headers such as Description, Quantity, Unit, Price, VAT and Discount."#
)]
pub struct Create {
    /// The invoice in JSON, or its lines in CSV or xlsx; `-` reads standard input
    file: Option<PathBuf>,
    /// A further line, such as '{"name": "Design", "quantity": 8, "price": "95.00"}'
    #[arg(long = "line", value_name = "JSON", value_parser = |text: &str| serde_json::from_str::<Value>(text))]
    lines: Vec<Value>,
    #[command(flatten)]
    flags: Flags,
    #[command(flatten)]
    options: holdfast_tabular::Options,
    /// Change this draft: what is given replaces what it has
    #[arg(long, value_name = "ID")]
    replace: Option<String>,
}

/// The members of a draft that flags set, before those of the file.
#[derive(Debug, Args, Serialize)]
struct Flags {
    /// The id of the customer
    #[arg(long, value_name = "ID")]
    customer: Option<String>,
    /// An id of your choice; the same request with the same id makes one invoice
    #[arg(long)]
    id: Option<String>,
    /// The VAT of lines that name none: a percentage, the id of a rate, or a category such as reverse-charge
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
    /// The date of the invoice [default: the day on which it is finalised]
    #[arg(long, value_name = "DATE")]
    issue_date: Option<String>,
    /// The day by which it must be paid
    #[arg(long, value_name = "DATE")]
    due_date: Option<String>,
    /// The day of the delivery [default: its date]
    #[arg(long, value_name = "DATE")]
    delivery_date: Option<String>,
    /// The number of the buyer's order
    #[arg(long, value_name = "TEXT")]
    order_reference: Option<String>,
    /// A text for the buyer
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    /// The series of its number
    #[arg(long, value_name = "ID")]
    series: Option<String>,
    /// Give it its number, freeze it, and book it
    #[arg(long, alias = "finalise")]
    finalize: bool,
    /// Finalise it and mail it to the customer
    #[arg(long)]
    send: bool,
}

/// Reads the members of a draft from JSON or from a spreadsheet.
fn read(file: &Path, options: &holdfast_tabular::Options) -> Result<Map<String, Value>, Failure> {
    let bytes = contents(file)?;
    let text = holdfast_text::decode_unicode(bytes.to_vec()).ok();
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
        let text = text.ok_or_else(|| about(file)("JSON must be UTF-8: save it so"))?;
        return match serde_json::from_str(&text).map_err(about(file))? {
            Value::Object(members) => Ok(members),
            lines @ Value::Array(_) => Ok(Map::from_iter([("lines".to_owned(), lines)])),
            _ => Err(about(file)(
                "it must be one object with `customer` and `lines`",
            )),
        };
    }
    let sheet = sheet::read_with(&bytes, options).map_err(about(file))?;
    if !sheet.ignored.is_empty() {
        eprintln!(
            "note: these columns are not used: {}",
            sheet.ignored.join(", ")
        );
    }
    let mut draft = Draft::default();
    draft.add_sheet(sheet);
    let mut members = members(&draft);
    members.remove("customer");
    Ok(members)
}

impl Create {
    /// Makes the draft. `known` has the members of the one that it replaces.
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
                "an invoice needs lines: give a file with them, or --line".to_owned(),
            ));
        }
        if !all.contains_key("customer") {
            return Err(Failure::Invalid(
                "--customer must name the customer's id".to_owned(),
            ));
        }
        let (all, types) = (
            Value::Object(all),
            api::Create::OPERATION
                .types
                .expect("it is a typed operation"),
        );
        (types.check)(&all).map_err(Failure::Incomplete)?;
        Ok(serde_json::from_value(all).expect("it was checked"))
    }

    pub async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let (client, mut known) = (connection.client(host).await?, None);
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
        Ok(match connection.json {
            true => print_json(&invoice),
            false => io::stdout().write_all(api::Create::show(&invoice).as_bytes()),
        }?)
    }
}
