//! Parses `sort`, and finds hits in that order.
//!
//! The index sorts by score and by the lowest or highest value of a column without looking at all matches. Any other order
//! is computed here, from the keys of all matches.

use super::{
    fields::{key_json, key_of},
    query,
    scope::Scope,
    script::{Columns, KeyType, Script},
};
use holdfast_fulltext::{
    Address, By, Clause, Encoding, Error, Field, Hit, Hits, Key, Kind, Matching, Missing, Page,
    Sort,
    date::{DateFormat, Rounding, Zone},
    geo::{Point, distance},
    options::{Options, listed, text_of},
};
use serde_json::{Value, json};
use std::cmp::Ordering;

/// The choice among a document's values.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Min,
    Max,
    Sum,
    Average,
    Median,
}

enum Source {
    Score,
    Written,
    Field(String),
    /// The distance from the points of a field to the given ones, in units of this many metres.
    Distance(String, Vec<Point>, f64),
    Script(Script, Option<KeyType>),
}

/// One key of a sort.
pub(super) struct Level<'a> {
    source: Source,
    field: Option<&'a Field>,
    is_descending: bool,
    mode: Mode,
    missing: Missing,
    /// The key of documents without a value.
    substitute: Option<Key>,
    /// The nested paths that lead to the values, each with a filter for every view.
    nested: Vec<(String, Vec<Clause>)>,
    format: Option<DateFormat>,
}

fn read_nested(scope: Scope<'_>, mut nested: &Value) -> Result<Vec<(String, Vec<Clause>)>, Error> {
    let mut steps = Vec::new();
    while !nested.is_null() {
        let options = Options::of("nested", nested)?;
        let path = options.required("path")?;
        scope.check_nested(&path)?;
        steps.push((
            path.clone(),
            query::read_all_at(
                scope.search.0,
                Some(&path),
                options.value("filter"),
                scope.now,
            )?,
        ));
        nested = options.value("nested");
        options.finish()?;
    }
    Ok(steps)
}

impl<'a> Level<'a> {
    pub fn read(scope: Scope<'a>, level: &Value) -> Result<Level<'a>, Error> {
        let (name, options) = match level.as_str() {
            Some(text) => text
                .rsplit_once(':')
                .map_or((text, Value::Null), |(name, order)| (name, order.into())),
            None => Options::of("sort", level)?
                .other("one field per list item")
                .map(|(name, options)| (name, options.clone()))?,
        };
        let options = if options.is_string() {
            json!({"order": options})
        } else {
            options
        };
        let options = Options::of("sort", &options)?;
        let is_descending = options
            .choice("order", &[("asc", false), ("desc", true)])?
            .unwrap_or(name == "_score");
        let modes = [
            ("min", Mode::Min),
            ("max", Mode::Max),
            ("sum", Mode::Sum),
            ("avg", Mode::Average),
            ("median", Mode::Median),
        ];
        let mut level = Level {
            source: Source::Score,
            field: None,
            is_descending,
            mode: options.choice("mode", &modes)?.unwrap_or(if is_descending {
                Mode::Max
            } else {
                Mode::Min
            }),
            missing: Missing::Last,
            substitute: None,
            nested: read_nested(scope, options.value("nested"))?,
            format: options
                .text("format")?
                .map(|format| DateFormat::new(&format))
                .transpose()?,
        };

        let missing = options.text("missing")?;
        level.source = match name {
            "_score" => Source::Score,
            "_doc" | "_shard_doc" | "_seq_no" => Source::Written,
            "_geo_distance" => {
                return Ok(Level {
                    source: read_distance(scope, &options)?,
                    ..level
                });
            }
            "_script" => {
                let types = [("number", KeyType::Real), ("string", KeyType::Text)];
                let kind = options.choice("type", &types)?;
                Source::Script(Script::read(options.value("script"))?, kind)
            }
            _ => {
                level.field = scope.search.groupable(name)?;
                if options.get("unmapped_type").is_none()
                    && level.field.is_none()
                    && !scope.search.0.is_empty()
                {
                    return Err(format!("No mapping found for [{name}] in order to sort on").into());
                }
                Source::Field(name.to_owned())
            }
        };
        match missing.as_deref() {
            None | Some("_last") => {}
            Some("_first") => level.missing = Missing::First,
            Some(text) => {
                level.substitute = Some(
                    level
                        .field
                        .map_or(Ok(key_of(options.value("missing"))), |field| {
                            field.key(text)
                        })?,
                )
            }
        }
        let is_plain_number =
            |field: &Field| field.kind.is_numeric() && field.encoding() == Encoding::Plain;
        if !matches!(level.mode, Mode::Min | Mode::Max) && !level.field.is_none_or(is_plain_number)
        {
            return Err(options.wrong("mode", "min or max for this field").into());
        }
        options.finish()?;
        Ok(level)
    }

    pub fn is_score(&self) -> bool {
        matches!(self.source, Source::Score)
    }

    pub fn is_written(&self) -> bool {
        matches!(self.source, Source::Written)
    }

    pub fn field_name(&self) -> Option<&str> {
        self.field.map(|field| field.name.as_str())
    }

    /// Returns the equivalent sort of the index, if there is one.
    fn native(&self, scope: Scope<'_>) -> Option<Sort> {
        let by = match (&self.source, self.mode) {
            (Source::Score, _) => By::Score,
            (Source::Written, _) => By::Written,
            (Source::Field(name), _)
                if !self.nested.is_empty()
                    || self.substitute.is_some()
                    || scope.search.valued(name).is_err() =>
            {
                return None;
            }
            (Source::Field(name), Mode::Min) => By::Least(name.clone(), self.missing),
            (Source::Field(name), Mode::Max) => By::Greatest(name.clone(), self.missing),
            _ => return None,
        };
        Some(Sort {
            by,
            is_descending: self.is_descending,
        })
    }

    /// Returns a key as it appears in a hit.
    pub fn print(&self, key: &Key) -> Value {
        match (key, &self.format, self.field) {
            (Key::Whole(date), Some(format), Some(field))
                if field.encoding() == Encoding::Nanos =>
            {
                format.print_nanos(*date, &Zone::UTC).into()
            }
            (Key::Whole(date), Some(format), _) => format.print(*date, &Zone::UTC).into(),
            (_, _, Some(field)) => field.decode(key),
            _ => key_json(key),
        }
    }

    /// Parses a value of `search_after`.
    pub fn parse(&self, value: &Value) -> Result<Key, Error> {
        let Some(text) = text_of(value) else {
            return Ok(Key::Missing);
        };
        Ok(
            match (key_of(value), &self.format, self.field, &self.source) {
                (Key::Text(_), Some(format), Some(field), _)
                    if field.encoding() == Encoding::Nanos =>
                {
                    Key::Whole(
                        format
                            .calculate_nanos(&text, 0, &Zone::UTC, Rounding::Down)?
                            .try_into()
                            .map_err(|_| format!("[{text}] is out of range"))?,
                    )
                }
                (Key::Text(_), Some(format), ..) => {
                    Key::Whole(format.read(&text, &Zone::UTC, Rounding::Down)?)
                }
                (key @ Key::Whole(_), _, Some(field), _)
                    if matches!(field.kind, Kind::Date | Kind::Boolean | Kind::Whole(_))
                        && field.encoding() != Encoding::Unsigned =>
                {
                    key
                }
                (_, _, Some(field), _) => field.key(&text)?,
                (key, _, _, Source::Score) => key
                    .number()
                    .map_or(key, |score| Key::Real((score as f32).into())),
                (key, _, _, Source::Distance(..) | Source::Script(..)) => {
                    key.number().map_or(key, Key::Real)
                }
                (key, ..) => key,
            },
        )
    }

    fn compare(&self, left: &Key, other: &Key) -> Ordering {
        let is_last = |key: &Key| (*key == Key::Missing) == (self.missing == Missing::Last);
        is_last(left).cmp(&is_last(other)).then_with(|| {
            if self.is_descending {
                other.cmp(left)
            } else {
                left.cmp(other)
            }
        })
    }

    /// Returns the key of each match.
    fn keys(&self, scope: Scope<'_>, matches: &[(Address, f32)]) -> Result<Vec<Key>, Error> {
        let search = scope.search;
        let mut documents: Vec<Address> = matches.iter().map(|(address, _)| *address).collect();
        for (path, filters) in &self.nested {
            documents = search
                .matching(filters)
                .at(Some(path))
                .within(&search.nested(&documents, path))
                .addresses()?;
        }
        let mut values = match &self.source {
            Source::Score => {
                return Ok(matches
                    .iter()
                    .map(|(_, score)| Key::Real((*score).into()))
                    .collect());
            }
            Source::Written => {
                return Ok(matches
                    .iter()
                    .map(|(address, _)| search.written(*address))
                    .collect());
            }
            Source::Field(name) => search.keys(name, &documents)?,
            Source::Distance(name, origins, unit) => {
                let points = search.points(name, &documents)?.into_iter();
                points
                    .flat_map(|(address, point)| {
                        origins
                            .iter()
                            .map(move |origin| (address, Key::Real(point.distance(*origin) / unit)))
                    })
                    .collect()
            }
            Source::Script(script, kind) => {
                let columns = Columns::read(search, script, &documents)?;
                let score = |address| {
                    matches
                        .get(matches.partition_point(|(other, _)| *other < address))
                        .map_or(0.0, |(_, score)| *score)
                };
                documents
                    .iter()
                    .map(|address| {
                        Ok((
                            *address,
                            columns.sort_key(*address, score(*address), *kind)?,
                        ))
                    })
                    .collect::<Result<_, Error>>()?
            }
        };
        for (address, _) in values.iter_mut().filter(|_| !self.nested.is_empty()) {
            *address = search.enclosing(*address, scope.path);
        }

        let mut values = values.into_iter().peekable();
        let keys = matches.iter().map(|(document, _)| {
            let own = std::iter::from_fn(|| values.next_if(|(address, _)| address == document));
            self.mode
                .choose(own.map(|(_, key)| key).collect())
                .or(self.substitute.clone())
                .unwrap_or(Key::Missing)
        });
        Ok(keys.collect())
    }
}

fn read_distance(scope: Scope<'_>, options: &Options<'_>) -> Result<Source, Error> {
    let unit = distance(&format!("1{}", options.text("unit")?.unwrap_or_default()))?;
    // The exact distance is also a valid answer to a request for the faster approximation.
    options.choice("distance_type", &[("arc", ()), ("plane", ())])?;
    let ignores_unmapped = options.flag("ignore_unmapped")? == Some(true);
    let (name, origins) = options.other("one field")?;
    if !ignores_unmapped
        && scope
            .search
            .0
            .iter()
            .any(|view| view.definition.field(name).is_none())
    {
        return Err(
            format!("failed to find mapper for [{name}] for geo distance based sort").into(),
        );
    }
    let origins = if origins[0].is_number() {
        std::slice::from_ref(origins)
    } else {
        listed(origins)
    };
    Ok(Source::Distance(
        name.to_owned(),
        origins.iter().map(Point::read).collect::<Result<_, _>>()?,
        unit,
    ))
}

impl Mode {
    fn choose(self, mut keys: Vec<Key>) -> Option<Key> {
        keys.sort_unstable();
        let first = keys.first()?;
        let count = keys.len();
        let sum = |keys: &[Key]| keys.iter().filter_map(Key::number).sum::<f64>();
        let middle = &keys[(count - 1) / 2..=count / 2];
        let number = match self {
            Mode::Min => return Some(keys.swap_remove(0)),
            Mode::Max => return keys.pop(),
            Mode::Sum => sum(&keys),
            Mode::Average => sum(&keys) / count as f64,
            Mode::Median => sum(middle) / middle.len() as f64,
        };
        Some(if matches!(first, Key::Whole(_)) {
            Key::Whole((number + 0.5).floor() as i64)
        } else {
            Key::Real(number)
        })
    }
}

/// Finds a page of hits in the order of `levels`, which replace the page's own.
pub(super) fn top(
    scope: Scope<'_>,
    matching: Matching<'_>,
    levels: &[Level<'_>],
    page: &Page<'_>,
) -> Result<Hits, Error> {
    if let Some(sort) = levels.iter().map(|level| level.native(scope)).collect() {
        return matching.top(&Page {
            sort,
            ..page.clone()
        });
    }
    if page.after.len() > levels.len() + 1 {
        return Err(format!(
            "the search-after position has {} values, but the sort has {} keys",
            page.after.len(),
            levels.len()
        )
        .into());
    }

    let mut matches = page
        .within
        .map_or(matching, |within| matching.within(within))
        .scored()?;
    matches.retain(|(_, score)| page.least_score.is_none_or(|minimum| *score >= minimum));
    let mut columns = levels
        .iter()
        .map(|level| level.keys(scope, &matches))
        .collect::<Result<Vec<_>, _>>()?;
    columns.push(
        matches
            .iter()
            .map(|(address, _)| scope.search.written(*address))
            .collect(),
    );
    let keys = |row: usize| columns.iter().map(move |column| &column[row]);
    let compare = |row: usize, others: &mut dyn Iterator<Item = &Key>| {
        let orders = keys(row)
            .zip(others)
            .enumerate()
            .map(|(position, (left, other))| {
                levels
                    .get(position)
                    .map_or_else(|| left.cmp(other), |level| level.compare(left, other))
            });
        orders.fold(Ordering::Equal, Ordering::then)
    };

    let mut rows: Vec<usize> = (0..matches.len())
        .filter(|row| page.after.is_empty() || compare(*row, &mut page.after.iter()).is_gt())
        .collect();
    if rows.len() > page.size {
        rows.select_nth_unstable_by(page.size, |left, other| compare(*left, &mut keys(*other)));
        rows.truncate(page.size);
    }
    rows.sort_unstable_by(|left, other| compare(*left, &mut keys(*other)));
    let hits = rows.into_iter().map(|row| Hit {
        address: matches[row].0,
        score: matches[row].1,
        keys: keys(row).cloned().collect(),
    });
    Ok(Hits {
        total: (matches.len() as u64).min(page.counted.saturating_add(1)),
        hits: hits.collect(),
    })
}
