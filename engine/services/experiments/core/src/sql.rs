//! SQL queries over the two tables: those that feed an analysis, and those that reproduce it in another engine.

use crate::{
    Design, Horizon, Join,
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
        let names: Vec<String> = self.events.iter().map(|name| quoted(name)).collect();
        let mut query = format!(
            "SELECT occurred_at, unit, event, id, value FROM {EVENTS} WHERE event IN ({})",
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
    format!(
        "e.event = {event} AND e.occurred_at >= {} AND e.occurred_at < {}",
        bound(measure.from),
        bound(measure.to)
    )
}

/// Returns the common table expressions that select the units whose window has closed at a look, and deduplicate the
/// events.
fn common(join: &Join, window: i64, measures: &[&Measure], look: i64) -> String {
    let (design, plan) = (&join.design, &join.design.plan);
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
    let (names, closed) = (names.join(", "), timestamp(look - window));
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

/// Returns a query that computes a metric at a look: for each variant, its value and the sums needed for its variance.
pub(crate) fn of_metric(join: &Join, place: usize, look: i64) -> String {
    let design = &join.design;
    let (metric, (y, x)) = (&design.plan.metrics[place], design.inputs[place]);
    let measures: Vec<&Measure> = [Some(y), x]
        .into_iter()
        .flatten()
        .map(|at| &design.measures[at])
        .collect();
    let common = common(join, design.window(metric), &measures, look);
    if let Some(share) = metric.quantile {
        return format!(
            "{common}\nSELECT u.variant, count(e.value) AS n, approx_percentile(e.value, {}) AS value\nFROM units u JOIN events e ON e.unit = u.unit\nWHERE {}\nGROUP BY u.variant ORDER BY u.variant",
            share.0,
            counts(design, measures[0])
        );
    }
    let total = |measure: &&Measure| {
        let each = if measure.fold == Fold::Sum {
            "e.value"
        } else {
            "1"
        };
        let total = format!(
            "CAST(coalesce(sum(CASE WHEN {} THEN {each} END), 0) AS DOUBLE)",
            counts(design, measure)
        );
        let most = if metric.kind.is_binary() {
            Some(1.0)
        } else {
            metric.cap
        };
        most.map_or(total.clone(), |most| format!("least({total}, {most})"))
    };
    let (y, x) = (
        total(&measures[0]),
        measures.get(1).map_or("1".to_owned(), total),
    );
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
