use crate::source::{Fault, Members, Source, items};
use serde_json::{Value, value::RawValue};

/// Enables or disables a flag in the text of a flag file, preserving all other text.
///
/// # Errors
/// Fails if the text is not a valid flag file or the flag is not found.
pub fn switch(text: &str, key: &str, is_on: bool) -> Result<String, Fault> {
    let source = Source(text.trim_start_matches('\u{feff}'));
    let whole = source.read()?;
    let Some((flag, members)) = Members::of(whole).and_then(|all| find(&all, key)) else {
        return Err(source.fault(whole, key, "flag not found"));
    };
    let (member, state) = match (
        Members::of(whole).is_some_and(|all| all.get("flags").is_some()),
        is_on,
    ) {
        (true, true) => ("state", "\"ENABLED\""),
        (true, false) => ("state", "\"DISABLED\""),
        (false, true) => ("enabled", "true"),
        (false, false) => ("enabled", "false"),
    };
    Ok(with_member(source, (flag, &members), member, state))
}

/// Returns the rules (`{}` if it has none) and the variants of a flag. Returns `None` if the flag is not found, or the
/// file does not use flagd's format and bucketing.
pub fn rules_and_variants(text: &str, key: &str) -> Option<(Value, Value)> {
    let file = Members::of(Source(text.trim_start_matches('\u{feff}')).read().ok()?)?;
    let is_flagd = file
        .get("$bucketing")
        .is_none_or(|name| name.get() == "\"flagd\"");
    let (_, members) = find(&file, key).filter(|_| is_flagd && file.get("flags").is_some())?;
    let value = |name| serde_json::from_str::<Value>(members.get(name)?.get()).ok();
    let rules = value("targeting").filter(|rules| !rules.is_null());
    Some((
        rules.unwrap_or_else(|| serde_json::Map::new().into()),
        value("variants")?,
    ))
}

/// Replaces the rules of a flag in flagd's format, preserving all other text. Returns `None` if the flag is not found.
pub fn retarget(text: &str, key: &str, rules: &Value) -> Option<String> {
    let source = Source(text.trim_start_matches('\u{feff}'));
    let (flag, members) = find(&Members::of(source.read().ok()?)?, key)?;
    Some(with_member(
        source,
        (flag, &members),
        "targeting",
        &rules.to_string(),
    ))
}

/// Returns the file with one member of a flag set to `value`.
fn with_member(
    source: Source<'_>,
    (flag, members): (&RawValue, &Members<'_>),
    member: &str,
    value: &str,
) -> String {
    let (at, old, new) = match members.get(member) {
        Some(old) => (source.offset(old.get()), old.get().len(), value.to_owned()),
        // Insert as the first member. A flag always has others, so the comma is valid.
        None => (
            source.offset(flag.get()) + 1,
            0,
            format!("\"{member}\": {value}, "),
        ),
    };
    let (before, after) = (&source.0[..at], &source.0[at + old..]);
    [before, &new, after].concat()
}

/// Returns the text and the members of a flag.
fn find<'t>(file: &Members<'t>, key: &str) -> Option<(&'t RawValue, Members<'t>)> {
    // Unleash identifies features by `name`.
    let (flags, name) = match file.get("flags") {
        Some(flags) => (flags, "key"),
        None => (file.get("features")?, "name"),
    };
    if let Some(members) = Members::of(flags) {
        let flag = members.get(key)?;
        return Some((flag, Members::of(flag)?));
    }
    let all = items(flags)?.into_iter();
    let mut all = all.filter_map(|flag| Some((flag, Members::of(flag)?)));
    all.find(|(_, members)| {
        let own = members.get(name).map(RawValue::get);
        let own = own.and_then(|own| serde_json::from_str::<String>(own).ok());
        own.as_deref() == Some(key)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_state_changes() {
        let text = "{ \"flags\": {\n  \"a\": {\"variants\": {\"x\": 1}, \"state\" : \"ENABLED\" } , \"b\": { \"variants\":{\"x\":{}} }}}";
        let off = switch(text, "a", false).expect("it has the flag");
        assert_eq!(off, text.replace("ENABLED", "DISABLED"));
        assert_eq!(switch(&off, "a", true).as_deref(), Ok(text));
        let off = switch(text, "b", false).expect("it has the flag");
        let new = "\"b\": {\"state\": \"DISABLED\",  \"variants\"";
        assert_eq!(off, text.replace("\"b\": { \"variants\"", new));
        let list = r#"{"flags": [{"key": "a", "variants": {"x": 1}}]}"#;
        let off = switch(list, "a", false).expect("it has the flag");
        assert!(off.contains(r#"{"state": "DISABLED", "key""#), "{off}");
        assert!(switch(text, "c", false).is_err());
        let unleash = r#"{"features": [{"name": "a", "enabled": true, "strategies": []}]}"#;
        let off = switch(unleash, "a", false).expect("it has the flag");
        assert_eq!(off, unleash.replace("true", "false"));
        let growthbook = r#"{"features": {"a": {"defaultValue": 1}}}"#;
        let off = switch(growthbook, "a", false).expect("it has the flag");
        assert!(
            off.contains(r#"{"enabled": false, "defaultValue""#),
            "{off}"
        );
    }
}
