//! Judging histories: known anomalies, orderly runs, and texts that are none.

use holdfast_hunt::history::{Judgement, Level, check, read};

fn check_text(text: &str) -> Judgement {
    let operations = read(text).unwrap_or_else(|malformed| panic!("{malformed}"));
    check(&operations).unwrap_or_else(|malformed| panic!("{malformed}"))
}

/// Transactions that overlap, with their clients.
type Round<'a> = &'a [(u32, &'a str)];

/// A history of transactions that are made one after the other, or of pairs that overlap: `a` and `b` begin, `a` and `b` end.
fn transactions(rounds: &[Round<'_>]) -> String {
    let mut lines = Vec::new();
    for round in rounds {
        for kind in ["invoke", "ok"] {
            for (process, steps) in *round {
                let line = format!(
                    r#"{{"process": {process}, "type": "{kind}", "f": "txn", "value": {steps}}}"#
                );
                lines.push(line);
            }
        }
    }
    lines.join("\n")
}

#[test]
fn anomalies_are_classified_by_consistency_level() {
    let write_skew = [
        (0, r#"[["r","x",[]],["append","y",1]]"#),
        (1, r#"[["r","y",[]],["append","x",2]]"#),
    ];
    let lost_update = [
        (0, r#"[["r","x",null],["w","x",1]]"#),
        (1, r#"[["r","x",null],["w","x",2]]"#),
    ];
    let circular = [
        (0, r#"[["append","x",1],["r","y",[2]]]"#),
        (1, r#"[["append","y",2],["r","x",[1]]]"#),
    ];
    let append_first = [(0, r#"[["append","x",1]]"#)];
    let other = [(1, r#"[["append","x",2]]"#)];
    let stale = [(1, r#"[["r","x",[]]]"#)];
    let own_stale = [(0, r#"[["r","x",[]]]"#)];
    let seen = [(2, r#"[["r","x",[1,2]]]"#)];
    let turned = [(3, r#"[["r","x",[2,1]]]"#)];
    let fork = [
        (2, r#"[["r","x",[1]],["r","y",[]]]"#),
        (3, r#"[["r","x",[]],["r","y",[1]]]"#),
    ];
    let apart = [(0, r#"[["append","x",1]]"#), (1, r#"[["append","y",1]]"#)];
    let forked = [apart[0], apart[1], fork[0], fork[1]];
    let first = [(0, r#"[["w","x",1]]"#)];
    let second = [(0, r#"[["w","x",2]]"#)];
    let old = [(1, r#"[["r","x",1]]"#)];
    let own_old = [(0, r#"[["r","x",1]]"#)];
    let new = [(1, r#"[["r","x",2]]"#)];
    let cases: [(&str, Level, &[Round<'_>]); 13] = [
        ("long fork", Level::ReadCommitted, &[&forked]),
        (
            "stale read of a blind write",
            Level::Sessions,
            &[&first, &second, &old],
        ),
        (
            "own blind write unseen",
            Level::Serializable,
            &[&first, &second, &own_old],
        ),
        (
            "back to an older value",
            Level::Serializable,
            &[&first, &old, &second, &new, &old],
        ),
        (
            "blind writes in order",
            Level::Strict,
            &[&first, &old, &second, &new, &new],
        ),
        ("in order", Level::Strict, &[&append_first, &other, &seen]),
        ("stale read", Level::Sessions, &[&append_first, &stale]),
        (
            "own write unseen",
            Level::Serializable,
            &[&append_first, &own_stale],
        ),
        ("write skew", Level::SnapshotIsolation, &[&write_skew]),
        ("lost update", Level::ReadCommitted, &[&lost_update]),
        ("circular reads", Level::Nothing, &[&circular]),
        (
            "two orders",
            Level::Nothing,
            &[&append_first, &other, &seen, &turned],
        ),
        ("never written", Level::Nothing, &[&seen]),
    ];
    for (name, level, rounds) in cases {
        let judgement = check_text(&transactions(rounds));
        assert_eq!(judgement.level, Some(level), "{name}: {judgement}");
        assert_eq!(
            judgement.explanation.is_empty(),
            level == Level::Strict,
            "{name}"
        );
    }
}

#[test]
fn reading_a_failed_write_is_a_violation() {
    let text = r#"{"process": 0, "type": "invoke", "f": "txn", "value": [["append", "x", 1]]}
{"process": 0, "type": "fail", "f": "txn", "value": [["append", "x", 1]]}
{"process": 1, "type": "invoke", "f": "txn", "value": [["r", "x", null]]}
{"process": 1, "type": "ok", "f": "txn", "value": [["r", "x", [1]]]}"#;
    assert_eq!(check_text(text).level, Some(Level::Nothing));
    // Of what nobody knows it may have been done.
    assert_eq!(
        check_text(&text.replace("fail", "info")).level,
        Some(Level::Strict)
    );
}

#[test]
fn registers_are_checked_in_json_and_edn() {
    let edn = "
{:index 0, :time 1, :type :invoke, :process 0, :f :write, :value [1 5]}
{:index 1, :time 2, :type :ok, :process 0, :f :write, :value [1 5]}
{:index 2, :time 3, :type :info, :process :nemesis, :f :start, :value nil}
#jepsen.history.Op{:index 3, :time 4, :type :invoke, :process 1, :f :read, :value [1 nil]}
{:index 4, :time 5, :type :ok, :process 1, :f :read, :value [1 VALUE]}
";
    assert_eq!(
        check_text(&edn.replace("VALUE", "5")).level,
        Some(Level::Strict)
    );
    let stale = check_text(&edn.replace("VALUE", "nil"));
    assert_eq!(stale.level, Some(Level::Sessions), "{stale}");
    assert!(
        stale
            .to_string()
            .contains("read [1,null] by process 1 (line 5, to 6)"),
        "{stale}"
    );
    // Events on one line have their order, too.
    let lines: Vec<&str> = edn.trim().lines().collect();
    let in_one = format!("[{}]", lines.join(", "));
    assert_eq!(
        check_text(&in_one.replace("VALUE", "nil")).level,
        Some(Level::Sessions)
    );
    let json = r#"[{"process":0,"type":"invoke","f":"cas","value":[null,1]},{"process":0,"type":"ok","f":"cas","value":[null,1]}]"#;
    assert_eq!(check_text(json).level, Some(Level::Strict));
    assert_eq!(check_text("").level, Some(Level::Strict));
}

#[test]
fn malformed_history_is_rejected_with_its_line_number() {
    for (text, problem) in [
        ("{\"process\": 0}\n", "line 1: `type` is missing"),
        ("\n{\"process\": 0,, }\n", "line 2: column 15"),
        (
            "{\"process\":0,\"type\":\"ok\",\"f\":\"read\",\"value\":1}",
            "completes an operation that it did not invoke",
        ),
        (
            "{\"process\":0,\"type\":\"invoke\",\"f\":\"rad\"}",
            "`f` is `rad`",
        ),
        (
            "{:type :invoke, :process 0, :f :read",
            "line 1: `}` is missing",
        ),
        ("a,b\n1,2", "line 1"),
        (
            "[{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":1},\n\
             {\"process\":0,\"type\":\"ok\",\"f\":\"write\",\"value\":2}]",
            "line 2: process 0 invoked `write 1`",
        ),
    ] {
        let error = match read(text) {
            Ok(operations) => check(&operations).map(|judgement| judgement.to_string()),
            Err(malformed) => Err(malformed),
        };
        let error = error.expect_err(text).to_string();
        assert!(error.contains(problem), "{text}: {error}");
    }
}

/// The transactions that a store runs in sequence. The one with the number `late` reads an older state of a list.
fn orderly(late: Option<u32>) -> String {
    let mut lists: Vec<(u32, Vec<u32>)> = (0..5).map(|key| (key, Vec::new())).collect();
    let mut random = 7_u64;
    let mut draw = |below: u64| {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        ((random >> 33) % below) as usize
    };
    let mut text = String::new();
    for number in 0..20_000 {
        let read = draw(5);
        let written = draw(5);
        let process = draw(10);
        let (key, mut seen) = lists[read].clone();
        if late == Some(number) {
            seen.pop().expect("something is there by then");
        }
        let steps = format!(
            "[[\"r\",{key},{seen:?}],[\"append\",{},{number}]]",
            lists[written].0
        );
        for kind in ["invoke", "ok"] {
            text += &format!(
                "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"txn\",\"value\":{steps}}}\n"
            );
        }
        lists[written].1.push(number);
        if lists[written].1.len() > 50 {
            lists[written] = (number + 5, Vec::new());
        }
    }
    text
}

#[test]
fn one_stale_response_among_many_is_found() {
    let right = check_text(&orderly(None));
    assert_eq!(right.level, Some(Level::Strict), "{right}");
    let stale = check_text(&orderly(Some(15_001)));
    assert!(stale.level < Some(Level::Strict), "{stale}");
    assert!(stale.explanation.len() < 10, "{stale}");
}

#[test]
fn named_processes_timestamps_keys_and_floats_are_supported() {
    let operation = |fields: &str, time: u32| {
        let event = |kind, time| format!("{{\"type\": \"{kind}\", \"time\": {time}, {fields}}}\n");
        event("invoke", time) + &event("ok", time + 1)
    };
    let write = operation(
        r#""process": "a", "f": "write", "key": "x", "value": 3"#,
        10,
    );
    for (key, value, time, holds) in [
        ("x", "null", 20, false),
        ("x", "null", 0, true),
        ("y", "null", 20, true),
        ("x", "3.0", 20, true),
    ] {
        let fields = format!(r#""process": 0, "f": "read", "key": "{key}", "value": {value}"#);
        let judgement = check_text(&(write.clone() + &operation(&fields, time)));
        assert_eq!(
            judgement.level == Some(Level::Strict),
            holds,
            "{fields} at {time}"
        );
    }
    let message = read(&write.replace("value", "val"))
        .unwrap_err()
        .to_string();
    assert!(
        message.starts_with("line 1: `value` is missing"),
        "{message}"
    );
}
