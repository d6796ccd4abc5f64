//! Imports a list of payouts. All rows are validated before any payout is created, and re-imported rows are
//! deduplicated.

use super::payouts::{SpecError, checked, currencies};
use crate::{
    Books,
    proposer::{Proposer, read},
};
use bytes::Bytes;
use holdfast_api::{Consistency, Problem, ProblemKind as P};
use holdfast_banking::list::{self, Row};
use holdfast_money::{Currency, Date};
use holdfast_payouts_state::{
    apply::BATCH_SIZE,
    check::{self, Candidate},
    command::{Order, PayoutSpec},
    formats, ids,
    interlock::now,
    plan::{Plan, Planner},
    rails::Timetable,
    store::{self, Ordered, json},
    types::{Amount, Payee, Speed, time},
};
use holdfast_tables::{
    Reader, SqlError,
    rejection::{Applied, separated},
};
use holdfast_text::words;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The maximum number of invalid rows listed in an error.
const MAX_FAULTS: usize = 20;

/// Client-supplied defaults for all rows. A row's own cells take precedence.
#[derive(Clone, Debug, Default)]
pub(super) struct Options {
    pub currency: Option<Currency>,
    pub name: Option<String>,
    pub rail: Option<String>,
    pub source: Option<String>,
    pub speed: Option<Speed>,
    pub on: Option<Date>,
    pub is_only_new: bool,
    pub is_dry_run: bool,
    pub table: holdfast_tabular::Options,
}

/// The result of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutImport")]
pub struct ImportReply {
    /// The list id, used to approve, cancel and list its payouts.
    pub list: String,
    /// Whether the request was a dry run, which creates no payouts.
    pub is_dry_run: bool,
    /// The number of new payouts.
    pub new: u32,
    /// The number of new payouts that need approval.
    pub awaiting_approval: u32,
    /// The number of rows that were already imported. They are not paid again.
    pub known: u32,
    /// The number of already imported rows that have an explicit id, so that a new run name does not pay them again.
    pub known_by_id: u32,
    /// The number of already imported rows whose payouts were cancelled, failed or were returned.
    pub known_unpaid: u32,
    /// The new payouts, grouped by rail and send time.
    pub departures: Vec<Departing>,
    /// The headers of the ignored columns.
    pub ignored: Vec<String>,
}

/// The payouts of a list that are sent together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutDeparture")]
pub struct Departing {
    /// The rail.
    pub rail: String,
    /// The time at which their file is scheduled to be written.
    pub departs: String,
    /// The expected date of arrival at the recipients' banks.
    pub arrives: Date,
    /// The number of payouts.
    pub payouts: u32,
    /// The total amount.
    pub total: Amount,
    /// The currency.
    pub currency: Currency,
}

/// A row converted to a payout.
struct Item {
    row: usize,
    /// Whether the id is a hash of the row's content, because the row has none of its own.
    is_derived: bool,
    spec: PayoutSpec,
}

/// The result of checking rows against the tables.
#[derive(Default)]
struct Checked {
    new: Vec<PayoutSpec>,
    faults: Vec<String>,
    known: u32,
    known_by_id: u32,
    unpaid: u32,
    /// Rows without an id that were imported by another list: their count, the first row number, and that list.
    of_other_list: Option<(u32, usize, String)>,
    awaiting_approval: u32,
    departures: BTreeMap<(String, i64), (Date, u32, i64, Currency)>,
}

fn invalid_rows(mut faults: Vec<String>) -> Problem {
    faults.truncate(MAX_FAULTS);
    Problem::bad_request(format!("nothing was imported:\n{}", faults.join("\n")))
}

fn item(
    row: Row,
    options: &Options,
    seen: &mut BTreeMap<String, usize>,
) -> Result<Item, SpecError> {
    let Row {
        name,
        iban,
        bic,
        routing,
        account,
        savings,
        is_company,
        street,
        postcode,
        town,
        region,
        country,
        ..
    } = row;
    let (routing, account_number) =
        if iban.is_some() && row.currency != Currency::USD || account.is_none() {
            (None, None)
        } else {
            (routing, account)
        };
    let iban = iban.filter(|_| account_number.is_none());
    let payee = Payee {
        name,
        iban,
        bic,
        routing,
        account_number,
        savings,
        company: is_company,
        street,
        postcode,
        town,
        region,
        country,
    };
    let recipient = row
        .recipient
        .filter(|_| payee.iban.is_none() && payee.account_number.is_none());
    let payee = if recipient.is_some() {
        Payee::default()
    } else {
        payee.normalized_texts()?
    };
    let is_derived = row.id.is_none();
    let id = row.id.unwrap_or_else(|| {
        // These ids are persisted, so the hash inputs and their order must not change.
        let to = recipient.clone().unwrap_or_else(|| payee.key());
        let day = row.date.map(|day| day.to_string()).unwrap_or_default();
        let reference = words(row.reference.as_deref().unwrap_or_default()).join(" ");
        format!(
            "L-{}",
            ids::hashed(&[
                &to,
                &row.amount.to_string(),
                row.currency.code(),
                &reference,
                &day
            ])
        )
    });
    if let Some(twin) = seen.insert(id.to_ascii_uppercase(), row.number) {
        let remedy = if is_derived {
            "different references"
        } else {
            "ids that differ in more than letter case"
        };
        return Err(SpecError::Duplicate { row: twin, remedy });
    }
    let spec = PayoutSpec {
        id: Some(id),
        amount: row.amount,
        currency: row.currency,
        reference: row.reference,
        source: options.source.clone(),
        rail: row
            .rail
            .map(|rail| rail.to_lowercase().replace([' ', '_'], "-"))
            .or(options.rail.clone()),
        speed: options.speed,
        on: row.date.or(options.on),
        arrive_by: None,
        run: options
            .name
            .as_deref()
            .map(|name| name.trim().to_lowercase())
            .filter(|name| !name.is_empty()),
        recipient,
        payee,
    };
    Ok(Item {
        row: row.number,
        is_derived,
        spec,
    })
}

/// Parses the rows. Also returns a reply with the list id and the ignored columns.
fn items(
    bytes: &[u8],
    usual: &[Currency],
    options: &Options,
    check: impl Fn(PayoutSpec) -> Result<PayoutSpec, SpecError>,
) -> Result<(Vec<Item>, ImportReply), Vec<String>> {
    let list = list::read_with(bytes, usual, &options.table)
        .map_err(|faults| faults.iter().map(ToString::to_string).collect::<Vec<_>>())?;
    let mut seen = BTreeMap::new();
    let mut items = Vec::new();
    let mut faults = Vec::new();
    let mut content = String::new();
    for row in list.rows {
        let number = row.number;
        match item(row, options, &mut seen).and_then(|item| {
            Ok(Item {
                spec: check(item.spec)?,
                ..item
            })
        }) {
            Ok(item) => {
                content += &formats::hash(json(&item.spec).as_bytes());
                items.push(item);
            }
            Err(reason) => faults.push(format!("row {number}: {reason}")),
        }
    }
    // Inserting in id order touches fewer table pages. A short list keeps its original order in the file.
    if items.len() > BATCH_SIZE {
        items.sort_unstable_by(|left, other| left.spec.id.cmp(&other.spec.id));
    }
    let reply = ImportReply {
        list: formats::hash(content.as_bytes()).to_ascii_uppercase(),
        ignored: list.ignored,
        is_dry_run: options.is_dry_run,
        ..ImportReply::default()
    };
    if faults.is_empty() {
        Ok((items, reply))
    } else {
        Err(faults)
    }
}

/// Finds the existing payout for a row without an id. The first run that contains the row uses its content hash as the
/// id. A run with a different name pays it again, under an id derived from that name.
fn known_row(tables: Reader<'_>, spec: &mut PayoutSpec) -> Result<Option<i64>, SqlError> {
    let id = spec.id.as_deref().unwrap_or_default();
    match (store::row_id_of(tables, id)?, &spec.run) {
        (Some(first), Some(run)) if store::ordered(tables, first)?.spec.run != spec.run => {
            let id = format!("L-{}", ids::hashed(&[id, run]));
            store::row_id_of(tables, spec.id.insert(id))
        }
        (first, _) => Ok(first),
    }
}

/// Returns true if a new row would be held as a duplicate of another payout for the same bill.
fn is_duplicate(
    tables: Reader<'_>,
    spec: &PayoutSpec,
    plan: &Plan,
    list: &str,
) -> Result<bool, SqlError> {
    let ordered = Ordered {
        spec: spec.clone(),
        maker: String::new(),
        list: Some(list.to_owned()),
    };
    let candidate = Candidate {
        id: i64::MAX,
        arrives: plan.slot.arrives.number(),
        payee: &plan.payee,
        ordered: &ordered,
    };
    Ok(check::duplicate(tables, &candidate)?.is_some())
}

impl Checked {
    fn add(
        mut self,
        tables: Reader<'_>,
        timetable: Timetable,
        list: &str,
        items: Vec<Item>,
    ) -> Applied<Checked> {
        let planner = Planner::new(tables, timetable)?;
        for Item {
            row,
            is_derived,
            mut spec,
        } in items
        {
            let known = if is_derived {
                Ok(known_row(tables, &mut spec)?)
            } else {
                planner.known(&spec)
            };
            let planned = known.and_then(|known| {
                known.map_or_else(|| planner.plan(&spec).map(Ok), |row_id| Ok(Err(row_id)))
            });
            match separated(planned)? {
                Err(invalid_rows) if self.faults.len() < MAX_FAULTS => self
                    .faults
                    .push(format!("row {row}: {}", invalid_rows.words())),
                Err(_) => {}
                Ok(Err(row_id)) => {
                    self.known += 1;
                    self.known_by_id += u32::from(!is_derived);
                    self.unpaid += u32::from(
                        store::attempts_of(tables, row_id)?
                            .iter()
                            .all(|attempt| attempt.status.is_unpaid()),
                    );
                    if let Some(other) = store::ordered(tables, row_id)?
                        .list
                        .filter(|other| is_derived && other != list)
                    {
                        self.of_other_list.get_or_insert((0, row, other)).0 += 1;
                    }
                }
                Ok(Ok(plan)) => {
                    self.awaiting_approval +=
                        u32::from(plan.needs > 0 || is_duplicate(tables, &spec, &plan, list)?);
                    let (_, count, total, _) = self
                        .departures
                        .entry((plan.rail, plan.slot.departs))
                        .or_insert((plan.slot.arrives, 0, 0, spec.currency));
                    *count += 1;
                    *total = total.saturating_add(spec.amount);
                    self.new.push(spec);
                }
            }
        }
        Ok(self)
    }
}

pub(super) async fn import(
    proposer: Proposer<'_>,
    books: std::sync::Arc<dyn Books>,
    bytes: Bytes,
    options: Options,
) -> Result<ImportReply, Problem> {
    let backend = proposer.backend;
    let is_only_new = options.is_only_new;
    let own = read(backend, Consistency::Linearizable, currencies).await?;
    let now = now(&backend.host);
    let usual = options.currency.map_or(own, |currency| vec![currency]);
    let items = backend
        .host
        .blocking(move |_| items(&bytes, &usual, &options, |spec| checked(spec, &*books, now)));
    let (items, mut reply) = items.await.map_err(invalid_rows)?;
    let proposer = proposer
        .in_parts()
        .timed(
            &items
                .iter()
                .filter_map(|item| item.spec.on)
                .filter(|on| on.number() >= now / 86_400 - 1)
                .collect(),
        )
        .await?;
    let mut items = items.into_iter().peekable();
    let mut all = Checked::default();
    while items.peek().is_some() {
        let some = items.by_ref().take(BATCH_SIZE).collect();
        let timetable = proposer.timetable.clone();
        let list = reply.list.clone();
        all = read(backend, Consistency::Stale, move |tables| {
            all.add(tables, timetable, &list, some)
        })
        .await?;
    }
    if !all.faults.is_empty() {
        return Err(invalid_rows(all.faults));
    }
    if let Some((count, row, other)) = all
        .of_other_list
        .filter(|_| !all.new.is_empty() && !is_only_new)
    {
        return Err(Problem::new(
            P::WrongStatus,
            format!(
                "nothing was imported: {count} rows, such as row {row}, were already imported with list {other}. If \
                 this is a corrected version of that list, cancel the incorrect payouts and pass --only-new. To pay \
                 all rows again, give this run a --name"
            ),
        ));
    }
    reply.new = all.new.len() as u32;
    reply.known = all.known;
    reply.awaiting_approval = all.awaiting_approval;
    reply.known_by_id = all.known_by_id;
    reply.known_unpaid = all.unpaid;
    for ((rail, departs), (arrives, payouts, total, currency)) in all.departures {
        reply.departures.push(Departing {
            rail,
            departs: time(departs),
            arrives,
            payouts,
            total: Amount::of(total, currency),
            currency,
        });
    }
    let mut specs = all.new.into_iter().peekable();
    let mut ordered = 0;
    while specs.peek().is_some() && !reply.is_dry_run {
        let some = specs.by_ref().take(BATCH_SIZE).collect();
        let done = proposer
            .propose(Order::Create {
                specs: some,
                list: Some((reply.list.clone(), specs.len())),
            })
            .await;
        ordered += done
            .map_err(|problem| partial_import_problem(problem, ordered))?
            .count;
    }
    Ok(reply)
}

/// Rewrites an error to report that part of the list was already imported.
fn partial_import_problem(problem: Problem, ordered: u32) -> Problem {
    match ordered {
        0 => problem,
        _ => Problem::new(
            P::OutcomeUnknown,
            format!(
                "the import failed after creating at least {ordered} payouts: {}. Import the same list again to create the rest",
                problem.detail
            ),
        ),
    }
}
