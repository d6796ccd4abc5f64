//! Formats numbers and times.

/// Formats an integer with thousands separators.
pub(crate) fn count(number: u64) -> String {
    let digits = number.to_string();
    let groups = digits
        .as_bytes()
        .rchunks(3)
        .rev()
        .map(String::from_utf8_lossy);
    groups.collect::<Vec<_>>().join(",")
}

/// Formats a number of units: `1 unit`, `2,000 units`.
pub(crate) fn unit_count(number: u64) -> String {
    let noun = if number == 1 { "unit" } else { "units" };
    format!("{} {noun}", count(number))
}

/// Formats a number with three significant digits, or with all its integer digits.
pub(crate) fn number(value: f64) -> String {
    let size = value.abs();
    match [100.0, 10.0, 1.0, 0.1, 0.01, 0.001]
        .iter()
        .position(|threshold| size >= *threshold)
    {
        Some(0) if size < 1e15 => format!(
            "{}{}",
            if value < 0.0 { "-" } else { "" },
            count(size.round() as u64)
        ),
        Some(decimals @ 1..) => format!("{value:.decimals$}"),
        _ if size == 0.0 => "0".to_owned(),
        _ => format!("{value:.2e}"),
    }
}

pub(crate) fn signed(value: f64) -> String {
    format!("{}{}", if value > 0.0 { "+" } else { "" }, number(value))
}

pub(crate) fn percent(share: f64) -> String {
    let digits = number(100.0 * share);
    if digits.contains('.') && !digits.contains('e') {
        format!("{} %", digits.trim_end_matches('0').trim_end_matches('.'))
    } else {
        format!("{digits} %")
    }
}

/// Formats a time with one-second precision.
pub(crate) fn moment(micros: i64) -> String {
    let time = holdfast_events::format_time(micros - micros.rem_euclid(1_000_000));
    format!("{} UTC", time.trim_end_matches('Z').replace('T', " "))
}
