//! The spellings of times.

use super::*;
use holdfast_events::parse_time;

fn time(text: &str, settings: &str) -> Result<String, String> {
    parse_time(text, &options(settings)).map(format_time)
}

#[test]
fn common_timestamp_formats_are_parsed() {
    let spellings = "2026-03-02t14:05:06z|2026-03-02 15:05:06+01|2026-03-02 14:05:06 UTC|2026-03-02T15:05:06.000+0100|\
        2026-03-02 10:35:06-03:30|2026-03-02 15:05:06 GMT+1|2026-03-02T15:05:06[Europe/Paris]|2026-03-02T15:05:06+01:00[Europe/Paris]|\
        2026-03-02 09:05:06 America/New_York|2026-03-02 15:05:06 CET|2026-03-02 07:05:06 PDT|2026-03-02 15:05:06 +0100 CET|\
        2026-03-02 14:05:06 +0000 UTC|1772460306|1772460306000|1772460306000000|1772460306000000000|1772460306.0|1.772460306e9|\
        1.772460306E+12|02.03.2026 14:05:06|2.3.26, 14:05:06 Uhr|2026/03/02 14:05:06|March 2, 2026 at 2:05:06\u{202F}PM|\
        March 2nd 2026, 2:05:06 p.m.|2. März 2026 14:05:06|lun. 2 mars 2026 à 14:05:06|2 de marzo de 2026 14:05:06|\
        Mon, 02 Mar 2026 14:05:06 GMT|Mon Mar  2 15:05:06 CET 2026|02/Mar/2026:15:05:06 +0100|02MAR2026:14:05:06|\
        Mon Mar 02 2026 15:05:06 GMT+0100 (Central European Standard Time)|20260302T140506Z|20260302140506|46083.586875|46083,586875|\
        2026-03-02 02:05:06 PM";
    for text in spellings.split('|') {
        assert_eq!(time(text, "{}").as_deref(), Ok(T), "{text}");
    }
    for (text, expected) in [
        (
            "2026-03-02T14:05:06.123456789Z",
            "2026-03-02T14:05:06.123456Z",
        ),
        ("1772460306.25", "2026-03-02T14:05:06.25Z"),
        ("1772460306000.5", "2026-03-02T14:05:06.0005Z"),
        ("2026-03-02", "2026-03-02T00:00:00Z"),
        ("3/13/2026 12:05 AM", "2026-03-13T00:05:00Z"),
        ("mar. 03/03/2026 12:05 PM", "2026-03-03T12:05:00Z"),
        ("1990-01-01T00:00:00Z", "1990-01-01T00:00:00Z"),
        ("2200-12-31T23:59:59Z", "2200-12-31T23:59:59Z"),
    ] {
        assert_eq!(time(text, "{}").as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn ambiguous_or_invalid_times_are_rejected() {
    for (text, expected) in [
        ("2026-03-02 14:05:06 IST", "ambiguous"),
        ("2026-03-02 14:05:06 CST", "ambiguous"),
        ("1.77E+12", "spreadsheet"),
        ("1,77246E+12", "spreadsheet"),
        ("3/2/2026 2:05 PM", "`dates`"),
        ("26-03-02 14:05", "`dates`"),
        ("03.25.2026", "`dates`"),
        ("1989-12-31T23:59:59Z", "1990"),
        ("2201-01-01T00:00:00Z", "1990"),
    ] {
        assert!(
            time(text, "{}").expect_err(text).contains(expected),
            "{text}"
        );
    }
    for text in [
        "",
        "0",
        "14:05:06",
        "05:06.0",
        "2026-02-30",
        "2026-03-02 14",
        "2026-03-02 25:00",
        "March 2026",
        "2026-03-02 14:05 AM",
    ] {
        assert!(time(text, "{}").is_err(), "{text}");
    }
}

#[test]
fn date_order_and_time_zone_options_resolve_ambiguity() {
    for (text, settings) in [
        ("3/2/2026 2:05:06 PM", r#"{"dates":"mdy"}"#),
        ("2/3/26 14:05:06", r#"{"dates":"dmy"}"#),
        ("2026-03-02 15:05:06", r#"{"time_zone":"Europe/Berlin"}"#),
        ("2026-03-02 09:05:06", r#"{"time_zone":"-05:00"}"#),
        ("2026-03-02 19:35:06 IST", r#"{"time_zone":"Asia/Kolkata"}"#),
        ("1772460306", r#"{"time_zone":"Asia/Kolkata"}"#),
        (T, r#"{"time_zone":"Asia/Kolkata"}"#),
    ] {
        assert_eq!(time(text, settings).as_deref(), Ok(T), "{text}");
    }
}

#[test]
fn a_header_may_name_the_zone() {
    let file = |header: &str, clock: &str| format!("{header},user,event\n2026-03-02 {clock},a,b\n");
    assert_rows(
        &file("Time (UTC)", "14:05:06"),
        r#"{"time_zone":"Asia/Tokyo"}"#,
        "@ a b",
    );
    assert_rows(
        &file("timestamp_utc", "14:05:06"),
        r#"{"time_zone":"Asia/Tokyo"}"#,
        "@ a b",
    );
    for header in ["Time (GMT+1)", "Date [Europe/Paris]", "time_cet"] {
        assert_rows(&file(header, "15:05:06"), "{}", "@ a b");
    }
    assert_rejected(&file("Time (IST)", "15:05:06"), "{}", "`time_zone`");
    assert_noted(&file("time", "15:05:06"), "{}", "read as UTC");
}

#[test]
fn dst_gaps_and_overlaps_are_resolved_and_noted() {
    let berlin = r#"{"time_zone":"Europe/Berlin"}"#;
    for (local, utc, note) in [
        ("2026-03-29 02:30", "2026-03-29T01:30:00Z", "skip"),
        ("2026-10-25 02:30", "2026-10-25T00:30:00Z", "twice"),
    ] {
        assert_eq!(time(local, berlin).as_deref(), Ok(utc));
        assert_noted(&format!("time,user,event\n{local},a,b"), berlin, note);
    }
}

#[test]
fn day_month_order_is_inferred_from_other_rows() {
    let file = |dates: &[&str]| format!("date,user,event\n{},a,b\n", dates.join(",a,b\n"));
    assert_rows(
        &file(&["3/2/2026 14:05:06", "3/13/2026"]),
        "{}",
        "@ a b|2026-03-13T00:00:00Z a b",
    );
    assert_rows(
        &file(&["2/3/2026 14:05:06", "13/3/2026"]),
        "{}",
        "@ a b|2026-03-13T00:00:00Z a b",
    );
    assert_noted(&file(&["2026-03-02"]), "{}", "midnight");
    assert_rejected(
        &file(&["13/3/2026", "3/13/2026"]),
        "{}",
        "contradicts line 2",
    );
    assert_rejected(
        &file(&["13/3/2026"]),
        r#"{"dates":"mdy"}"#,
        "contradicts the option `dates`",
    );
}
