//! The node's experiments, with the flags and the column store as they see them.

use crate::{api::Api, config::NodeConfig, experiment_flags::tables, http::Planted};
use holdfast_experiments::{Guard, Lab, Refresh, Store};
use holdfast_flags_service::LiveFlags;

/// Gives the operations what they need, lets them hear of the flags' evaluations, and starts the watch over guardrails.
pub(crate) fn start(api: Api, config: &NodeConfig, planted: &Planted) -> Api {
    #[cfg(feature = "columns")]
    let store = api
        .part::<holdfast_columns::Columns>()
        .map(|columns| Box::new(stored::Tables(columns.clone())) as Box<dyn Store>);
    #[cfg(not(feature = "columns"))]
    let store: Option<Box<dyn Store>> = None;
    let lab = Lab::new(
        api.backend(),
        config.experiments.clone(),
        store,
        tables(planted),
    );
    let (flags, witness) = (
        api.part::<LiveFlags>()
            .expect("every node has flags")
            .clone(),
        lab.clone(),
    );
    flags.tell(Box::new(move |id, terms, context| {
        witness.witness(id, terms, context)
    }));
    let refresh = Refresh(Box::new(move || {
        let flags = flags.clone();
        // A node that cannot ask the cluster says so at the next evaluation.
        Box::pin(async move { drop(flags.ask().await) })
    }));
    api.with_part(Guard::start(&lab))
        .with_service(Some(lab))
        .with_part(refresh)
}

#[cfg(feature = "columns")]
mod stored {
    use crate::http::{Problem, ProblemKind as P};
    use holdfast_columns::{
        Columns,
        sql::{Array, Batch, ErrorKind, Result as Sql},
    };
    use holdfast_experiments::{Reading, Store, Table};
    use holdfast_host::BoxFuture;

    pub struct Tables(pub Columns);

    impl Store for Tables {
        fn append<'a>(&'a self, table: Table, csv: &'a [u8]) -> BoxFuture<'a, Result<(), Problem>> {
            Box::pin(async move {
                self.0
                    .append((table.name, table.columns), table.create, csv)
                    .await
                    .map_err(ours)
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
                    .map_err(ours)
            })
        }
    }

    /// Rewords a refusal that blames a statement, since no client has written it.
    fn ours(problem: Problem) -> Problem {
        match problem.kind {
            P::BadRequest => Problem::new(
                P::WrongStatus,
                format!(
                    "experiment_exposures or experiment_events was altered, and must get its columns back: {}",
                    problem.detail
                ),
            ),
            P::QuotaReached => Problem::new(
                P::QuotaReached,
                "this needs more memory than is left of columns.query_bytes: raise that",
            ),
            _ => problem,
        }
    }

    fn take(reading: &mut Reading, batch: &Batch) -> Sql<usize> {
        let (times, texts, values) = match &batch.columns[..] {
            [
                Array::Int(times),
                Array::Text(a),
                Array::Text(b),
                Array::Text(c),
            ] => (times, [a, b, c], None),
            [
                Array::Int(times),
                Array::Text(a),
                Array::Text(b),
                Array::Text(c),
                Array::Float(values),
            ] => (times, [a, b, c], Some(values)),
            _ => {
                return Err(ErrorKind::Exists.because(
                    "a table of the experiments has columns of other types than they need",
                ));
            }
        };
        for (row, time) in times.iter().enumerate() {
            let texts =
                texts.map(|column| column.get(row).and_then(|text| str::from_utf8(text).ok()));
            let value = values
                .filter(|_| !batch.columns[4].is_null(row))
                .map(|values| values.value(row));
            if let Some(time) = time {
                reading
                    .take(*time, texts, value)
                    .map_err(|why| ErrorKind::Exists.because(why))?;
            }
        }
        Ok(reading.bytes())
    }
}
