//! Operations on `timestamptz` in the session's time zone, whose name is the first argument.

use super::{
    dates::truncate,
    definition::{Function, INTERVAL, ParameterType, TEXT, function},
};
use crate::{
    Type::{Text, Timestamp, TimestampTz},
    Value,
    time::{DAY, Interval},
};

const MOMENT: ParameterType = ParameterType::Moment;

pub(super) const ALL: &[Function] = &[
    function(":local", &[TEXT, MOMENT], Timestamp, |c| {
        Ok(c.session_zone()?.to_local(c.int(1)).into())
    }),
    function(":instant", &[TEXT, MOMENT], TimestampTz, |c| {
        Ok(c.session_zone()?.to_utc(c.int(1)).into())
    }),
    function(":read_local", &[TEXT, TEXT], TimestampTz, |c| {
        c.session_zone()?.read(TimestampTz, &c.text(1))
    }),
    function(":try_read_local", &[TEXT, TEXT], TimestampTz, |c| {
        let read = c.session_zone()?.read(TimestampTz, &c.text(1));
        Ok(read.unwrap_or_default())
    })
    .making_nulls(),
    function(":show_local", &[TEXT, MOMENT], Text, |c| {
        Ok(c.session_zone()?.show(c.int(1)).into())
    }),
    function(":json_local", &[TEXT, MOMENT], Text, |c| {
        let text = c.session_zone()?.show(c.int(1)).replacen(' ', "T", 1);
        let lacks_minutes = text.rfind(['+', '-']) == Some(text.len() - 3);
        Ok((text + if lacks_minutes { ":00" } else { "" }).into())
    }),
    function(
        ":after_local",
        &[TEXT, MOMENT, INTERVAL],
        TimestampTz,
        |c| {
            let interval = Interval::unpack(c.values[2].int());
            Ok(Value::Int(c.session_zone()?.after(c.int(1), interval)))
        },
    ),
    function(":trunc_local", &[TEXT, TEXT, MOMENT], TimestampTz, |c| {
        let zone = c.session_zone()?;
        let unit = c.text(1);
        let utc = c.int(2);
        let local = zone.to_local(utc);
        let start = truncate(local, &unit)?;
        // An hour that occurs twice keeps its offset.
        let is_short = Interval::of_unit(&unit).is_some_and(|unit| (1..DAY).contains(&unit.micros));
        Ok(if is_short {
            utc - (local - start)
        } else {
            zone.to_utc(start)
        }
        .into())
    }),
];
