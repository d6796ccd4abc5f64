//! Validation rules for headers, controls, entries and addenda.

use crate::{
    codes::{is_routing_number, is_routing_point, is_transaction_code},
    file::{Batch, Entry},
    layout,
    record::{Fault, Record, is_digits},
    totals::Totals,
};

const CLASSES: [&str; 22] = [
    "ACK", "ARC", "ATX", "BOC", "CCD", "CIE", "COR", "CTX", "DNE", "ENR", "IAT", "MTE", "POP",
    "POS", "PPD", "RCK", "SHR", "TEL", "TRC", "TRX", "WEB", "XCK",
];

pub(crate) fn file_header(header: &Record) -> Result<(), Fault> {
    header.check_width()?;
    for field in ["immediate_destination", "immediate_origin"] {
        header.require(
            field,
            "be 9 digits, or 10 letters and digits",
            is_routing_point,
        )?;
    }
    if header.date("file_creation_date").is_none() {
        return Err(header.must("file_creation_date", "be a day as YYMMDD"));
    }
    header.require("file_id_modifier", "be a letter or a digit", |text| {
        text.starts_with(|first: char| first.is_ascii_alphanumeric())
    })?;
    header.require("record_size", "be 094", |text| text == "094")?;
    header.require("blocking_factor", "be 10", |text| text == "10")?;
    header.require("format_code", "be 1", |text| text == "1")
}

/// Checks that a field of a control record has one of the expected values.
pub(crate) fn total(control: &Record, field: &'static str, right: &[u64]) -> Result<(), Fault> {
    match control.digits(field)? {
        stated if right.contains(&stated) => Ok(()),
        stated => Err(control.fault(
            Some(field),
            format!("is {stated}, but the records add up to {}", right[0]),
        )),
    }
}

pub(crate) fn batch_header(header: &Record) -> Result<(), Fault> {
    header.check_width()?;
    header.require("service_class_code", "be 200, 220 or 225", |code| {
        matches!(code, "200" | "220" | "225")
    })?;
    header.require(
        "standard_entry_class_code",
        "be an entry class such as PPD",
        |class| CLASSES.contains(&class),
    )?;
    header.digits("batch_number").map(drop)
}

/// Checks the control against the header and the totals, and then the order of trace numbers.
pub(crate) fn batch(batch: &Batch, totals: Totals) -> Result<(), Fault> {
    let Batch {
        header,
        entries,
        control,
    } = batch;
    control.check_width()?;
    // Compare by column, since international batch headers name these fields differently.
    for (field, first, last) in [
        ("service_class_code", 2, 4),
        ("company_identification", 41, 50),
        ("originating_dfi_identification", 80, 87),
        ("batch_number", 88, 94),
    ] {
        let value = control.text(field);
        let expected = header.columns(first, last).trim();
        let is_left_out = field == "company_identification" && value.is_empty();
        if value != expected && !is_left_out {
            return Err(control.must(
                field,
                format_args!("be {expected:?} as in the batch header"),
            ));
        }
    }
    for (field, value) in totals.fields() {
        total(control, field, &[value])?;
    }
    // Banks collect returns from many other banks into one batch, each with that bank's trace number.
    let mut last = None;
    for Entry { detail, .. } in entries.iter().filter(|entry| entry.is_forward()) {
        let trace = detail.number("trace_number");
        if trace <= last {
            return Err(detail.must("trace_number", "ascend within the batch"));
        }
        last = trace;
    }
    Ok(())
}

pub(crate) fn entry(header: &Record, entry: &Entry) -> Result<(), Fault> {
    let detail = &entry.detail;
    detail.check_width()?;
    detail.require(
        "transaction_code",
        "be a transaction code such as 22",
        is_transaction_code,
    )?;
    match (header.text("service_class_code"), entry.is_credit()) {
        ("220", false) => {
            return Err(detail.must("transaction_code", "be a credit in service class 220"));
        }
        ("225", true) => {
            return Err(detail.must("transaction_code", "be a debit in service class 225"));
        }
        _ => {}
    }
    detail.digits("receiving_dfi_identification")?;
    detail.require("check_digit", "fit the routing number", |_| {
        is_routing_number(detail.columns(4, 12))
    })?;
    let amount = detail.digits(entry.amount_field())?;
    if amount != 0
        && detail
            .text("transaction_code")
            .ends_with(['3', '4', '8', '9'])
    {
        return Err(detail.must(entry.amount_field(), "be 0 with this transaction code"));
    }
    detail.digits("trace_number")?;
    let (indicator, rule) = match entry.addenda.len() {
        0 => ("0", "be 0 without addenda"),
        _ => ("1", "be 1 before addenda"),
    };
    detail.require("addenda_record_indicator", rule, |text| text == indicator)?;
    for addenda in &entry.addenda {
        addenda.check_width()?;
        if addenda.is(&layout::UNKNOWN_ADDENDA) {
            return Err(addenda.must("addenda_type_code", "be 02, 05, 10 to 18, 98 or 99"));
        }
    }
    if entry.is_forward() {
        forward(header.class(), entry)
    } else {
        check_response(entry)
    }
}

/// Checks that a forward entry has the addenda required by its class, and that they refer to it.
fn forward(class: &str, entry: &Entry) -> Result<(), Fault> {
    let Entry { detail, addenda } = entry;
    // Death notifications use the transaction codes of returns, but are not returns.
    if class != "DNE" && detail.text("transaction_code").ends_with(['1', '6']) {
        return Err(detail.fault(
            Some("transaction_code"),
            "a return or a notification of change needs addenda of type 99 or 98",
        ));
    }
    let (types, min, max) = match class {
        "IAT" => (10..=18, 7, 14),
        "MTE" | "POS" | "SHR" => (2..=2, 0, 1),
        "ACK" | "CCD" | "CIE" | "DNE" | "PPD" | "WEB" => (5..=5, 0, 1),
        "ATX" | "CTX" | "ENR" | "TRX" => (5..=5, 0, 9999),
        _ => (0..=0, 0, 0),
    };
    let count = addenda.len() as u64;
    if !(min..=max).contains(&count) {
        return Err(detail.fault(
            None,
            format!("{class} entries must have {min} to {max} addenda, but it has {count}"),
        ));
    }
    if class == "CTX" {
        total(detail, "number_of_addenda_records", &[count])?;
    }
    for (index, addenda) in (0..).zip(addenda) {
        let kind = addenda.digits("addenda_type_code")?;
        if !types.contains(&kind) || index < min && kind != types.start() + index {
            return Err(addenda.must(
                "addenda_type_code",
                format_args!("fit this place in {class} entries"),
            ));
        }
        let field = match kind {
            2 => "trace_number",
            _ => "entry_detail_sequence_number",
        };
        addenda.digits(field)?;
        addenda.require(field, "repeat the end of the entry's trace number", |end| {
            detail.text("trace_number").ends_with(end)
        })?;
    }
    Ok(())
}

/// Checks the addenda of a return or a notification of change. A disputed return may carry its earlier stages.
fn check_response(entry: &Entry) -> Result<(), Fault> {
    let mut earlier: Option<&Record> = None;
    for addenda in entry.response_addenda() {
        let (letter, rule) = match addenda.text("addenda_type_code") {
            "98" => ('C', "be C and two digits"),
            _ => ('R', "be R and two digits"),
        };
        addenda.require("code", rule, |code| {
            code.len() == 3 && code.strip_prefix(letter).is_some_and(is_digits)
        })?;
        addenda.digits("original_entry_trace_number")?;
        let follows = |earlier: &Record| {
            earlier.is(&layout::RETURN) && addenda.is(&layout::DISHONORED)
                || earlier.is(&layout::DISHONORED) && addenda.is(&layout::CONTESTED)
        };
        if !earlier.is_none_or(follows) {
            return Err(addenda.fault(
                None,
                "an entry can be only one return or notification of change",
            ));
        }
        earlier = Some(addenda);
    }
    Ok(())
}
