//! SQL queries over the two tables: those that feed an analysis, and those that reproduce it in another engine.

use crate::{
    ALIAS_EVENT, Design, Horizon, Join,
    design::{Fold, Measure},
    plan::Kind,
};

/// The table of exposures, with `experiment`, `occurred_at`, `unit`, `variant` and `cluster_id`.
pub const EXPOSURES: &str = "experiment_exposures";
/// The table of events, with `event`, `occurred_at`, `unit`, `value` and `id`.
pub const EVENTS: &str = "experiment_events";

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn timestamp(micros: i64) -> String {
    format!(
        "TIMESTAMP '{}'",
        holdfast_events::format_time(micros)
            .trim_end_matches('Z')
            .replace('T', " ")
    )
}

impl Design {
    /// Returns the query for the exposures of an analysis. Its columns are time, unit, variant and cluster.
    pub fn exposures_query(&self) -> String {
        format!(
            "SELECT occurred_at, unit, variant, cluster_id FROM {EXPOSURES} WHERE experiment = {}",
            quoted(&self.plan.id)
        )
    }

    /// Returns the query for the events of an analysis. Its columns are time, unit, event, id and value.
    pub fn events_query(&self, horizon: Horizon) -> String {
        self.stored_events_query("", horizon)
    }

    /// Returns the queries that replace [`exposures_query`](Self::exposures_query) and its counterpart for events once a
    /// table has the columns for attributes. They add the attributes and the currency, as far as they are needed.
    pub fn wide_queries(&self, horizon: Horizon) -> [String; 2] {
        let has_filters = self.sources.iter().any(|source| source.filter.is_some());
        let columns = if has_filters {
            ", currency, attributes"
        } else {
            ", currency"
        };
        [
            self.exposures_query()
                .replacen(" FROM ", ", attributes FROM ", 1),
            self.stored_events_query(columns, horizon),
        ]
    }

    /// Returns the query for the links between anonymous ids and user ids, with the columns of exposures.
    pub fn aliases_query() -> String {
        format!("SELECT occurred_at, unit, event, id FROM {EVENTS} WHERE event = '{ALIAS_EVENT}'")
    }

    /// Returns the name and the query of each event that is defined in SQL, with the columns of events.
    pub fn derived_queries(&self) -> Vec<(&str, String)> {
        let sources = self.events.iter().zip(&self.sources).enumerate();
        let queries = sources.filter_map(|(event, (name, source))| {
            let has_values = self.measures.iter().any(|measure| measure.event == event && measure.fold != Fold::Count);
            let query = format!(
                "SELECT CAST(occurred_at AS timestamptz), CAST(unit AS text), CAST({} AS text), CAST(NULL AS text), \
                 CAST({} AS double precision) FROM (\n{}\n) AS source",
                quoted(&source.name),
                if has_values { "value" } else { "NULL" },
                source.sql.as_ref()?,
            );
            Some((name.as_str(), query))
        });
        queries.collect()
    }

    fn stored_events_query(&self, columns: &str, horizon: Horizon) -> String {
        let names: Vec<String> = self
            .sources
            .iter()
            .map(|source| quoted(&source.name))
            .collect();
        let mut query = format!(
            "SELECT occurred_at, unit, event, id, value{columns} FROM {EVENTS} WHERE event IN ({})",
            names.join(", ")
        );
        let earliest = self
            .measures
            .iter()
            .map(|measure| measure.from)
            .min()
            .unwrap_or(0);
        query.extend(
            self.start
                .map(|start| format!(" AND occurred_at >= {}", timestamp(start + earliest))),
        );
        query.extend(
            horizon
                .time()
                .map(|end| format!(" AND occurred_at < {}", timestamp(end))),
        );
        query
    }
}

/// Returns the predicate that selects the events of a measure.
fn counts(design: &Design, measure: &Measure) -> String {
    let bound = |micros: i64| match micros / 1_000_000 {
        0 => "u.exposed_at".to_owned(),
        seconds => format!(
            "u.exposed_at {} INTERVAL '{}' SECOND",
            if seconds < 0 { '-' } else { '+' },
            seconds.abs()
        ),
    };
    let event = quoted(&design.events[measure.event]);
    // A pre-exposure period that is aligned with its events begins and ends one microsecond after a whole second.
    let (shift, [from, to]) = if measure.to < 0 {
        (1, [">", "<="])
    } else {
        (0, [">=", "<"])
    };
    format!(
        "e.event = {event} AND e.occurred_at {from} {} AND e.occurred_at {to} {}",
        bound(measure.from - shift),
        bound(measure.to - shift)
    )
}

/// Returns the common table expressions that select the units whose window has closed at a look, and deduplicate the
/// events.
fn common(join: &Join, window: i64, measures: &[&Measure], look: i64) -> String {
    let design = &join.design;
    let plan = &join.design.plan;
    let mut range = format!(
        "experiment = {} AND occurred_at >= {}",
        quoted(&plan.id),
        timestamp(join.origin)
    );
    let ends = [
        plan.duration.map(|span| join.origin + span.0),
        join.horizon.time(),
    ];
    range.extend(
        ends.into_iter()
            .flatten()
            .min()
            .map(|end| format!(" AND occurred_at < {}", timestamp(end))),
    );
    let (group, clusters) = match plan.cluster {
        Some(_) => (
            "min(cluster_id)",
            "\n    AND count(DISTINCT cluster_id) = 1 AND min(cluster_id) IN (SELECT cluster_id FROM exposures GROUP BY cluster_id HAVING count(DISTINCT variant) = 1)",
        ),
        None => ("unit", ""),
    };
    let mut names: Vec<String> = measures
        .iter()
        .map(|measure| quoted(&design.events[measure.event]))
        .collect();
    names.dedup();
    let names = names.join(", ");
    let closed = timestamp(look - window);
    format!(
        "WITH exposures AS (
  SELECT * FROM {EXPOSURES} WHERE {range}
), units AS (
  SELECT unit, {group} AS drawn, min(variant) AS variant, min(occurred_at) AS exposed_at FROM exposures GROUP BY unit
  HAVING count(DISTINCT variant) = 1 AND min(occurred_at) <= {closed}{clusters}
), events AS (
  SELECT unit, event, min(occurred_at) AS occurred_at, min(value) AS value FROM {EVENTS}
  WHERE event IN ({names}) AND id IS NOT NULL GROUP BY unit, event, id
  UNION ALL SELECT unit, event, occurred_at, value FROM {EVENTS} WHERE event IN ({names}) AND id IS NULL
)"
    )
}

/// Returns the comment that stands for the query of a metric that has none.
pub(crate) fn unavailable(reason: &str) -> String {
    format!("-- No query reproduces this metric: {reason}")
}

/// Returns a query that computes a metric at a look: for each variant, its value and the sums needed for its variance.
pub(crate) fn of_metric(join: &Join, index: usize, look: i64) -> String {
    let design = &join.design;
    let metric = &design.plan.metrics[index];
    let (y, x) = design.inputs[index];
    let measures: Vec<&Measure> = [Some(y), x]
        .into_iter()
        .flatten()
        .map(|at| &design.measures[at])
        .collect();
    let is_derived = |measure: &&Measure| {
        design.sources[measure.event].filter.is_some()
            || design.sources[measure.event].sql.is_some()
    };
    let obstacles = [
        (!design.omissions.is_empty(), "it is a column of a file"),
        (join.aggregates.is_some(), "it was computed from sums"),
        (measures.iter().any(is_derived), "it uses a derived event"),
        (join.phases.count() > 1, "it is stratified by phase"),
        (join.has_joined_ids, "anonymous ids are joined to user ids"),
    ];
    if let Some((_, reason)) = obstacles.into_iter().find(|(applies, _)| *applies) {
        return unavailable(reason);
    }
    let common = common(join, design.window(metric), &measures, look);
    if let Some(share) = metric.quantile {
        return format!(
            "{common}\nSELECT u.variant, count(e.value) AS n, approx_percentile(e.value, {}) AS value\nFROM units u JOIN events e ON e.unit = u.unit\nWHERE {}\nGROUP BY u.variant ORDER BY u.variant",
            share.0,
            counts(design, measures[0])
        );
    }
    let total = |measure: &&Measure| {
        let term = if measure.fold == Fold::Sum {
            "e.value"
        } else {
            "1"
        };
        let total = format!(
            "CAST(coalesce(sum(CASE WHEN {} THEN {term} END), 0) AS DOUBLE)",
            counts(design, measure)
        );
        let cap = if metric.kind.is_binary() {
            Some(1.0)
        } else {
            join.caps[index]
        };
        cap.map_or(total.clone(), |cap| format!("least({total}, {cap})"))
    };
    let y = total(&measures[0]);
    let x = measures.get(1).map_or("1".to_owned(), total);
    let below = if metric.kind == Kind::Ratio || metric.cuped.is_none() {
        "nullif(sum(x), 0)"
    } else {
        "count(*)"
    };
    format!(
        "{common}, per_unit AS (
  SELECT u.variant, u.drawn,
    {y} AS y,
    {x} AS x
  FROM units u LEFT JOIN events e ON e.unit = u.unit GROUP BY u.unit, u.variant, u.drawn
), per_draw AS (
  SELECT variant, sum(y) AS y, sum(x) AS x FROM per_unit GROUP BY variant, drawn
)
SELECT variant, count(*) AS n, sum(y) / {below} AS value,
  sum(y) AS sum_y, sum(y * y) AS sum_yy, sum(x) AS sum_x, sum(x * x) AS sum_xx, sum(x * y) AS sum_xy
FROM per_draw GROUP BY variant ORDER BY variant"
    )
}
