//! Keys, views, sequences, temporary tables and cursors. The expected results are PostgreSQL's.
#![allow(clippy::disallowed_methods)]

use crate::{Node, postgres::Client};

/// Runs one statement per line. `=>` is followed by the expected rows, and `!!` by a part of the expected error.
#[track_caller]
fn script(client: &mut Client, lines: &str) {
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        if let Some((sql, error)) = line.split_once(" !! ") {
            let message = client.query(sql).expect_err(sql).0;
            assert!(message.contains(error), "{sql}: {message}");
            continue;
        }
        let (sql, expected) = line
            .split_once(" => ")
            .map_or((line, None), |(sql, rows)| (sql, Some(rows)));
        let row = |row: Vec<Option<String>>| {
            Vec::from_iter(row.into_iter().map(|value| value.unwrap_or("null".into()))).join(",")
        };
        let rows = Vec::from_iter(client.query(sql).expect(sql).into_iter().map(row)).join(";");
        assert!(
            expected.is_none_or(|expected| rows == expected),
            "{line}: {rows}"
        );
    }
}

fn connect(test: &str) -> Option<(Node, Client, Client)> {
    let node = Node::start(test, &[])?;
    let [client, other] = [(); 2].map(|()| Client::connect(&node, &[]).unwrap());
    Some((node, client, other))
}

#[test]
fn constraints_are_enforced() {
    let Some((_node, mut client, mut other)) = connect("constraints") else {
        return;
    };
    script(&mut client, "
        CREATE TABLE t (id int PRIMARY KEY, mail varchar(3) UNIQUE, n int CHECK (n > 0))
        INSERT INTO t VALUES (1, 'a', 1), (2, NULL, 1), (3, NULL, NULL)
        INSERT INTO t VALUES (4, 'b', 1), (4, 'c', 1) !! 23505
        INSERT INTO t VALUES (4, 'a', 1) !! t_mail_key
        INSERT INTO t VALUES (4, 'long', 1) !! 22001
        UPDATE t SET id = 1 !! 23505
        UPDATE t SET n = n - 1 !! 23514
        ALTER TABLE t ADD UNIQUE (n) !! 23505
        ALTER TABLE t ALTER n SET NOT NULL !! 23502
        ALTER TABLE t RENAME n TO m
        INSERT INTO t VALUES (4, 'b', 0) !! 23514
        INSERT INTO t VALUES (1, 'x', 7), (9, 'y', 8) ON CONFLICT (id) DO UPDATE SET m = excluded.m RETURNING t.m + id => 8;17
        INSERT INTO t VALUES (1, 'x', 7), (1, 'y', 8) ON CONFLICT (id) DO UPDATE SET m = excluded.m !! 21000
        ALTER TABLE t ALTER id TYPE text USING id || '!', ADD k serial
        INSERT INTO t (id) VALUES ('9!') !! t_pkey
        SELECT count(DISTINCT k), max(id) FROM t => 4,9!
        BEGIN; INSERT INTO t (id) VALUES ('a')
    ");
    assert!(
        other
            .copy("COPY t (id) FROM STDIN", "1!\n")
            .unwrap_err()
            .0
            .contains("23505")
    );
    script(&mut other, "INSERT INTO t (id) VALUES ('b')");
    script(
        &mut client,
        "COMMIT\nBEGIN; INSERT INTO t (id) VALUES ('c')",
    );
    script(&mut other, "INSERT INTO t (id) VALUES ('c')");
    script(
        &mut client,
        "COMMIT !! 40001\nBEGIN; ALTER TABLE t ADD CHECK (id < 'x')",
    );
    script(&mut other, "INSERT INTO t (id) VALUES ('z')");
    script(
        &mut client,
        "COMMIT !! 40001\nSELECT count(*), count(DISTINCT k) FROM t => 8,8",
    );
}

#[test]
fn text_keys_are_checked_against_the_rows_in_files() {
    let Some((_node, mut client, _)) = connect("text-keys") else {
        return;
    };
    script(&mut client, "
        CREATE TABLE t (id uuid PRIMARY KEY, mail text UNIQUE, n int)
        INSERT INTO t SELECT md5(g::text)::uuid, nullif(g % 100000, 0) || '@' || g, g FROM generate_series(1, 140000) g
        INSERT INTO t VALUES (md5('new')::uuid, 'new', 0)
        INSERT INTO t VALUES (md5('7')::uuid, 'other', 0) !! t_pkey
        INSERT INTO t VALUES (md5('other')::uuid, '39999@139999', 0) !! t_mail_key
        INSERT INTO t SELECT md5(g::text)::uuid, NULL, g FROM generate_series(140000, 141000) g !! t_pkey
        INSERT INTO t SELECT md5(g::text)::uuid, NULL, g FROM generate_series(140001, 141000) g
        SELECT sum(n) FROM t WHERE mail IN ('7@7', '1@100001', 'absent', NULL) => 100008
        SELECT count(*) FROM t WHERE mail <> '7@7' AND mail NOT IN ('8@8', '9@9') => 139997
        DELETE FROM t WHERE id = md5('7')::uuid
        INSERT INTO t VALUES (md5('7')::uuid, '7@7', 0)
    ");
}

#[test]
fn views_track_table_changes_and_dependencies() {
    let Some((_node, mut client, mut other)) = connect("views") else {
        return;
    };
    script(
        &mut client,
        "
        CREATE TABLE t AS SELECT 1 AS a, 2 AS b
        CREATE VIEW v AS SELECT * FROM t; CREATE VIEW w (x) AS SELECT a + 10 FROM v
        CREATE MATERIALIZED VIEW m AS SELECT sum(x) FROM w
        ALTER TABLE t ADD c int, RENAME a TO z; ALTER TABLE t RENAME TO u; CREATE TABLE t (a int)
        INSERT INTO u VALUES (3, 4, 5)
        SELECT * FROM v ORDER BY a => 1,2;3,4
        SELECT * FROM m => 11
        REFRESH MATERIALIZED VIEW m; SELECT * FROM m => 24
        ALTER TABLE u DROP c
        ALTER TABLE u DROP b !! 2BP01
        ALTER TABLE u ALTER z TYPE text !! 2BP01
        ALTER TABLE u ALTER z TYPE bigint !! 2BP01
        DROP TABLE u !! 2BP01
        DROP TABLE v !! DROP VIEW
        INSERT INTO m VALUES (1) !! not a table
        CREATE OR REPLACE VIEW v AS SELECT (-z)::int AS a, b, 7 AS c FROM u; SELECT min(x) FROM w => 7
        CREATE OR REPLACE VIEW v AS SELECT x::int AS a, 1 AS b FROM w !! depends on
        BEGIN; DROP TABLE t
    ",
    );
    script(&mut other, "CREATE VIEW late AS SELECT * FROM t");
    script(&mut client, "
        COMMIT !! 2BP01
        DROP TABLE u, t CASCADE; SELECT count(*) FROM pg_class WHERE relnamespace = 'public'::regnamespace => 0
    ");
}

#[test]
fn a_session_keeps_its_own_state() {
    let Some((_node, mut client, mut other)) = connect("session-state") else {
        return;
    };
    script(&mut client, "
        CREATE TABLE t AS SELECT 0 AS a; CREATE SEQUENCE s
        CREATE TEMP TABLE t (a serial PRIMARY KEY); INSERT INTO t VALUES (DEFAULT), (DEFAULT), (DEFAULT), (DEFAULT), (DEFAULT)
        BEGIN; DELETE FROM t; SELECT nextval('s'); ROLLBACK
        SELECT sum(a), nextval('s'), currval('s') FROM t => 15,2,2
        BEGIN; CREATE TEMP TABLE gone (a int) ON COMMIT DROP; DECLARE c CURSOR WITH HOLD FOR SELECT a FROM t ORDER BY 1; COMMIT
        SELECT * FROM gone !! 42P01
        BEGIN; DECLARE undone CURSOR WITH HOLD FOR SELECT 1; ROLLBACK; FETCH 1 FROM undone !! 34000
        MOVE 1 FROM c; FETCH 2 FROM c => 2;3
        FETCH ALL FROM c => 4;5
        PREPARE p (int) AS DELETE FROM t WHERE a = $1 RETURNING a * 2; EXECUTE p (1 + 2) => 6
        SELECT set_config('app.x', 'y', false); SHOW app.x => y
    ");
    script(&mut other, "SELECT a, nextval('s') FROM t => 0,3");
    script(
        &mut client,
        "DISCARD ALL\nFETCH 1 FROM c !! 34000\nSELECT a FROM t => 0",
    );
}

#[test]
fn another_session_cancels_a_query() {
    let Some((_node, mut client, mut other)) = connect("cancel") else {
        return;
    };
    std::thread::scope(|scope| {
        let slow = scope
            .spawn(|| client.query("SELECT sum(g % 7) FROM generate_series(1, 1000000000000) g"));
        while !slow.is_finished() {
            script(
                &mut other,
                "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE 'SELECT sum%' AND state = 'active'",
            );
        }
        assert!(slow.join().unwrap().unwrap_err().0.contains("57014"));
    });
}

#[test]
fn numeric_without_a_precision_neither_adds_nor_drops_digits() {
    let Some((node, mut client, _)) = connect("numeric") else {
        return;
    };
    script(&mut client, "
        CREATE TABLE t (n numeric, fixed numeric(38,9))
        INSERT INTO t VALUES (7, 7), ('2.5', 0.0000000004), (1e3, NULL)
        SELECT n, fixed FROM t ORDER BY n => 2.5,0.000000000;7,7.000000000;1000,null
        SELECT 'a' || n, n * 2, to_json(n), coalesce(n, 0)::varchar, abs(-n) FROM t WHERE n = 7 => a7,14,7,7,7
        SELECT sum(n), max(n)::text FROM t => 1009.5,1000
        INSERT INTO t (n) VALUES (0.0000000004) !! decimal places
        INSERT INTO t (n) VALUES ('4e-10') !! decimal places
        INSERT INTO t (n) VALUES (4e-10::float8) !! decimal places
        CREATE TABLE prices (price numeric PRIMARY KEY, rate numeric DEFAULT 0.10)
        INSERT INTO prices (price) VALUES (1.50), ('2.000'), (3)
        INSERT INTO prices VALUES (1.5, 0) !! duplicate key
        ALTER TABLE prices ADD fee numeric DEFAULT 1.0
        SELECT price, price * rate + fee FROM prices ORDER BY price DESC => 3,1.30;2.000,1.20000;1.50,1.1500
        SELECT price, price::numeric(38,9), trim_scale(price) FROM prices WHERE price = 1.5 => 1.50,1.500000000,1.5
        UPDATE prices SET rate = rate + 0.100 WHERE price = 3 RETURNING rate => 0.200
        CREATE TEMPORARY TABLE copied AS SELECT * FROM prices
        SELECT price FROM copied ORDER BY 1 LIMIT 1 => 1.50
        CREATE MATERIALIZED VIEW doubled AS SELECT 2 * price AS twice FROM prices
        SELECT twice FROM doubled ORDER BY 1 => 3.00;4.000;6
        CREATE TABLE totals AS SELECT sum(price) AS total, min(price) AS low FROM prices
        SELECT * FROM totals => 6.500,1.50
        UPDATE t SET n = n / 3 !! decimal places
        UPDATE t SET n = round(n / 3, 4) WHERE n = 7 RETURNING n => 2.3333
        SELECT '{1,0.0000000004}'::numeric[] !! decimal places
        SELECT x::numeric FROM (VALUES ('0.12345678949')) v(x) !! decimal places
        SELECT round(x::numeric, 2) FROM (VALUES ('0.1249999999999')) v(x) => 0.12
        SELECT '2.30e-11'::numeric, 2.3e-11::float8::numeric, (0.1::float8 + 0.2)::numeric => 0.0000000000230,0.000000000023,0.3
        SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 't'::regclass AND attnum > 0 ORDER BY attnum => numeric;numeric(38,9)
    ");
    assert_eq!(crate::rows(&node.engine, "SELECT max(n) FROM t"), "1000");
    assert_eq!(crate::rows(&node.engine, "SELECT low FROM totals"), "1.50");
}

#[test]
fn group_by_primary_key_allows_functionally_dependent_columns() {
    let Some((_node, mut client, _)) = connect("dependent-columns") else {
        return;
    };
    script(&mut client, "
        CREATE TABLE t (a int, b int, name text, PRIMARY KEY (a, b))
        INSERT INTO t VALUES (1, 1, 'x'), (1, 2, 'y')
        SELECT name, count(*) FROM generate_series(1, 3) g LEFT JOIN t ON b = g GROUP BY a, b ORDER BY name => x,1;y,1;null,1
        SELECT name FROM t GROUP BY a !! must appear in the GROUP BY
        SELECT name FROM t GROUP BY ROLLUP (a, b) !! must appear in the GROUP BY
        SELECT u.name FROM t, t u GROUP BY t.a, t.b !! must appear in the GROUP BY
    ");
}

#[test]
fn for_update_conflicts_with_changes_of_its_rows() {
    let Some((_node, mut client, mut other)) = connect("for-update") else {
        return;
    };
    script(
        &mut client,
        "
        CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n int)
        INSERT INTO t (n) VALUES (10), (20)
        SELECT n FROM t FOR UPDATE SKIP LOCKED !! SKIP LOCKED
        SELECT 1 FROM t, t u FOR UPDATE !! one table
        BEGIN
        SELECT n FROM t x WHERE x.id = 1 FOR UPDATE OF x => 10
    ",
    );
    script(&mut other, "UPDATE t SET n = 21 WHERE id = 2");
    script(
        &mut client,
        "
        UPDATE t SET n = 11 WHERE id = 1
        COMMIT
        BEGIN
        SELECT n FROM t WHERE id = 1 FOR UPDATE => 11
    ",
    );
    script(&mut other, "UPDATE t SET n = 12 WHERE id = 1");
    script(
        &mut client,
        "
        COMMIT !! 40001
        SELECT id, n FROM t ORDER BY id => 1,12;2,21
    ",
    );
}

#[test]
fn copy_supports_force_null_and_does_not_round_numerics() {
    let Some((_node, mut client, _)) = connect("forced-nulls") else {
        return;
    };
    script(
        &mut client,
        "CREATE TABLE t (a text, b text, c text, n numeric)",
    );
    let forced = "COPY t FROM STDIN (FORMAT csv, FORCE_NULL (a, n), FORCE_NOT_NULL (b))";
    client
        .copy(forced, "\"\",,\"\",\"\"\n\"x\",y,,1.50\n")
        .unwrap();
    let error = client.copy(forced, ",,,1e-10\n").unwrap_err().0;
    assert!(error.contains("decimal places"), "{error}");
    script(
        &mut client,
        "
        SELECT * FROM t ORDER BY a => x,y,null,1.50;null,,,null
        COPY t FROM STDIN (FORCE_NULL (a)) !! format text
        COPY t TO STDOUT (FORMAT csv, FORCE_NULL (a)) !! only to COPY FROM
        COPY t (a) FROM STDIN (FORMAT csv, FORCE_NULL (b)) !! is not copied
    ",
    );
}
