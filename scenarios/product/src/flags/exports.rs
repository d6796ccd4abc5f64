//! Checks the files that client libraries receive: evaluated locally, they must agree with the set.

use super::model::{
    self, Format,
    flagd::{self, Dialect},
    flags, growthbook, is_enabled, mentions, unleash,
    values::{items, members},
};
use holdfast_harness::expect::{Checked, expect_equal, require};
use serde_json::Value;

/// Returns whether a library must receive an enabled flag, or `None` if the manual leaves that open.
fn must_receive(file: &Value, flag: &Value, library: Format) -> Option<bool> {
    if Format::of(file) != Format::Flagd {
        return Some(Format::of(file) == library);
    }

    let bucketing = file["$bucketing"].as_str().unwrap_or("flagd");
    let is_own_bucketing = bucketing.eq_ignore_ascii_case(&format!("{library:?}"));
    let rules = &flag["targeting"];
    if mentions(rules, "variant_of") || (mentions(rules, "fractional") && !is_own_bucketing) {
        return Some(false);
    }
    let is_portable = rules.is_null() || flag["metadata"]["portable"] == true;
    (is_portable || library == Format::Flagd).then_some(true)
}

/// Checks a library's file against the set's. The library has asked only for flags that start with `prefix`.
pub(super) fn check(
    file: &Value,
    library: Format,
    export: &Value,
    prefix: &str,
    contexts: &[Value],
) -> Checked {
    let exported = flags(export);
    let own = flags(file);
    for key in exported.keys() {
        require(
            own.contains_key(key) && key.starts_with(prefix),
            "answers",
            || format!("expected {library:?} not to receive `{key}`, got it"),
        )?;
    }

    for (key, flag) in own.iter().filter(|(key, _)| key.starts_with(prefix)) {
        let is_exported = exported.contains_key(key);
        if let Some(expected) = must_receive(file, flag, library).filter(|_| is_enabled(flag)) {
            let subject = format!("whether {library:?} receives `{key}`: {flag}");
            expect_equal("answers", subject, expected, is_exported)?;
        }
        // The prefix may have removed the feature that this one depends on.
        if !is_exported || (!prefix.is_empty() && flag.get("dependencies").is_some()) {
            continue;
        }
        for context in contexts {
            let (expected, actual) = values(file, library, export, key, context);
            require(expected == actual, "answers", || {
                format!(
                    "`{key}` in {library:?} for {context}: expected {expected}, got {actual}; the flag is {flag}"
                )
            })?;
        }
    }
    Ok(())
}

/// Returns the value of a flag in the set, and in the library.
fn values(
    file: &Value,
    library: Format,
    export: &Value,
    key: &str,
    context: &Value,
) -> (Value, Value) {
    let value = |file| model::evaluate(file, key, context).unwrap_or_default()["value"].clone();
    let expected = value(file);
    let actual = match library {
        Format::Flagd => flagd::evaluate(export, key, context, Dialect::Library)["value"].take(),
        Format::GrowthBook => growthbook::evaluate(export, key, context),
        Format::Unleash if Format::of(file) == Format::Unleash => value(export),
        Format::Unleash => {
            let toggle = unleash::evaluate(export, key, context);
            if members(&file["flags"][key]["variants"]).all(|(_, value)| value.is_boolean()) {
                return ((expected == true).into(), toggle.is_enabled.into());
            }
            toggle.payload()
        }
    };
    (expected, actual)
}

/// Checks the list of withheld flags.
pub(super) fn check_withheld(file: &Value, reply: &Value) -> Checked {
    let libraries = [
        ("flagd", Format::Flagd),
        ("flagd for Python", Format::Flagd),
        ("Unleash", Format::Unleash),
        ("GrowthBook", Format::GrowthBook),
    ];
    for (key, flag) in flags(file) {
        for (name, library) in libraries {
            let is_withheld = if !is_enabled(flag) {
                Some(false)
            } else if name.ends_with("Python") && mentions(&flag["targeting"], "fractional") {
                Some(true)
            } else {
                must_receive(file, flag, library).map(|receives| !receives)
            };
            let mut entries = items(&reply["left_out"]).iter();
            let is_listed = entries.any(|entry| entry["flag"] == key && entry["library"] == name);
            let subject = format_args!("whether `{key}` is withheld from {name}");
            expect_equal(
                "answers",
                subject,
                is_withheld.unwrap_or(is_listed),
                is_listed,
            )?;
        }
    }
    Ok(())
}
