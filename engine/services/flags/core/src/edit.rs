use crate::{
    overlay::Shipped,
    source::{Fault, Members, Source, items},
};
use serde_json::{Value, json, value::RawValue};

/// Enables or disables a flag in the text of a flag file, preserving all other text.
///
/// # Errors
/// Fails if the text is not a valid flag file or the flag is not found.
pub fn switch(text: &str, key: &str, is_on: bool) -> Result<String, Fault> {
    let source = Source::new(text);
    let root = source.read()?;
    let Some((flag, members)) = Members::of(root).and_then(|all| find(&all, key)) else {
        return Err(source.fault(root, key, "flag not found"));
    };
    let (member, state) = match (
        Members::of(root).is_some_and(|all| all.get("flags").is_some()),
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
    let file = Members::of(Source::new(text).read().ok()?)?;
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
    let source = Source::new(text);
    let (flag, members) = find(&Members::of(source.read().ok()?)?, key)?;
    Some(with_member(
        source,
        (flag, &members),
        "targeting",
        &rules.to_string(),
    ))
}

/// Adds a boolean flag that is false for all users to a file in flagd's format, preserving all other text.
///
/// # Errors
/// Returns the reason if the file has another format or already has the flag.
pub fn add_flag(text: &str, key: &str) -> Result<String, &'static str> {
    let source = Source::new(text);
    let file = source.read().ok().and_then(Members::of);
    let flags = file.and_then(|file| file.get("flags"));
    let (flags, members) = flags
        .and_then(|flags| Some((flags, Members::of(flags)?)))
        .ok_or("the set's `flags` is not an object in flagd's format")?;
    if members.get(key).is_some() {
        return Err("the flag exists");
    }

    let (before, after) = source.0.split_at(source.offset(flags.get()) + 1);
    let flag =
        r#"{"state": "ENABLED", "variants": {"on": true, "off": false}, "defaultVariant": "off"}"#;
    let comma = if members.0.is_empty() { "" } else { "," };
    Ok(format!(
        "{before}\n    {}: {flag}{comma}{after}",
        json!(key)
    ))
}

/// Gives a variant to a percentage of users, in a file in flagd's format. It changes the flag's only split between two
/// variants, or else splits the users whom no rule names between the variant and the default.
///
/// # Errors
/// Returns the reason if the rules are too complex for that.
pub fn set_percentage(
    text: &str,
    key: &str,
    variant: &str,
    percent: u8,
) -> Result<String, &'static str> {
    let file = Source::new(text).read().ok().and_then(Members::of);
    let flag = file
        .filter(|file| file.get("flags").is_some())
        .and_then(|file| find(&file, key));
    let (flag, _) = flag.ok_or("the set has no such flag in flagd's format")?;
    let mut flag: Value =
        serde_json::from_str(flag.get()).map_err(|_| "the flag is nested too deeply")?;
    if flag["variants"].get(variant).is_none() {
        return Err("the flag has no such variant");
    }

    let mut rules = flag["targeting"].take();
    if Shipped::of(&rules).is_some() {
        return Err("an experiment has shipped a variant of the flag: edit the flag file");
    }
    let rest = 100 - percent.min(100);
    let mut found = Vec::new();
    splits(&mut rules, &mut found);
    match &mut found[..] {
        [] => {
            let slot = fall_through(&mut rules);
            let is_empty = slot.is_null() || *slot == json!({});
            let other = if is_empty {
                &flag["defaultVariant"]
            } else {
                &*slot
            };
            let other = other.as_str().filter(|other| *other != variant);
            let other =
                other.ok_or("the users whom no rule names must now get one other variant")?;
            *slot = json!({"fractional": [[variant, percent], [other, rest]]});
        }
        [operands] => {
            let mut parts: Vec<&mut Value> =
                operands.iter_mut().filter(|part| part.is_array()).collect();
            if parts.len() != 2 || parts.iter().filter(|part| part[0] == variant).count() != 1 {
                return Err(
                    "the flag's split is not between this variant and one other: edit the flag file",
                );
            }
            for part in &mut parts {
                **part = json!([part[0], if part[0] == variant { percent } else { rest }]);
            }
        }
        _ => return Err("the flag has several percentage splits: edit the flag file"),
    }
    Ok(retarget(text, key, &rules).expect("it has the flag"))
}

/// Collects the operands of each percentage split.
fn splits<'a>(rule: &'a mut Value, found: &mut Vec<&'a mut Vec<Value>>) {
    match rule {
        Value::Array(items) => items.iter_mut().for_each(|item| splits(item, found)),
        Value::Object(members) => {
            for (name, operands) in members {
                if name == "fractional" {
                    found.extend(operands.as_array_mut());
                } else {
                    splits(operands, found);
                }
            }
        }
        _ => {}
    }
}

/// Returns the result for users who meet no condition.
fn fall_through(rules: &mut Value) -> &mut Value {
    if !rules["if"].is_array() {
        return rules;
    }
    let operands = rules["if"].as_array_mut().expect("it is an array");
    if operands.len().is_multiple_of(2) {
        operands.push(Value::Null);
    }
    fall_through(operands.last_mut().expect("the count is odd"))
}

/// Returns the line on which a flag begins, starting at 1.
pub fn line_of(text: &str, key: &str) -> Option<usize> {
    let source = Source::new(text);
    let (flag, _) = find(&Members::of(source.read().ok()?)?, key)?;
    Some(source.fault(flag, "", "").line)
}

/// Returns whether a flag in flagd's format is disabled, without compiling the file.
pub fn is_disabled(text: &str, key: &str) -> bool {
    let file = Source::new(text).read().ok().and_then(Members::of);
    let state = file.and_then(|file| find(&file, key)?.1.get("state"));
    state.is_some_and(|state| state.get() == "\"DISABLED\"")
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
    let before = &source.0[..at];
    let after = &source.0[at + old..];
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
        let member = members.get(name).map(RawValue::get);
        let member = member.and_then(|member| serde_json::from_str::<String>(member).ok());
        member.as_deref() == Some(key)
    })
}
