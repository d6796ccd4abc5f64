//! Results do not depend on the number of threads, or on whether rows are spilled.

use crate::{Database, memory::Memory};

/// Queries over 60,000 rows in eight row groups. Each holds more than the small budget.
const LARGE: [&str; 11] = [
    "SELECT url, count(*), sum(f), min(n), max(url) FROM t GROUP BY url",
    "SELECT n, k, count(DISTINCT url), avg(DISTINCT id % 7) FROM t GROUP BY n, k",
    "SELECT count(DISTINCT url), sum(DISTINCT id), count(*), count(DISTINCT k) FROM t",
    "SELECT id, url, rank() OVER (PARTITION BY k ORDER BY url DESC) FROM t",
    "SELECT a.id, b.id, b.url FROM t a JOIN t b ON a.url = b.url AND a.id <= b.id",
    "SELECT a.id, b.url FROM t a LEFT JOIN t b ON a.n = b.id + 1",
    "SELECT a.id, b.id, b.url FROM t a FULL JOIN t b ON a.n = b.n * 2",
    "SELECT id FROM t a WHERE NOT EXISTS (SELECT 1 FROM t b WHERE b.url = a.url || '0')",
    "SELECT id, url FROM t ORDER BY k DESC, f",
    "SELECT id, url FROM t ORDER BY url DESC LIMIT 40000 OFFSET 5",
    "SELECT DISTINCT url, n FROM t",
];
const SMALL: [&str; 5] = [
    "SELECT k % 5, count(n), sum(f), stddev(f), min(url), max(n) FROM t GROUP BY 1",
    "SELECT * FROM t WHERE k > 3 ORDER BY n DESC, f LIMIT 7",
    "SELECT id FROM t WHERE k = 3 LIMIT 5 OFFSET 40",
    "SELECT sum(a.f), count(*) FROM t a JOIN (SELECT id, k FROM t WHERE id < 900) b ON a.k = b.k",
    "SELECT id FROM t WHERE id < 500 AND id IN (SELECT n FROM t)",
];

fn database() -> Memory {
    let mut database = Memory::default();
    database
        .run("CREATE TABLE t (id int, k int, n bigint, f float8, url text)")
        .unwrap();
    let rows = "SELECT g, nullif(g % 300, 7), CASE WHEN g % 50 > 0 THEN g * 7919 % 50021 END, sin(g) * 1e6, \
                'https://example.org/catalogue/' || g * 31 % 45007 FROM generate_series(1, 60000) g";
    database.run(&format!("INSERT INTO t {rows}")).unwrap();
    database
}

#[test]
fn threads_do_not_change_a_result() {
    let mut database = database();
    for sql in LARGE.iter().step_by(2).chain(&SMALL) {
        let [serial, parallel] = [0, 3].map(|workers| {
            database.workers = workers;
            database.run(sql).unwrap().values
        });
        assert!(!serial.is_empty() && serial == parallel, "{sql}");
    }
}

#[test]
fn spilling_does_not_change_a_result() {
    let mut database = database();
    database.workers = 1;
    for sql in LARGE {
        let [in_memory, spilled] = [None, Some(6 << 20)].map(|max_bytes| {
            database.max_bytes = max_bytes;
            let mut rows = database.run(sql).expect(sql).values;
            assert_eq!(database.spilled.take() > 0, max_bytes.is_some(), "{sql}");
            if !sql.contains("t ORDER BY") {
                rows.sort();
            }
            rows
        });
        assert!(in_memory == spilled, "{sql}");
    }
}

#[test]
fn threads_do_not_change_the_order_of_many_groups() {
    let mut database = database();
    for sql in [
        "SELECT url, count(*), sum(f) FROM t GROUP BY 1",
        "SELECT n, k, min(url) FROM t GROUP BY 1, 2",
        "SELECT k, count(DISTINCT n), percentile_cont(0.3) WITHIN GROUP (ORDER BY f) FROM t GROUP BY 1",
        "SELECT (id % 9 / 2.0)::numeric, string_agg(id::text, ',') FROM t GROUP BY 1",
        "SELECT id > 0, count(DISTINCT k) FROM t GROUP BY 1",
    ] {
        let [serial, parallel] = [0, 2].map(|workers| {
            database.workers = workers;
            database.run(sql).expect(sql).values
        });
        assert!(!serial.is_empty() && serial == parallel, "{sql}");
    }
}

#[test]
fn join_builds_on_the_smaller_side_despite_a_wrong_estimate() {
    let mut database = Memory::default();
    let small = "(SELECT nullif(g, 5) AS k FROM generate_series(-9, 3000) g) a";
    // The planner expects each condition to drop most rows.
    let misleading = "WHERE g % 2 < 2 AND g % 3 < 3 AND g % 5 < 5 AND g % 7 < 7 AND g % 11 < 11 AND g % 13 < 13 \
                      AND g % 17 < 17 AND g % 19 < 19";
    for query in [
        "SELECT count(*), sum(a.k), sum(g) FROM A JOIN B ON a.k = b.k AND g > a.k",
        "SELECT count(*), sum(a.k), sum(g) FROM A LEFT JOIN B ON a.k = b.k AND g > a.k",
        "SELECT count(*), sum(a.k), sum(g) FROM A FULL JOIN B ON a.k = b.k",
        "SELECT count(*), sum(k) FROM A WHERE EXISTS (SELECT 1 FROM B WHERE a.k = b.k)",
        "SELECT count(*), sum(k) FROM A WHERE NOT EXISTS (SELECT 1 FROM B WHERE a.k = b.k AND g > 199000)",
    ] {
        let [expected, actual] =
            [("", None), (misleading, Some(8 << 20))].map(|(filter, max_bytes)| {
                let large = format!(
                    "(SELECT g % 5000 AS k, g FROM generate_series(1, 400000) g {filter}) b"
                );
                let sql = query
                    .replace(" A ", &format!(" {small} "))
                    .replace(" B ", &format!(" {large} "));
                database.max_bytes = max_bytes;
                database.run(&sql).expect(query).values
            });
        assert_eq!(actual, expected, "{query}");
        assert_eq!(database.spilled.take(), 0, "{query}");
    }
}

#[test]
fn top_n_matches_a_full_sort() {
    let mut database = database();
    for order in [
        "n",
        "n DESC",
        "n DESC NULLS LAST",
        "id DESC",
        "url",
        "f DESC",
        "k, id DESC",
        "k NULLS FIRST, url DESC",
        "id % 10, -f",
    ] {
        let sql = format!("SELECT * FROM t WHERE id % 9 > 0 ORDER BY {order}");
        let all = database.run(&sql).unwrap().values;
        assert!(
            database
                .run(&format!("{sql} LIMIT 30 OFFSET 3"))
                .unwrap()
                .values
                == all[3..33],
            "{sql}"
        );
    }
}

#[test]
fn zone_maps_serve_a_top_n_and_a_join_with_few_strings() {
    let mut database = database();
    database.run("CREATE TABLE labels (label text)").unwrap();
    database
        .run("INSERT INTO labels SELECT 'label ' || g FROM generate_series(100000, 159999) g")
        .unwrap();
    for (sql, first) in [
        ("SELECT id FROM t ORDER BY id DESC LIMIT 10", "60000"),
        ("SELECT * FROM t WHERE k > 3 ORDER BY id LIMIT 10", "4"),
        (
            "SELECT label FROM labels JOIN (VALUES ('label 123456'), (NULL)) v (key) ON label = key",
            "label 123456",
        ),
    ] {
        let rows = database.run(sql).unwrap().values;
        assert_eq!(rows[0][0].as_deref(), Some(first), "{sql}");
        assert!(database.scanned.get().skipped >= 7, "{sql}");
    }
}

#[test]
fn windows_over_partitions_larger_than_memory_give_the_same_results() {
    let mut database = database();
    for window in [
        "row_number() OVER ()",
        "dense_rank() OVER (PARTITION BY id % 2 ORDER BY k DESC)",
        "cume_dist() OVER (ORDER BY k)",
        "ntile(7) OVER (PARTITION BY k IS NULL ORDER BY url)",
        "lag(url, 20000, 'none') OVER (ORDER BY n NULLS FIRST)",
        "last_value(id) OVER (ORDER BY k)",
        "avg(n) OVER (ORDER BY id ROWS 2 PRECEDING)",
        "sum(n) OVER (PARTITION BY id % 2)",
        "lead(f) OVER (ORDER BY n), rank() OVER (ORDER BY n), rank() OVER (PARTITION BY n)",
        "min(url) OVER (ORDER BY n DESC RANGE BETWEEN 900 PRECEDING AND 40 FOLLOWING)",
        "count(n) OVER (ORDER BY k GROUPS BETWEEN 2 PRECEDING AND 1 FOLLOWING EXCLUDE TIES)",
    ] {
        let sql = format!("SELECT id, length(url), {window} FROM t");
        let [in_memory, spilled] = [None, Some(4 << 20)].map(|max_bytes| {
            database.max_bytes = max_bytes;
            let mut rows = database.run(&sql).expect(&sql).values;
            assert_eq!(database.spilled.take() > 0, max_bytes.is_some(), "{sql}");
            rows.sort();
            rows
        });
        assert!(in_memory == spilled, "{sql}");
    }
}

#[test]
fn functions_of_repeated_days_and_hours_match_those_of_single_rows() {
    let mut database = Memory::default();
    database
        .run("CREATE TABLE t (time timestamp, zoned timestamptz, zero int)")
        .unwrap();
    database.run("SET TIME ZONE 'Asia/Kathmandu'").unwrap();
    for step in ["0.0007 s", "0.3 s", "7 s", "11 min", "5 h"] {
        let time = format!("timestamp '1969-12-31 23:59:59.9' + nullif(g, 9) * interval '{step}'");
        database.run("DELETE FROM t").unwrap();
        let insert =
            format!("INSERT INTO t SELECT {time}, {time}, 0 FROM generate_series(1, 400) g");
        database.run(&insert).unwrap();

        let truncations = [
            "milliseconds",
            "second",
            "Minutes",
            "hour",
            "day",
            "week",
            "year",
        ];
        let templates = ["YYYY-MM", "Dy DDD", "HH12 am", "MI", "SSSS", "MS", "FF6"];
        for column in ["time", "zoned"] {
            // A second argument that varies prevents the reuse of results.
            let varying = |text: &str| format!("'{text}' || repeat('x', zero)");
            let truncated = truncations.map(|unit| {
                format!(
                    "date_trunc('{unit}', {column}), date_trunc({}, {column})",
                    varying(unit)
                )
            });
            let formatted = templates.map(|template| {
                format!(
                    "to_char({column}, '{template}'), to_char({column}, {})",
                    varying(template)
                )
            });
            let extracted =
                [("minute", "MI"), ("hour", "HH24"), ("doy", "DDD")].map(|(unit, template)| {
                    format!(
                        "extract({unit} FROM {column})::int, to_char({column}, {})::int",
                        varying(template)
                    )
                });
            for pair in truncated.iter().chain(&formatted).chain(&extracted) {
                let rows = database
                    .run(&format!("SELECT {pair} FROM t"))
                    .expect(pair)
                    .values;
                assert!(
                    rows.iter().all(|row| row[0] == row[1]),
                    "{pair}, every {step}"
                );
            }
        }
    }
}

#[test]
fn a_range_join_does_not_compare_all_pairs() {
    let mut database = database();
    database.max_steps = Some(500);
    let ranges = "(SELECT g * 10 AS low, g * 10 + 14 AS high FROM generate_series(0, 4999) g) r";
    let rows = database
        .run(&format!(
            "SELECT count(*) FROM t JOIN {ranges} ON id BETWEEN low AND high"
        ))
        .unwrap();
    assert_eq!(rows.values, [[Some("74999".to_owned())]]);
}
