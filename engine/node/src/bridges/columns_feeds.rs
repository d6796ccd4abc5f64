//! Offers the data of other services for publishing to Delta Lake.

use super::columns_tables::tables;
use holdfast_api::launch::StartContext;
use holdfast_columns::{
    OwnTable,
    publish::{Changes, Feed},
};
use holdfast_sql::Value;

/// The tables of the schema `holdfast` that can be published.
pub(crate) const NAMES: &[&str] = &[
    "bank_lines",
    "invoice_payments",
    "invoices",
    "ledger_transfers",
    "payouts",
    "predictions",
];

pub(crate) fn connect(context: &mut StartContext) {
    let tables = tables(context).into_iter();
    let feeds = tables.filter(|table| NAMES.contains(&table.name)).map(feed);
    #[cfg(feature = "models")]
    let feeds = feeds.chain(context.part().cloned().map(predictions::feed));
    let feeds: Vec<Feed> = feeds.collect();
    context.setup.resources.insert(feeds);
}

/// Converts a table that is paged by its first column, an ascending integer.
fn feed(table: OwnTable) -> Feed {
    let changes = match table.name {
        "ledger_transfers" => Changes::Appended,
        _ => Changes::InPlace,
    };
    Feed::new(table.name, table.fields, changes, move |cursor| {
        let last = cursor.and_then(|key| key.parse().ok());
        let page = (table.page)(last.map(|key| vec![Value::Int(key)]));
        Box::pin(async move {
            let rows = page.await?;
            let next = rows.last().map_or(0, |row| row[0].int());
            Ok((rows, next.to_string()))
        })
    })
}

#[cfg(feature = "models")]
mod predictions {
    use super::{Changes, Feed, Value};
    use holdfast_api::parse_rfc3339;
    use holdfast_models::{Prediction, Server};
    use holdfast_sql::{Field, Type};
    use std::sync::Arc;

    const COLUMNS: [(&str, Type); 9] = [
        ("model", Type::Text),
        ("id", Type::Text),
        ("time", Type::TimestampTz),
        ("version", Type::Int64),
        ("shadow_of", Type::Int64),
        ("request", Type::Text),
        ("rows", Type::Int64),
        ("inputs", Type::Text),
        ("outputs", Type::Text),
    ];

    fn row((model, prediction): (String, Prediction)) -> Vec<Value> {
        let number = |number: u64| Value::Int(number.into());
        let json = |tensors| serde_json::Value::Array(tensors).to_string().into();
        let time = parse_rfc3339(&prediction.time);
        vec![
            model.into(),
            prediction.id.into(),
            time.map(|time| number(time.as_nanos() / 1000)).into(),
            number(prediction.version),
            prediction.shadow_of.map(number).into(),
            prediction.request.into(),
            number(prediction.rows as u64),
            json(prediction.inputs),
            json(prediction.outputs),
        ]
    }

    pub(super) fn feed(server: Arc<Server>) -> Feed {
        let fields = COLUMNS.map(|(name, ty)| Field::new(name, ty)).into();
        Feed::new("predictions", fields, Changes::Appended, move |cursor| {
            let server = server.clone();
            Box::pin(async move {
                let (predictions, next) = server.predictions_after(cursor).await?;
                Ok((predictions.into_iter().map(row).collect(), next))
            })
        })
    }
}
