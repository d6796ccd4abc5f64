//! Turns statement files into commands, and proposes commands.

use crate::{Bank, legacy};
use holdfast_api::{Backend, Consistency, Problem};
use holdfast_bank_state::{
    account::{Balance, Directory},
    apply::SCHEMA,
    command::{
        AccountRef, Command, Extension, FileBatch, Imported, Operation, Report, RunningBalances,
    },
    json,
};
use holdfast_host::Disk;
use holdfast_money::Date;
use holdfast_statement::{File, Format, Line, Options, Statement};
use holdfast_tables::{
    Caller, Reader,
    rejection::{Applied, CommandError, not_found, separated},
};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

/// The maximum weight of one command. A line weighs its size in bytes, plus `LINE_WEIGHT`.
const MAX_WEIGHT: usize = 512 << 10;
const LINE_WEIGHT: usize = 400;
/// The maximum number of parts of a batch that is recognised in its sum. One command books them all.
const MAX_PARTS: usize = 10_000;

/// How far the source of a file is trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trust {
    /// The file may be for any account.
    Full,
    /// The file must be for an account whose number is known.
    KnownAccounts,
    /// On an account that a participant owns, the file counts as a notification, and that participant ignores it.
    Restricted,
}

/// The result of an import.
#[derive(Clone, Debug, Default)]
pub struct Import {
    /// The results of the lines and the balances.
    pub results: Vec<Imported>,
    /// The number of entries that moved no money.
    pub skipped: u32,
}

/// Proposes commands to the bank book.
pub struct Importer<'a> {
    backend: &'a Backend,
    caller: Option<Caller>,
    data: BTreeMap<String, String>,
}

impl Bank {
    /// Returns an importer with the data of all participants.
    pub async fn importer<'a>(
        &self,
        backend: &'a Backend,
        caller: Option<Caller>,
    ) -> Result<Importer<'a>, Problem> {
        let participants = self.participants.clone();
        let now = backend.host.unix_time().as_nanos();
        let data = backend.read_tables(Consistency::Linearizable, move |tables| {
            let data = participants.iter().map(|participant| {
                let data = participant.command_data(tables, now)?;
                Ok((participant.name().to_owned(), data))
            });
            data.collect()
        });
        Ok(Importer::new(backend, caller, data.await?))
    }

    /// Returns the options for reading a file of an account, or of the default account.
    pub async fn options(
        &self,
        backend: &Backend,
        account: Option<String>,
    ) -> Result<Options, Problem> {
        let participants = self.participants.clone();
        let saved = move |tables: Reader<'_>| -> Applied<_> {
            let directory = Directory::read(tables, &participants)?;
            if let Some(id) = account {
                let found = directory.by_id(&id);
                let found =
                    found.ok_or_else(|| not_found(format!("bank account `{id}` not found")))?;
                return Ok((found.currency, found.layout));
            }

            let currency = directory.default_currency();
            let default = directory.resolve(&AccountRef {
                id: None,
                number: None,
                currency,
                may_be_iban: true,
                must_be_known: false,
                is_restricted: false,
            });
            let layout = separated(default)?.map(|account| account.layout);
            Ok((currency, layout.unwrap_or_default()))
        };
        let read =
            backend.read_tables(Consistency::Linearizable, |tables| separated(saved(tables)));
        let (currency, layout) = read.await??;

        let mut options = Options::new(currency);
        options.table = table_options(&layout)?;
        Ok(options)
    }
}

/// Parses a saved layout.
pub(crate) fn table_options(
    layout: &BTreeMap<String, String>,
) -> Result<holdfast_tabular::Options, Problem> {
    let value = |name| Ok(layout.get(name).filter(|value| !value.is_empty()).cloned());
    holdfast_tabular::Options::parse(value, Problem::bad_request)
}

impl<'a> Importer<'a> {
    /// Creates an importer with the [data](holdfast_bank_state::participant::Participant::command_data) of the participants.
    pub fn new(
        backend: &'a Backend,
        caller: Option<Caller>,
        data: BTreeMap<String, String>,
    ) -> Importer<'a> {
        Importer {
            backend,
            caller,
            data,
        }
    }

    /// Proposes a command. Returns its result or its rejection, and whether an earlier request has applied it.
    async fn try_propose(
        &self,
        operation: Operation,
        extension: Option<Extension>,
    ) -> Result<(Result<Vec<Imported>, CommandError>, bool), Problem> {
        let mut data = self.data.clone();
        if let Some(extension) = extension {
            data.insert(SCHEMA.name.to_owned(), json(&extension));
        }
        let command = Command {
            now: self.backend.host.unix_time().as_nanos(),
            data,
            operation,
        };
        self.backend.begin_proposal()?;
        let tables = &self.backend.tables;
        let proposed = tables.propose::<Bank>(self.caller.clone(), &command).await;
        let proposed = proposed.map_err(|error| self.backend.not_applied(error))?;
        Ok((proposed.outcome, proposed.replayed))
    }

    /// Proposes a command. Returns its result, and whether an earlier request has applied it.
    pub async fn propose(&self, operation: Operation) -> Result<(Vec<Imported>, bool), Problem> {
        let extension = match operation {
            Operation::SetAccount { .. }
            | Operation::Prepare(_)
            | Operation::Booked(_)
            | Operation::BookAgain => None,
            _ => Some(Extension::Matching),
        };
        let (outcome, is_replayed) = self.try_propose(operation, extension).await?;
        Ok((outcome?, is_replayed))
    }

    /// Like [`propose`](Self::propose), for an operation that is an [`Extension`].
    pub(crate) async fn propose_extension(
        &self,
        extension: Extension,
    ) -> Result<(Vec<Imported>, bool), Problem> {
        let no_operation = Operation::Booked(Vec::new());
        let (outcome, is_replayed) = self.try_propose(no_operation, Some(extension)).await?;
        Ok((outcome?, is_replayed))
    }

    /// Imports files, or nothing if any of their accounts is rejected. Idempotent.
    pub async fn import(
        mut self,
        files: Vec<File>,
        account: Option<String>,
        trust: Trust,
    ) -> Result<Result<Import, CommandError>, Problem> {
        // The commands cannot share one idempotency key.
        if let Some(caller) = &mut self.caller {
            caller.idempotency = None;
        }
        let mut import = Import {
            results: Vec::new(),
            skipped: files.iter().map(|file| file.skipped).sum(),
        };
        let split = move |_: &mut dyn Disk| {
            let parts = files
                .into_iter()
                .flat_map(|file| split(file, &account, trust));
            Vec::from_iter(parts)
        };
        let parts = self.backend.host.blocking(split).await;

        let mut accounts = Vec::new();
        for part in &parts {
            if !accounts.contains(&part.account) {
                accounts.push(part.account.clone());
            }
        }
        loop {
            match self
                .try_propose(Operation::Prepare(accounts.clone()), None)
                .await?
                .0
            {
                Ok(steps) if steps.is_empty() => break,
                Ok(_) => {}
                Err(rejection) => return Ok(Err(rejection)),
            }
        }

        for part in parts.iter().filter(|part| !part.account.is_restricted) {
            let lines = part.lines.iter().map(|(_, report)| &report.line);
            let lines = lines.filter(|line| line.legacy_id.is_none());
            let lines = Vec::from_iter(lines.map(|line| (line.date, line.amount)));
            if lines.is_empty() {
                continue;
            }
            let currency = part.account.currency;
            let check =
                move |tables: Reader<'_>| separated(legacy::check_lines(tables, currency, &lines));
            if let Err(rejection) = self
                .backend
                .read_tables(Consistency::Linearizable, check)
                .await?
            {
                return Ok(Err(rejection));
            }
        }

        for mut part in parts {
            let batches = part.take_batches();
            for operation in part.into_operations() {
                import.results.extend(self.propose(operation).await?.0);
            }
            for extension in batches {
                import
                    .results
                    .extend(self.propose_extension(extension).await?.0);
            }
        }
        Ok(Ok(import))
    }
}

/// The lines and balances that one file has for one account.
struct Part {
    account: AccountRef,
    file: i64,
    lines: Vec<(u32, Report)>,
    balances: Vec<[Option<Balance>; 2]>,
    /// The itemised bookings, by their number in the file.
    batches: BTreeMap<u32, FileBatch>,
}

fn split(file: File, id: &Option<String>, trust: Trust) -> Vec<Part> {
    let mut parts: Vec<Part> = Vec::new();
    for statement in file.statements {
        let account = AccountRef {
            id: id.clone(),
            number: statement.account.clone(),
            currency: statement.currency,
            may_be_iban: !matches!(file.format, Format::Ofx | Format::Bai2),
            must_be_known: trust == Trust::KnownAccounts,
            is_restricted: trust == Trust::Restricted,
        };
        let index = parts.iter().position(|part| part.account == account);
        let index = index.unwrap_or_else(|| {
            parts.push(Part {
                account,
                file: 0,
                lines: Vec::new(),
                balances: Vec::new(),
                batches: BTreeMap::new(),
            });
            parts.len() - 1
        });
        parts[index].add(statement, file.format);
    }

    for part in &mut parts {
        // Other options may give other lines for the same bytes, so the lines identify the file too.
        let lines = part
            .lines
            .iter()
            .map(|(_, report)| (report.line.date, report.line.amount));
        let account = &part.account;
        let identity = (
            account.id.as_ref(),
            account.number.as_ref(),
            account.currency,
        );
        let content = holdfast_bank_state::json(&(identity, Vec::from_iter(lines)));
        part.file = xxh3_64(format!("{:x} {content}", file.hash).as_bytes()).cast_signed();
        // Banks may list the newest line first, but a reversal or a refund must follow its payment.
        part.lines.sort_by_key(|(_, Report { line, .. })| {
            (line.date, line.returned.is_some(), line.amount < 0)
        });
    }
    parts
}

impl Part {
    fn add(&mut self, mut statement: Statement, format: Format) {
        statement.lines.sort_by_key(|line| line.date);
        let lines = &statement.lines;
        let sum = (lines.iter()).fold(0_i64, |sum, line| sum.saturating_add(line.amount));
        let stated = statement.opening.map(|opening| opening.amount);
        let derived = statement
            .closing
            .map(|closing| closing.amount.saturating_sub(sum));

        if !statement.is_provisional && stated.or(derived).is_some() {
            let balance = |amount, date| Balance {
                amount,
                date,
                sequence: statement.sequence,
            };
            let last = statement.closing.map(|closing| closing.date);
            let last = last.max(lines.last().map(|line| line.date));
            let first = lines.first().map(|line| line.date).or(last);
            let first = first.or(statement.opening.map(|opening| opening.date));
            // In other formats, a statement without an opening balance is the last of several pages.
            let opening = stated.or(derived.filter(|_| format == Format::Ofx));
            let closing = statement.closing.map(|closing| closing.amount);
            let dated = |amount: Option<i64>, date: Option<Date>| Some(balance(amount?, date?));
            self.balances
                .push([dated(opening, first), dated(closing, last)]);
        }

        let opening = stated.or(derived).filter(|_| !statement.is_provisional);
        let balances = opening.map_or_else(Vec::new, |opening| running_balances(opening, lines));
        let mut balances = balances.into_iter();
        for mut line in statement.lines {
            let position = self.lines.len() as u32;
            if let Some(entry) = line.part_of.take() {
                let batch = self.batches.entry(entry.number).or_insert(FileBatch {
                    reference: entry.reference,
                    positions: Vec::new(),
                });
                batch.positions.push(position);
            }
            let report = Report {
                format: Some(format),
                line,
                is_provisional: statement.is_provisional,
                is_restricted: false,
                balances: balances.next(),
            };
            self.lines.push((position, report));
        }
    }

    /// Splits the lines into commands. The balances come last, once the lines that lead to them are stored.
    fn into_operations(self) -> Vec<Operation> {
        let mut chunks = vec![Vec::new()];
        let mut weight = 0;
        for (position, report) in self.lines {
            if weight >= MAX_WEIGHT {
                chunks.push(Vec::new());
                weight = 0;
            }
            weight += weight_of(&report.line);
            chunks
                .last_mut()
                .expect("there is one")
                .push((position, report));
        }

        let mut balances = self.balances;
        let last = chunks.len() - 1;
        let operation = |(index, lines)| Operation::Import {
            account: self.account.clone(),
            file: self.file,
            lines,
            balances: if index == last {
                std::mem::take(&mut balances)
            } else {
                Vec::new()
            },
        };
        chunks.into_iter().enumerate().map(operation).collect()
    }

    /// Returns the commands that record the itemised bookings. They refer to lines, and so must follow them.
    fn take_batches(&mut self) -> Vec<Extension> {
        let mut extensions = Vec::new();
        let batches = std::mem::take(&mut self.batches).into_values();
        let mut batches = (batches.filter(|batch| batch.positions.len() <= MAX_PARTS)).peekable();
        while batches.peek().is_some() {
            let mut parts = 0;
            let has_room = || {
                batches.next_if(|batch| {
                    parts += batch.positions.len();
                    parts <= MAX_PARTS
                })
            };
            extensions.push(Extension::Batches {
                account: self.account.clone(),
                file: self.file,
                batches: std::iter::from_fn(has_room).collect(),
            });
        }
        extensions
    }
}

/// Estimates the size of a line in a command, or the work of matching it if that is greater.
fn weight_of(line: &Line) -> usize {
    if line.end_to_end.is_empty() && line.batch.is_some() {
        return MAX_WEIGHT / 2;
    }
    LINE_WEIGHT * line.end_to_end.len().max(1) + line.text.len()
}

/// Returns the balances around each line. The lines are sorted by date.
fn running_balances(mut balance: i64, lines: &[Line]) -> Vec<RunningBalances> {
    let mut all = Vec::new();
    for day in lines.chunk_by(|line, next| line.date == next.date) {
        let start = balance;
        let end = (day.iter()).fold(start, |sum, line| sum.saturating_add(line.amount));
        for line in day {
            all.push(RunningBalances {
                start,
                before: balance,
                end,
            });
            balance = balance.saturating_add(line.amount);
        }
    }
    all
}
