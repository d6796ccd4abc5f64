use holdfast_banking::{Calendar, Flow, Hours, TimeOfDay};
use holdfast_money::Date;
use proptest::{prelude::*, sample::select};

fn date(text: &str) -> Date {
    text.parse().expect(text)
}

fn utc(text: &str) -> u64 {
    let time: jiff::Timestamp = format!("{text}Z").parse().expect(text);
    time.as_second() as u64
}

fn berlin(flow: Flow) -> Hours {
    Hours {
        calendar: Calendar::Target,
        holidays: vec![date("2027-12-24")],
        zone: "Europe/Berlin".into(),
        cut_offs: ["16:00", "9:00"]
            .map(|text| text.parse().expect(text))
            .into(),
        lead: 30,
        days: 1,
        flow,
    }
}

#[test]
fn each_calendar_has_its_holidays() {
    for (calendar, expected) in [
        (Calendar::Target, "01-01 03-26 03-29"),
        (
            Calendar::FederalReserve,
            "01-01 01-18 02-15 05-31 07-05 09-06 10-11 11-11 11-25",
        ),
        (
            Calendar::England,
            "01-01 03-26 03-29 05-03 05-31 08-30 12-27 12-28",
        ),
    ] {
        let days = (0..365).map(|day| date("2027-01-01").plus(day));
        let closed = days.filter(|day| Calendar::Weekdays.is_open(*day) && !calendar.is_open(*day));
        let closed: Vec<_> = closed.map(|day| day.to_string().split_off(5)).collect();
        assert_eq!(closed.join(" "), expected);
    }
}

#[test]
fn file_is_scheduled_for_the_next_reachable_cut_off() {
    use Flow::*;
    // The clocks change on Easter Sunday, 28 March 2027.
    for (flow, requested_at, at, cut_off, arrives) in [
        (
            Batches,
            "03-25T07:31",
            "03-25T14:30",
            "03-25T15:00",
            "03-30",
        ),
        (
            Batches,
            "03-25T14:31",
            "03-30T06:30",
            "03-30T07:00",
            "03-31",
        ),
        (
            Batches,
            "12-23T14:30",
            "12-23T14:30",
            "12-23T15:00",
            "12-27",
        ),
        (
            Continuous,
            "03-25T07:31",
            "03-25T07:31",
            "03-25T15:00",
            "03-30",
        ),
        (
            Continuous,
            "03-25T14:31",
            "03-29T22:00",
            "03-30T07:00",
            "03-31",
        ),
    ] {
        let time = |text| utc(&format!("2027-{text}"));
        let next = berlin(flow).next(time(requested_at));
        let expected = (time(at), time(cut_off), date(&format!("2027-{arrives}")));
        assert_eq!(
            (next.at, next.cut_off, next.arrives),
            expected,
            "{flow:?} {requested_at}"
        );
    }
    let late = berlin(Batches).leaving(utc("2027-03-25T14:59"));
    assert_eq!(late.cut_off, utc("2027-03-25T15:00"));
}

#[test]
fn time_of_day_parses_12_and_24_hour_formats() {
    for (text, expected) in [
        ("9:30", "09:30"),
        ("16:45:00", "16:45"),
        ("4:45pm", "16:45"),
        ("12 AM", "00:00"),
    ] {
        let time: TimeOfDay = serde_json::from_value(text.into()).expect(text);
        assert_eq!(serde_json::json!(time), expected);
    }
    for text in ["24:00", "16", "9:5", "13:00pm", "16:45:30"] {
        assert!(text.parse::<TimeOfDay>().is_err(), "{text}");
    }
}

#[test]
fn invalid_banking_hours_are_rejected_and_never_panic() {
    assert_eq!(berlin(Flow::Batches).check(), Ok(()));
    let hours = Hours {
        zone: "Atlantis".into(),
        lead: u32::MAX,
        days: u32::MAX,
        ..berlin(Flow::Batches)
    };
    assert!(hours.check().is_err());
    for time in [0, u64::MAX / 2, u64::MAX] {
        assert!(hours.next(time).at >= time);
    }
}

proptest! {
    #![proptest_config(crate::quick())]

    #[test]
    fn schedule_is_valid_and_unchanged_at_submission_time(
        zone in select(vec!["America/Santiago", "America/New_York", "Australia/Lord_Howe", "Pacific/Kiritimati"]),
        calendar in select(vec![Calendar::Target, Calendar::FederalReserve, Calendar::EveryDay]),
        flow in select(vec![Flow::Batches, Flow::Continuous]),
        cut_offs in prop::collection::vec((0..24_u8, 0..60_u8).prop_map(|(hour, minute)| TimeOfDay { hour, minute }), 0..3),
        lead in 0..=1440_u32,
        time in 1_700_000_000..2_000_000_000_u64,
    ) {
        let hours = Hours { calendar, zone: zone.into(), cut_offs, lead, ..berlin(flow) };
        let next = hours.next(time);
        prop_assert!(time <= next.at && next.at <= next.cut_off && next.cut_off < time + 7 * 86_400);
        prop_assert!(hours.is_open(next.day) && hours.is_open(next.arrives) && next.day < next.arrives);
        prop_assert_eq!(hours.local(next.cut_off).0, next.day);
        prop_assert_eq!(hours.next(next.at), next);
        prop_assert!(hours.leaving(next.at).cut_off <= next.cut_off);
    }
}
