//! Runs scripts on documents: to compute a value from their fields, or to change their source.

use super::{Run, Script};
use holdfast_fulltext::{Action, Address, Encoding, Error, Key, Kind, Search, source};
use serde_json::{Value, json};

/// The fields that a script reads, for a set of documents.
pub(in crate::elastic) struct Columns<'a> {
    search: Search<'a>,
    script: &'a Script,
    /// The values of each field, sorted by document.
    values: Vec<Vec<(Address, Value)>>,
}

impl<'a> Columns<'a> {
    /// Reads the fields for sorted documents.
    pub fn read(
        search: Search<'a>,
        script: &'a Script,
        documents: &[Address],
    ) -> Result<Columns<'a>, Error> {
        let column = |name: &String| -> Result<Vec<(Address, Value)>, Error> {
            let field = search
                .groupable(name)?
                .ok_or_else(|| format!("[script] reads the unknown field [{name}]"))?;
            let value = |key: &Key| match field.kind {
                Kind::Boolean => (*key == Key::Whole(1)).into(),
                Kind::Date => json!({"millis": field.measure(key).map(|millis| millis as i64)}),
                _ => field.decode(key),
            };
            Ok(search
                .keys(name, documents)?
                .iter()
                .map(|(address, key)| (*address, value(key)))
                .collect())
        };
        Ok(Columns {
            search,
            script,
            values: script.fields.iter().map(column).collect::<Result<_, _>>()?,
        })
    }

    /// Runs the script on one of the documents.
    pub fn evaluate(&self, address: Address, score: f32) -> Result<Value, Error> {
        let own = |values: &'_ Vec<(Address, Value)>| -> Value {
            let from = values[values.partition_point(|(other, _)| *other < address)..].iter();
            from.take_while(|(other, _)| *other == address)
                .map(|(_, value)| value.clone())
                .collect()
        };
        let compare = |function: &str, vector: &Value, field: &str| {
            self.compare(address, function, vector, field)
        };
        let mut run = Run {
            vectors: Some(&compare),
            ..self.script.begin()
        };
        run.variables.insert(
            "doc".to_owned(),
            self.script
                .fields
                .iter()
                .zip(self.values.iter().map(own))
                .collect(),
        );
        run.variables
            .insert("_score".to_owned(), f64::from(score).into());
        Ok(run.result()?)
    }

    /// Like [`evaluate`](Self::evaluate), for a script that must give a number.
    pub fn number(&self, address: Address, score: f32) -> Result<f64, Error> {
        let value = self.evaluate(address, score)?;
        Ok(value
            .as_f64()
            .ok_or_else(|| format!("[script] must give a finite number, but gave [{value}]"))?)
    }

    fn compare(
        &self,
        address: Address,
        function: &str,
        vector: &Value,
        name: &str,
    ) -> Result<f64, String> {
        let field = self.search.0[address.view()].definition.known(name)?;
        if field.encoding() != Encoding::Vector {
            return Err(field.rejects(&format!("[{function}] requires a [dense_vector]")));
        }
        let own = self
            .search
            .vector(field, address)
            .map_err(|error| error.message)?;
        let own = own
            .ok_or_else(|| format!("a document has no vector in [{name}]; filter with [exists]"))?;
        let given = vector
            .as_array()
            .filter(|given| given.len() == own.len() && given.iter().all(Value::is_number));
        let given = given
            .ok_or_else(|| format!("[{function}] requires a list of {} numbers", own.len()))?;

        let sum = |term: fn(f64, f64) -> f64| {
            given
                .iter()
                .filter_map(Value::as_f64)
                .zip(&own)
                .map(|(x, y)| term(x, (*y).into()))
                .sum::<f64>()
        };
        Ok(match function {
            "dotProduct" => sum(|x, y| x * y),
            "cosineSimilarity" => {
                sum(|x, y| x * y) / (sum(|x, _| x * x) * sum(|_, y| y * y)).sqrt()
            }
            "l1norm" => sum(|x, y| (x - y).abs()),
            "l2norm" => sum(|x, y| (x - y).powi(2)).sqrt(),
            _ => return Err(format!("function [{function}] is not supported")),
        })
    }
}

/// Runs an update script on a document. Returns the action that it chooses, or `None` to leave the document as it is.
pub(in crate::elastic) fn update(
    script: &Script,
    index: &str,
    id: &str,
    source: &str,
    operation: &str,
    now: i64,
) -> Result<Option<Action>, String> {
    let old: Value = source
        .parse()
        .map_err(|error| format!("[script] cannot read the document: {error}"))?;
    let mut run = script.begin();
    run.variables.insert(
        "ctx".to_owned(),
        json!({"_source": old, "op": operation, "_index": index, "_id": id, "_now": now}),
    );
    run.result()?;

    let context = &run.variables["ctx"];
    if context["_index"] != index
        || context["_id"] != id
        || context.as_object().is_none_or(|members| members.len() != 5)
    {
        return Err("[script] can change only [ctx._source] and [ctx.op]".to_owned());
    }
    match context["op"].as_str() {
        Some("none" | "noop") => Ok(None),
        Some("delete") => Ok(Some(Action::Delete)),
        Some("index" | "create") => Ok(Some(Action::Put(rewritten(
            source,
            &old,
            &context["_source"],
        )))),
        _ => Err(format!(
            "[ctx.op] must be [index], [noop] or [delete], not {}",
            context["op"]
        )),
    }
}

/// Returns the JSON of `new`. Members that equal those of `old` keep their text and their order.
fn rewritten(json: &str, old: &Value, new: &Value) -> String {
    match (old, new, source::members(json)) {
        _ if old == new => json.to_owned(),
        (Value::Object(before), Value::Object(after), Ok(members)) => {
            let kept = members.iter().filter_map(|(name, json)| {
                Some((
                    &**name,
                    rewritten(json, before.get(&**name)?, after.get(&**name)?),
                ))
            });
            let added = after
                .iter()
                .filter(|(name, _)| !before.contains_key(*name))
                .map(|(name, value)| (name.as_str(), value.to_string()));
            source::object(kept.chain(added))
        }
        _ => new.to_string(),
    }
}
