//! The reference of the configuration in `engine/README.md` has every key, with its default.

use holdfast_node::config::NodeConfig;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// The keys that the manual lists in each section, with their defaults.
fn documented() -> BTreeMap<String, BTreeMap<String, Option<String>>> {
    let manual = Path::new(env!("CARGO_MANIFEST_DIR")).join("../README.md");
    let manual = std::fs::read_to_string(manual).expect("there is a manual");
    let mut sections: BTreeMap<String, BTreeMap<_, _>> = BTreeMap::new();
    let mut section = None;
    for line in manual.lines() {
        if line.starts_with('#') {
            let name = line.strip_prefix("### `[");
            section = name.and_then(|name| name.strip_suffix("]`"));
        }
        let cells: Vec<&str> = line.split(" | ").collect();
        if let (Some(section), [key, default, _]) = (section, &cells[..])
            && let Some(key) = key.strip_prefix("| `")
        {
            let default = default.strip_prefix('`').and_then(|d| d.strip_suffix('`'));
            let keys = sections.entry(section.to_owned()).or_default();
            keys.insert(
                key.trim_end_matches('`').to_owned(),
                default.map(str::to_owned),
            );
        }
    }
    sections
}

fn parse(text: &str) -> Result<NodeConfig, String> {
    NodeConfig::parse(text, Path::new("node.toml")).map_err(|error| error.message)
}

/// The keys that are known where `text` ends, as the refusal of another one tells them.
fn known(text: &str) -> BTreeSet<String> {
    let refused = parse(&format!("{text}nonsense = 1\n")).expect_err("no such key");
    let (_, known) = refused.split_once("(valid keys: ").expect("it tells them");
    let known = known.trim_end_matches(')').split(", ");
    known.map(str::to_owned).collect()
}

#[test]
fn the_manual_has_every_key_with_its_default() {
    let documented = documented();
    assert_eq!(known(""), documented.keys().cloned().collect());
    for (section, keys) in &documented {
        let head = format!("[{section}]\n");
        assert_eq!(known(&head), keys.keys().cloned().collect(), "[{section}]");
        for (key, default) in keys {
            if let Some(default) = default {
                let config = parse(&format!("{head}{key} = {default}\n"));
                assert_eq!(config, Ok(NodeConfig::default()), "{section}.{key}");
            }
        }
    }
}
