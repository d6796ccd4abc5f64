//! Generates `engine/docs/configuration-reference.md` from the doc comments and defaults of the configuration's structs.
//!
//! The test fails if the page is outdated. With `HOLDFAST_UPDATE_DOCS=1` it rewrites the page.

use holdfast_node::config::EngineConfig;
use holdfast_units::{format_duration, parse_duration};
use std::{collections::BTreeSet, fmt::Write, fs, path::Path};

const HEADER: &str = "\
# Configuration reference

This page is generated from the code. [Configuration](configuration.md) explains how to set a key, and the syntax of sizes and durations.
";

/// The tables inside sections: the heading, and the struct.
const NESTED: [(&str, &str); 3] = [
    ("[[auth.keys]]", "AuthKey"),
    ("[links.sites.\"ORIGIN\"]", "SiteSection"),
    ("[payouts.accounts.NAME]", "DropSection"),
];

/// A key of a section.
struct Key {
    field: String,
    /// Its names in the file, the preferred one first.
    names: Vec<String>,
    description: String,
    attributes: String,
}

/// Concatenates the Rust source below a directory.
fn source(directory: &Path, all: &mut String) {
    for entry in fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() && !path.ends_with("target") {
            source(&path, all);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            *all += &fs::read_to_string(path).expect("UTF-8");
        }
    }
}

/// Joins the doc comment among `lines` into one line of Markdown, without rustdoc's links.
fn description(lines: &str) -> String {
    let lines = lines
        .lines()
        .filter_map(|line| line.trim().strip_prefix("/// "));
    let text = Vec::from_iter(lines).join(" ");
    text.replace("[`", "`")
        .replace("`]", "`")
        .replace('|', "\\|")
}

/// Returns the value of `name = "..."` in an attribute.
fn argument<'a>(attributes: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = attributes.split_once(&format!("{name} = \""))?;
    rest.split('"').next()
}

/// Returns the description and the keys of a struct. Relies on rustfmt's layout.
fn keys(source: &str, name: &str) -> (String, Vec<Key>) {
    let (before, after) = source
        .split_once(&format!("\npub struct {name} {{\n"))
        .expect(name);
    let body = after.split("\n}\n").next().expect("a body");

    let mut keys = Vec::new();
    let mut attributes = String::new();
    for line in body.lines() {
        let Some((field, _)) = line
            .strip_prefix("    pub ")
            .and_then(|rest| rest.split_once(':'))
        else {
            writeln!(attributes, "{line}").expect("a string");
            continue;
        };
        let attributes = std::mem::take(&mut attributes);
        if !attributes.contains("serde(skip") {
            let name = argument(&attributes, "rename").unwrap_or(field);
            let names = [Some(name), argument(&attributes, "alias")];
            keys.push(Key {
                field: field.to_owned(),
                names: names.into_iter().flatten().map(str::to_owned).collect(),
                description: description(&attributes),
                attributes,
            });
        }
    }
    (
        description(before.rsplit("\n\n").next().expect("a comment")),
        keys,
    )
}

fn parse(text: &str) -> Result<EngineConfig, String> {
    EngineConfig::parse(text, Path::new("node.toml")).map_err(|error| error.message)
}

/// Returns the keys that the parser accepts after `text`, from its error for another key.
fn accepted(text: &str) -> BTreeSet<String> {
    let error = parse(&format!("{text}nonsense = 1\n")).expect_err("no such key");
    let (_, keys) = error.split_once("(valid keys: ").expect("it lists them");
    keys.trim_end_matches(')')
        .split(", ")
        .map(str::to_owned)
        .collect()
}

/// Returns a key's default as TOML, given the section's `Debug` output. `None`: it is unset or empty.
fn default(section: &str, debug: &str, key: &Key) -> Option<String> {
    let (_, value) = debug
        .split_once(&format!("\n        {}: ", key.field))
        .expect("a field");
    let value = value.strip_prefix("Some(\n").unwrap_or(value);
    let value = value.lines().next()?.trim().trim_end_matches(',');
    if ["None", "[]", "{}", "\"\""].contains(&value) && key.field != "mode" {
        return None;
    }

    let mut candidates = Vec::new();
    if key.attributes.contains("units::") {
        let bytes: u64 = value.parse().unwrap_or(0);
        let units = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];
        let units = units
            .into_iter()
            .filter(|(_, unit)| bytes > 0 && bytes.is_multiple_of(*unit));
        candidates.extend(units.map(|(name, unit)| format!("\"{}{name}\"", bytes / unit)));
        candidates.extend((value == "0ns").then(|| "\"0s\"".to_owned()));
        let duration = parse_duration(value).ok();
        candidates.extend(duration.map(|duration| format!("\"{}\"", format_duration(duration))));
    }
    candidates.extend([value.to_owned(), format!("\"{}\"", value.to_lowercase())]);

    let is_default = |value: &String| {
        parse(&format!("[{section}]\n{} = {value}\n", key.names[0])) == Ok(EngineConfig::default())
    };
    let found = candidates.into_iter().find(is_default);
    Some(found.unwrap_or_else(|| {
        panic!(
            "cannot write the default of {section}.{}: {value}",
            key.field
        )
    }))
}

fn table(page: &mut String, heading: &str, keys: &[Key], default: impl Fn(&Key) -> Option<String>) {
    let names = keys.iter().flat_map(|key| key.names.clone());
    let section = heading.replace("ORIGIN", "https://example.com");
    assert_eq!(
        accepted(&format!("{section}\n")),
        names.collect(),
        "{heading}"
    );

    *page += "| key | default | description |\n|---|---|---|\n";
    for key in keys {
        let default = default(key).map_or_else(String::new, |value| format!("`{value}`"));
        let alias = key
            .names
            .get(1)
            .map_or_else(String::new, |alias| format!(" Also `{alias}`."));
        writeln!(
            page,
            "| `{}` | {default} | {}{alias} |",
            key.names[0], key.description
        )
        .expect("a string");
    }
}

fn page(source: &str) -> String {
    let mut page = HEADER.to_owned();
    let mut sections = BTreeSet::new();
    let defaults = format!("{:#?}", EngineConfig::default());
    for debug in defaults
        .trim_start_matches("EngineConfig {")
        .split_terminator("\n    },")
    {
        let Some((section, name)) = debug
            .trim_start()
            .split(" {")
            .next()
            .and_then(|head| head.split_once(": "))
        else {
            continue;
        };
        sections.insert(section.to_owned());

        let heading = format!("[{section}]");
        let (about, own) = keys(source, name);
        let about = about
            .trim_start_matches(&format!("`{heading}`"))
            .trim_start_matches([':', '.', ' ']);
        writeln!(page, "\n## `{heading}`\n").expect("a string");
        if let Some(first) = about.chars().next() {
            writeln!(
                page,
                "{}{}\n",
                first.to_uppercase(),
                &about[first.len_utf8()..]
            )
            .expect("a string");
        }
        table(&mut page, &heading, &own, |key| {
            default(section, debug, key)
        });

        for (heading, name) in NESTED {
            if heading.contains(&format!("[{section}.")) {
                writeln!(page, "\n### `{heading}`\n").expect("a string");
                table(&mut page, heading, &keys(source, name).1, |_| None);
            }
        }
    }
    assert_eq!(sections, accepted(""));
    page
}

#[test]
fn the_configuration_reference_is_current() {
    let engine = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut all = String::new();
    source(&engine, &mut all);
    let expected = page(&all);

    let file = engine.join("docs/configuration-reference.md");
    if std::env::var_os("HOLDFAST_UPDATE_DOCS").is_some() {
        fs::write(&file, &expected).expect("it is writable");
    }
    let is_current = fs::read_to_string(file).is_ok_and(|found| found == expected);
    assert!(
        is_current,
        "the page is outdated: run this test with HOLDFAST_UPDATE_DOCS=1"
    );
}
