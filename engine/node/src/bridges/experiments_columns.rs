//! Stores the exposures and events of experiments in the column store.

use holdfast_api::{Problem, ProblemKind as P, launch::StartContext};
use holdfast_columns::Columns;
use holdfast_experiments::{Reading, Store, Table};
use holdfast_host::BoxFuture;
use holdfast_sql::{Array, Batch, ErrorKind, Result as Sql};

pub(crate) fn connect(context: &mut StartContext) {
    if let Some(columns) = context.part().cloned() {
        let store: Box<dyn Store> = Box::new(Tables(columns));
        context.setup.resources.insert(store);
    }
}

struct Tables(Columns);

impl Store for Tables {
    fn append<'a>(&'a self, table: Table, csv: &'a [u8]) -> BoxFuture<'a, Result<(), Problem>> {
        Box::pin(async move {
            self.0
                .append((table.name, table.columns), table.create, csv)
                .await
                .map_err(reword)
        })
    }

    fn scan<'a>(
        &'a self,
        query: &'a str,
        reading: Box<Reading>,
    ) -> BoxFuture<'a, Result<Box<Reading>, Problem>> {
        Box::pin(async move {
            self.0
                .fold(query, reading, |reading, batch| take(reading, batch))
                .await
                .map_err(reword)
        })
    }
}

/// Rewords an error about an internal statement, which the client did not write.
fn reword(problem: Problem) -> Problem {
    match problem.kind {
        P::QuotaReached => Problem::new(
            P::QuotaReached,
            "the query needs more memory than columns.query_bytes has left: raise that limit",
        ),
        _ => problem,
    }
}

fn text(cell: Option<&[u8]>) -> Option<&str> {
    str::from_utf8(cell?).ok()
}

fn take(reading: &mut Reading, batch: &Batch) -> Sql<usize> {
    let type_error =
        || ErrorKind::Exists.because("an experiments table has columns of the wrong type");
    let [
        Array::Int(times),
        Array::Text(a),
        Array::Text(b),
        Array::Text(c),
        rest @ ..,
    ] = &batch.columns[..]
    else {
        return Err(type_error());
    };
    let (values, rest) = match rest {
        [Array::Float(values), rest @ ..] => (Some(values), rest),
        _ => (None, rest),
    };
    let mut added = [None; 2];
    for (slot, column) in added.iter_mut().zip(rest) {
        let Array::Text(column) = column else {
            return Err(type_error());
        };
        *slot = Some(column);
    }
    for (row, time) in times.iter().enumerate() {
        let texts = [a, b, c].map(|column| text(column.get(row)));
        let added = added.map(|column| text(column?.get(row)));
        let value = values
            .filter(|_| !batch.columns[4].is_null(row))
            .map(|values| values.value(row));
        if let Some(time) = time {
            reading
                .take_wide(*time, texts, value, added)
                .map_err(|reason| ErrorKind::Exists.because(reason))?;
        }
    }
    Ok(reading.bytes())
}
