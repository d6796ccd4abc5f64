//! Runs scripts on documents: to compute a value from their fields, or to change their source.

use super::{
    Outcome, Script, fail,
    run::Document,
    value::{Heap, MAX_BYTES, Value},
};
use holdfast_fulltext::{
    Action, Address, Encoding, Error, Field, Key, Kind, Search, check_cancelled, source,
};
use serde_json::{Value as Json, json};
use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
};

/// The size of a result that does not count towards the limit for all documents together.
const SMALL_RESULT_BYTES: usize = 1 << 10;

/// The type to which an aggregation or a sort converts the results of a script.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::elastic) enum KeyType {
    Text,
    Whole,
    Real,
}

/// The fields that a script reads, for a set of documents.
pub(in crate::elastic) struct Columns<'a> {
    search: Search<'a>,
    script: &'a Script,
    /// The values of each field that some index has, sorted by document.
    values: BTreeMap<&'a str, Vec<(Address, Value)>>,
    /// The heap that all runs use, so that the parameters are converted only once.
    heap: RefCell<Heap>,
    params: Value,
    /// The total size of the results so far, beyond [`SMALL_RESULT_BYTES`] each.
    result_bytes: Cell<usize>,
}

/// Returns a key as an item of `doc['field']`.
fn field_value(field: &Field, key: &Key) -> Value {
    match (field.kind, field.decode(key)) {
        (Kind::Boolean, _) => Value::Boolean(*key == Key::Whole(1)),
        (Kind::Date, _) => field
            .measure(key)
            .map_or(Value::Null, |date| Value::Date(date as i64)),
        (_, Json::String(text)) => text.as_str().into(),
        (Kind::Real, number) => number.as_f64().map_or(Value::Null, Value::Double),
        (_, number) => {
            let long = number.as_i64().map(Value::Long);
            long.or(number.as_u64().map(Value::Unsigned))
                .unwrap_or(Value::Null)
        }
    }
}

impl<'a> Columns<'a> {
    /// Reads the fields for sorted documents.
    pub fn read(
        search: Search<'a>,
        script: &'a Script,
        documents: &[Address],
    ) -> Result<Columns<'a>, Error> {
        let mut values = BTreeMap::new();
        for name in &script.program.fields {
            if let Some(field) = search
                .groupable(name)?
                .filter(|_| !values.contains_key(name.as_str()))
            {
                let keys = search.keys(name, documents)?;
                let column = keys
                    .iter()
                    .map(|(address, key)| (*address, field_value(field, key)));
                values.insert(name.as_str(), column.collect());
            }
        }

        let mut heap = Heap::default();
        let params = heap.import(&script.params)?;
        heap.share();
        Ok(Columns {
            search,
            script,
            values,
            heap: heap.into(),
            params,
            result_bytes: Cell::new(0),
        })
    }

    /// Runs the script on one of the documents with one more variable, and converts its result.
    fn run<T>(
        &self,
        address: Address,
        variable: Option<(&str, Value)>,
        convert: impl FnOnce(&Heap, Value) -> Outcome<T>,
    ) -> Result<T, Error> {
        check_cancelled()?;
        let mut heap = self.heap.borrow_mut();
        heap.reset();
        let globals: Vec<_> = variable
            .into_iter()
            .chain([("params", self.params.clone())])
            .collect();
        let row = Row {
            columns: self,
            address,
        };
        let result = self.script.program.run(&mut heap, &globals, Some(&row));
        result
            .and_then(|result| {
                let before = heap.spent();
                let converted = convert(&heap, result)?;
                self.count_result(heap.spent() - before).map(|()| converted)
            })
            .map_err(|error| self.script.failed(error))
    }

    /// Bounds the memory of a sort or an aggregation, which retains the results for all documents.
    fn count_result(&self, bytes: usize) -> Outcome<()> {
        let total = self.result_bytes.get() + bytes.saturating_sub(SMALL_RESULT_BYTES);
        self.result_bytes.set(total);
        if total > MAX_BYTES {
            return fail(format!(
                "its results for all documents exceed the limit of {MAX_BYTES} bytes"
            ));
        }
        Ok(())
    }

    /// Runs the script on one of the documents.
    pub fn evaluate(&self, address: Address, score: f32) -> Result<Json, Error> {
        let score = ("_score", Value::Double(score.into()));
        self.run(address, Some(score), |heap, result| heap.export(&result))
    }

    /// Like [`evaluate`](Self::evaluate), for a script that must give a number.
    pub fn number(&self, address: Address, score: f32) -> Result<f64, Error> {
        let value = self.evaluate(address, score)?;
        Ok(value
            .as_f64()
            .ok_or_else(|| format!("[script] must give a finite number, but gave [{value}]"))?)
    }

    /// Like [`evaluate`](Self::evaluate), for a script that gives a key to sort by. Without a type, the result decides.
    pub fn sort_key(
        &self,
        address: Address,
        score: f32,
        kind: Option<KeyType>,
    ) -> Result<Key, Error> {
        let score = ("_score", Value::Double(score.into()));
        self.run(address, Some(score), |heap, result| {
            let own = result.number().map_or(KeyType::Text, |_| KeyType::Real);
            key(heap, &result, kind.unwrap_or(own))
        })
    }

    /// Returns the values that the script of an aggregation gives for a document. `input` is the value of `_value`.
    pub fn keys(
        &self,
        address: Address,
        input: Option<&Key>,
        kind: KeyType,
    ) -> Result<Vec<Key>, Error> {
        let variable = input.map(|input| match input {
            Key::Text(text) => ("_value", text.as_str().into()),
            number => ("_value", number.number().map_or(Value::Null, Value::Double)),
        });
        self.run(address, variable, |heap, result| {
            let items = match result {
                Value::List(_) | Value::View(..) => heap.items(&result)?,
                single => vec![single],
            };
            let present = items.iter().filter(|item| **item != Value::Null);
            present.map(|item| key(heap, item, kind)).collect()
        })
    }
}

fn key(heap: &Heap, value: &Value, kind: KeyType) -> Outcome<Key> {
    let number = match *value {
        Value::Null => return Ok(Key::Missing),
        _ if kind == KeyType::Text => return heap.text(value).map(Key::Text),
        Value::Long(number) if kind == KeyType::Whole => return Ok(Key::Whole(number)),
        Value::Date(date) => Some(date as f64),
        Value::Boolean(flag) => Some(u8::from(flag).into()),
        _ => value.number().filter(|number| number.is_finite()),
    };
    match number {
        Some(number) if kind == KeyType::Whole => Ok(Key::Whole(number as i64)),
        Some(number) => Ok(Key::Real(number)),
        None => fail(format!(
            "it must give a finite number, but gave a [{}] that is not one",
            value.type_name()
        )),
    }
}

/// One document of [`Columns`].
struct Row<'a> {
    columns: &'a Columns<'a>,
    address: Address,
}

impl Document for Row<'_> {
    fn has_field(&self, name: &str) -> bool {
        self.columns.search.0[self.address.view()]
            .definition
            .field(name)
            .is_some()
    }

    fn values(&self, field: &str) -> Outcome<Vec<Value>> {
        let Some(column) = self.columns.values.get(field) else {
            return fail(format!("it reads the unknown field [{field}]"));
        };
        let rest = &column[column.partition_point(|(other, _)| *other < self.address)..];
        let own = rest.iter().take_while(|(other, _)| *other == self.address);
        Ok(own.map(|(_, value)| value.clone()).collect())
    }

    fn compare(&self, function: &str, vector: &[Value], name: &str) -> Outcome<f64> {
        let search = self.columns.search;
        let field = search.0[self.address.view()].definition.known(name)?;
        if field.encoding() != Encoding::Vector {
            return fail(field.rejects(&format!("[{function}] requires a [dense_vector]")));
        }
        let Some(own) = search.vector(field, self.address)? else {
            return fail(format!(
                "a document has no vector in [{name}]; filter with [exists]"
            ));
        };
        if vector.len() != own.len() || vector.iter().any(|item| item.number().is_none()) {
            return fail(format!(
                "[{function}] requires a list of {} numbers",
                own.len()
            ));
        }

        let sum = |term: fn(f64, f64) -> f64| {
            let pairs = vector.iter().filter_map(Value::number).zip(&own);
            pairs.map(|(x, y)| term(x, (*y).into())).sum::<f64>()
        };
        Ok(match function {
            "dotProduct" => sum(|x, y| x * y),
            "cosineSimilarity" => {
                sum(|x, y| x * y) / (sum(|x, _| x * x) * sum(|_, y| y * y)).sqrt()
            }
            "l1norm" => sum(|x, y| (x - y).abs()),
            _ => sum(|x, y| (x - y).powi(2)).sqrt(),
        })
    }
}

impl Script {
    /// Runs an update script. Returns `ctx` as the script leaves it.
    fn changed_context(&self, context: &Json) -> Outcome<Json> {
        let mut heap = Heap::default();
        let context = heap.import(context)?;
        let globals = [
            ("ctx", context.clone()),
            ("params", heap.import(&self.params)?),
        ];
        self.program.run(&mut heap, &globals, None)?;
        heap.export(&context)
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
) -> Result<Option<Action>, Error> {
    let old: Json = source
        .parse()
        .map_err(|error| format!("[script] cannot read the document: {error}"))?;
    let before = json!({"_source": old, "op": operation, "_index": index, "_id": id, "_now": now});
    let context = script
        .changed_context(&before)
        .map_err(|error| script.failed(error))?;

    if context["_index"] != index
        || context["_id"] != id
        || context.as_object().is_none_or(|members| members.len() != 5)
    {
        return fail("[script] can change only [ctx._source] and [ctx.op]");
    }
    match context["op"].as_str() {
        Some("none" | "noop") => Ok(None),
        Some("delete") => Ok(Some(Action::Delete)),
        Some("index" | "create") => Ok(Some(Action::Put(rewritten(
            source,
            &old,
            &context["_source"],
        )))),
        _ => fail(format!(
            "[ctx.op] must be [index], [noop] or [delete], not {}",
            context["op"]
        )),
    }
}

/// Returns the JSON of `new`. Members that equal those of `old` keep their text and their order.
fn rewritten(json: &str, old: &Json, new: &Json) -> String {
    match (old, new, source::members(json)) {
        _ if old == new => json.to_owned(),
        (Json::Object(before), Json::Object(after), Ok(members)) => {
            let retained = members.iter().filter_map(|(name, json)| {
                Some((
                    &**name,
                    rewritten(json, before.get(&**name)?, after.get(&**name)?),
                ))
            });
            let added = after
                .iter()
                .filter(|(name, _)| !before.contains_key(*name))
                .map(|(name, value)| (name.as_str(), value.to_string()));
            source::object(retained.chain(added))
        }
        _ => new.to_string(),
    }
}
