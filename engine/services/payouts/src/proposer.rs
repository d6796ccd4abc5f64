//! Proposes commands, for a client or for the worker.

use holdfast_api::{Backend, Consistency, Problem};
use holdfast_bank::{Importer, Trust};
use holdfast_bank_state::{command::Operation, line::Filter};
use holdfast_money::Date;
use holdfast_payouts_state::{
    apply::{BATCH_SIZE, Payouts},
    command::{Command, Done, Order},
    fact::Fact,
    formats::{ParsedResponse, Response},
    interlock::now,
    rails::{MAX_RECORDS, Timetable},
    store,
    types::{ImportedResponse, Rail, time},
};
use holdfast_statement::File;
use holdfast_tables::{
    Caller, Reader, TableService,
    rejection::{Applied, separated},
};
use std::collections::BTreeSet;

/// The maximum number of errors reported for a bank response.
const MAX_FAULTS: usize = 20;

/// Reads the tables, converting errors to `Problem`.
pub(crate) async fn read<T: Send + 'static>(
    backend: &Backend,
    consistency: Consistency,
    read: impl FnOnce(Reader<'_>) -> Applied<T> + Send + 'static,
) -> Result<T, Problem> {
    Ok(backend
        .read_tables(consistency, |tables| separated(read(tables)))
        .await??)
}

#[derive(Clone)]
pub(crate) struct Proposer<'a> {
    pub backend: &'a Backend,
    /// The client, for the audit log.
    pub caller: Option<Caller>,
    pub timetable: Timetable,
}

impl<'a> Proposer<'a> {
    pub fn new(backend: &'a Backend, caller: Option<Caller>) -> Self {
        Proposer {
            backend,
            caller,
            timetable: Timetable::default(),
        }
    }

    /// Drops the `Idempotency-Key`, which the commands of a multi-command request cannot share.
    pub fn in_parts(mut self) -> Self {
        self.caller
            .iter_mut()
            .for_each(|caller| caller.idempotency = None);
        self
    }

    /// Attaches the next departures of all rails, from now and from each of `days`.
    pub async fn timed(mut self, days: &BTreeSet<Date>) -> Result<Self, Problem> {
        let rails = self
            .backend
            .read_tables(Consistency::Linearizable, |tables| {
                store::records::<Rail>(tables, "", MAX_RECORDS)
            });
        self.timetable = Timetable::of(rails.await?.iter(), now(&self.backend.host), days);
        Ok(self)
    }

    /// Proposes a command with a byte payload. Returns its result, and whether it was replayed from an earlier request
    /// with the same idempotency key.
    pub async fn propose_with_bytes(
        &self,
        order: Order,
        bytes: Vec<u8>,
    ) -> Result<(Done, bool), Problem> {
        let command = Command {
            now: now(&self.backend.host),
            actor: self
                .caller
                .as_ref()
                .map(|caller| caller.actor.clone())
                .unwrap_or_default(),
            timetable: self.timetable.clone(),
            order,
            bytes: bytes.into(),
        };
        self.backend.begin_proposal()?;
        let proposed = self
            .backend
            .tables
            .propose::<Payouts>(self.caller.clone(), &command)
            .await;
        let proposed = proposed.map_err(|error| self.backend.not_applied(error))?;
        Ok((proposed.outcome?, proposed.replayed))
    }

    pub async fn propose(&self, order: Order) -> Result<Done, Problem> {
        Ok(self.propose_with_bytes(order, Vec::new()).await?.0)
    }

    /// Returns a proposer of the bank book's commands.
    pub fn importer(&self) -> Importer<'a> {
        let data = [(
            Payouts::SCHEMA.name.to_owned(),
            store::json(&self.timetable),
        )];
        Importer::new(self.backend, self.caller.clone(), data.into())
    }

    /// Imports a file from a bank. Idempotent.
    pub async fn import_response(
        self,
        id: String,
        name: &str,
        response: Response,
    ) -> Result<ImportedResponse, Problem> {
        let proposer = self.in_parts().timed(&BTreeSet::new()).await?;
        let mut record = ImportedResponse {
            id,
            name: name.to_owned(),
            read: time(now(&proposer.backend.host)),
            ..ImportedResponse::default()
        };
        let parsed = match response {
            Response::Facts(parsed) => parsed,
            Response::Statements(files) => proposer.import(files, &mut record).await?,
        };
        proposer.propose_facts(parsed, &mut record).await?;
        proposer
            .propose(Order::ResponseImported(record.clone()))
            .await?;

        // The file may have explained lines that were waiting.
        let service = Payouts::SCHEMA.name;
        let open = (proposer.backend).read_tables(Consistency::Stale, move |tables| {
            holdfast_bank_state::line::lines(tables, Filter::OpenInAccountsOf(service), 0, 1)
        });
        if !open.await?.is_empty() {
            let service = service.to_owned();
            proposer
                .importer()
                .propose(Operation::RematchRecent { service })
                .await?;
        }
        Ok(record)
    }

    /// Imports statements into the bank book, account by account, and counts their lines in `record`. Returns the facts
    /// that remain for this service.
    async fn import(
        &self,
        files: Vec<File>,
        record: &mut ImportedResponse,
    ) -> Result<ParsedResponse, Problem> {
        let mut parsed = ParsedResponse {
            format: files
                .first()
                .map(|file| file.format.to_string())
                .unwrap_or_default(),
            facts: Vec::new(),
            faults: Vec::new(),
        };
        for file in files.into_iter().flat_map(split_by_account) {
            match self
                .importer()
                .import(vec![file], None, Trust::KnownAccounts)
                .await?
            {
                Ok(import) => {
                    for result in import.results {
                        record.facts += 1;
                        record.new += u32::from(result.is_changed && !result.is_open);
                        record.unmatched += u32::from(result.is_open);
                    }
                }
                Err(rejection) => parsed.facts.push(Fact::Odd(rejection.words())),
            }
        }
        Ok(parsed)
    }

    /// Proposes facts, and counts them in `record`.
    async fn propose_facts(
        &self,
        parsed: ParsedResponse,
        record: &mut ImportedResponse,
    ) -> Result<(), Problem> {
        let ParsedResponse {
            format,
            mut facts,
            mut faults,
        } = parsed;
        if faults.len() > MAX_FAULTS {
            faults[MAX_FAULTS - 1] =
                format!("{} more records have faults", faults.len() + 1 - MAX_FAULTS);
            faults.truncate(MAX_FAULTS);
        }
        record.format = format;
        record.facts += facts.len() as u32;
        record.faults = faults;

        // Sorting facts by payout touches fewer table pages. The facts of one payout keep their order, as do those that
        // refer to none.
        if facts.len() > BATCH_SIZE {
            facts.sort_by_cached_key(|fact| {
                fact.end_to_end().map_or((true, String::new()), |end| {
                    (
                        false,
                        end.rsplit_once('-')
                            .map_or(end, |(code, _)| code)
                            .to_owned(),
                    )
                })
            });
        }
        let mut facts = facts.into_iter().peekable();
        while facts.peek().is_some() {
            let mut some = Vec::new();
            let mut weight = 0;
            while let Some(fact) = facts.next_if(|_| weight < BATCH_SIZE) {
                weight += weight_of(&fact);
                some.push(fact);
            }
            let done = self
                .propose(Order::Facts {
                    name: record.name.clone(),
                    facts: some,
                    id: record.id.clone(),
                })
                .await?;
            record.new += done.count;
            record.unmatched += done.left;
        }
        Ok(())
    }
}

/// Splits a file, so that an account which is not ours does not keep the others from being imported.
fn split_by_account(mut file: File) -> Vec<File> {
    let mut parts: Vec<File> = Vec::new();
    for statement in std::mem::take(&mut file.statements) {
        let is_same = |part: &&mut File| {
            let first = &part.statements[0];
            first.account == statement.account && first.currency == statement.currency
        };
        match parts.iter_mut().find(is_same) {
            Some(part) => part.statements.push(statement),
            None => {
                let mut part = file.clone();
                part.statements.push(statement);
                parts.push(part);
            }
        }
    }
    parts
}

/// Estimates the number of payouts that a fact concerns.
fn weight_of(fact: &Fact) -> usize {
    match fact {
        Fact::File { .. } => BATCH_SIZE / 2,
        Fact::Line(line) if line.ends.is_empty() && line.file.is_some() => BATCH_SIZE / 2,
        Fact::Line(line) => line.ends.len().max(1),
        _ => 1,
    }
}
