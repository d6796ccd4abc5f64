use super::*;

const MS: u64 = 1_000_000;
const CLIENT: u32 = 2;

fn timeline(events: impl IntoIterator<Item = TimelineEvent>) -> Timeline {
    let mut events = Vec::from_iter(events);
    events.sort_by_key(TimelineEvent::at);
    Timeline {
        lanes: vec!["node-1".into(), "node-2".into(), "client".into()],
        events,
        ..Timeline::default()
    }
}

fn call(ms: u64, label: impl Into<String>) -> TimelineEvent {
    TimelineEvent::Operation {
        at: ms * MS,
        until: Some(ms * MS),
        lane: CLIENT,
        label: label.into(),
    }
}

fn note(ms: u64, lane: u32, label: impl Into<String>) -> TimelineEvent {
    TimelineEvent::Note {
        at: ms * MS,
        lane,
        label: label.into(),
    }
}

fn state(ms: u64, state: &str, term: u64) -> TimelineEvent {
    TimelineEvent::State {
        at: ms * MS,
        lane: 0,
        state: state.into(),
        term,
    }
}

fn message(ms: u64, from: u32, to: u32, label: &str) -> TimelineEvent {
    TimelineEvent::Message {
        at: ms * MS,
        from,
        to,
        arrives: Some((ms + 1) * MS),
        label: label.into(),
    }
}

fn fault(ms: u64, kind: &str) -> TimelineEvent {
    TimelineEvent::Fault {
        at: ms * MS,
        until: Some((ms + 500) * MS),
        lanes: vec![1],
        fault: kind.into(),
        detail: "node-2".into(),
    }
}

fn violation(ms: u64, message: &str) -> TimelineEvent {
    TimelineEvent::Violation {
        at: ms * MS,
        lane: None,
        property: "check".into(),
        message: message.into(),
    }
}

/// Returns 300 successful writes of keys from 100 up, one every 100 ms.
fn unrelated_calls() -> impl Iterator<Item = TimelineEvent> {
    (100..400).map(|key| call((key - 99) * 100, format!("put {key} = 1 -> done")))
}

#[test]
fn a_short_run_is_described_in_order_up_to_its_violation() {
    let run = timeline([
        state(100, "leader", 1),
        message(101, 0, 1, "append"),
        message(102, 0, 1, "append 1 @3 (term 1), 40 bytes"),
        TimelineEvent::Operation {
            at: 150 * MS,
            until: None,
            lane: CLIENT,
            label: "put key 1".into(),
        },
        fault(200, "power_cut"),
        violation(900, "its vote is gone\nand more"),
        fault(901, "kill"),
    ]);
    let mut expected = vec![
        "   0.100 s  node-1 becomes leader (term 1)",
        "   0.150 s  client: put key 1, no response",
        "   0.200 s  node-2: power cut for 0.500 s, immediately or at a disk operation",
        "   0.900 s  check violated: its vote is gone",
    ];
    assert_eq!(story(&run), expected);
    expected.insert(1, "   0.101 s  node-1 to node-2: append");
    assert_eq!(with_messages(&run), expected);
}

#[test]
fn the_violated_key_is_followed_back_through_internal_events() {
    let events = [
        call(150, "put 7 = 8000001 -> done"),
        fault(1_000, "kill"),
        note(
            2_000,
            1,
            "INFO holdfast_replica::driver: snapshot installed index=9",
        ),
        note(
            2_001,
            1,
            "INFO holdfast_replica::driver: snapshot taken index=10",
        ),
        note(3_000, 0, "DEBUG app: evicted key=7"),
        note(3_001, 1, "DEBUG app: evicted key=7"),
        note(4_000, 0, "DEBUG app: evicted key=8"),
        note(5_000, 0, "DEBUG app: evicted key=9"),
        call(5_050, "get 7 -> not found"),
        violation(40_000, "key 7: expected 8000001, got nothing"),
    ];
    let run = timeline(unrelated_calls().chain(events));
    let lines = story(&run);
    assert_eq!(
        lines,
        [
            "     ...    300 other calls omitted",
            "   0.150 s  client: put 7 = 8000001 -> done",
            "   1.000 s  node-2: killed, down for 0.500 s",
            "   2.000 s  node-2: INFO replica::driver: snapshot installed index=9",
            "   3.000 s  node-1, node-2: DEBUG app: evicted key=7 (2 similar omitted)",
            "   5.050 s  client: get 7 -> not found",
            "  40.000 s  check violated: key 7: expected 8000001, got nothing",
        ]
    );
    assert_eq!(failure_time(&run), Some(5_050 * MS));
}

#[test]
fn failed_requests_are_grouped_by_cause_and_period() {
    let problem =
        r#"503 {"type":"urn:holdfast:problem:no-leader","status":503,"detail":"no leader"}"#;
    let timeouts = [5_000, 5_500, 6_000, 20_000, 20_100].map(|ms| call(ms, "write a -> timeout"));
    let rejections = [(5_100, 1), (5_200, 2)]
        .map(|(ms, node)| call(ms, format!("PUT /a -> node-{node}: {problem}")));
    let others = [
        call(7_000, "GET /b -> node-1: 404 timeout not found"),
        fault(4_990, "kill"),
        violation(
            40_000,
            "0.9800 of 308 requests succeeded; expected at least 0.999",
        ),
    ];
    let run = timeline(
        unrelated_calls()
            .chain(timeouts)
            .chain(rejections)
            .chain(others),
    );
    assert_eq!(
        story(&run)[..5],
        [
            "     ...    301 other calls omitted",
            "   4.990 s  node-2: killed, down for 0.500 s",
            "   5.000 s  3 requests sent until 6.000 s failed: timeout (the first: client: write a)",
            "   5.100 s  2 requests sent until 5.200 s failed: 503 no leader (the first: client: PUT /a)",
            "  20.000 s  2 requests sent until 20.100 s failed: timeout (the first: client: write a)",
        ]
    );
    assert_eq!(failure_time(&run), Some(5_000 * MS));
}

#[test]
fn the_page_opens_at_the_requests_that_failed_after_a_fault() {
    let timeouts = [1, 2, 3, 9_000, 9_001].map(|ms| call(ms, "write a -> timeout"));
    let others = [fault(8_000, "kill"), violation(40_000, "too many failed")];
    let run = timeline(unrelated_calls().chain(timeouts).chain(others));
    assert_eq!(failure_time(&run), Some(9_000 * MS));
}

#[test]
fn long_run_summary_is_bounded_and_accounts_for_every_fault() {
    let events = (1..500).flat_map(|step| {
        let ms = step * 3_000;
        let word = String::from_iter(step.to_string().bytes().map(|digit| char::from(digit + 49)));
        [
            fault(ms, "kill"),
            state(ms, "leader", step),
            call(ms, format!("put 7 = {step} -> done")),
            call(ms, format!("put 8 -> failed: {word}")),
            note(ms, 0, format!("ERROR app: {word}")),
        ]
    });
    let run = timeline(events.chain([fault(1, "pause"), violation(2_000_000, "key 7 is wrong")]));
    let lines = story(&run);
    let count = |text| lines.iter().filter(|line| line.contains(text)).count();

    assert_eq!(count("node-2: paused"), 1);
    assert_eq!(count("killed"), faults::MAX_FAULTS + 1);
    assert_eq!(
        count("(and 474 more of kind `kill` until 1425.000 s, on node-2)"),
        1
    );
    assert_eq!(count("becomes leader"), LEADER_LINES);
    assert_eq!(count("494 leader changes until"), 1);
    assert_eq!(count("ERROR"), internal::MAX_EVENTS);
    assert!(lines.len() <= SENTENCES + faults::MAX_FAULTS + 2);
}

#[test]
fn a_repeated_call_is_shown_twice() {
    let polls = (0..50).map(|poll| call(poll * 100 + 50, "GET /jobs/4 -> node-1: 200 running"));
    let run = timeline(
        unrelated_calls()
            .chain(polls)
            .chain([violation(40_000, "job 4 has not finished")]),
    );
    let lines = story(&run);
    assert_eq!(
        lines.iter().filter(|line| line.contains("/jobs/4")).count(),
        2
    );
}

#[test]
fn hung_client_is_shown_with_its_last_activity() {
    let run = timeline([
        note(1, CLIENT, "DEBUG app: taking the lock"),
        message(2, CLIENT, 0, "POST /lock a, 60 bytes"),
        violation(60_000, "clients that had not returned: `client`"),
    ]);
    assert_eq!(
        story(&run)[..2],
        [
            "   0.001 s  client: DEBUG app: taking the lock",
            "   0.002 s  client: POST /lock a -> node-1, no response",
        ]
    );
}

#[test]
fn an_exchange_outside_any_call_is_shown_if_it_is_related() {
    let events = [
        message(10, 0, 1, "PUT /files/f-1 abc, 60 bytes"),
        message(12, 1, 0, "PUT /files/f-1 -> 201, 30 bytes"),
        message(20, 0, 1, "PUT /other/f-2 abc, 60 bytes"),
        state(30, "down", 0),
        state(40, "recovering", 0),
        violation(40_000, "f-1 was sent twice"),
    ];
    let lines = story(&timeline(unrelated_calls().chain(events)));
    assert_eq!(
        lines[1],
        "   0.010 s  node-1: PUT /files/f-1 abc -> node-2: 201, after 0.003 s"
    );
    assert!(!lines.concat().contains("f-2"));
}

#[test]
fn any_text_gives_lines_without_control_characters() {
    let parts = [
        " -> ",
        "é",
        "503",
        " ",
        "/",
        "`",
        "\"detail\":\"",
        "{\"type\":\"urn:",
        ": ",
        "\n",
        "7",
        "GET /",
        ", 3 bytes",
        "WARN ",
    ];
    let mut random = 1_u64;
    let mut text = || {
        String::from_iter((0..8).map(|_| {
            random = random
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            parts[(random >> 33) as usize % parts.len()]
        }))
    };
    for _ in 0..100 {
        let events = Vec::from_iter((0..12).flat_map(|ms| {
            [
                call(ms, text()),
                note(ms, 9, text()),
                message(ms, 0, 1, &text()),
            ]
        }));
        let run = timeline(events.into_iter().chain([violation(11, &text())]));
        assert!(!story(&run).concat().contains(char::is_control));
        assert!(failure_time(&run).is_some_and(|at| at <= 11 * MS));
    }
}
