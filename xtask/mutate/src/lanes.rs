//! The table of the source code that each lane of each scenario tests.

use holdfast_record::Lane;
use std::collections::BTreeMap;
use std::path::Path;
use xtask::XtaskError;

const TABLE: &str = "scenarios/sources.json";
/// Files and directories that contain no code under test.
const SKIPPED_NAMES: [&str; 3] = ["tests", "bin", "main"];

/// One lane of one scenario.
#[derive(Debug)]
pub(super) struct TestedLane {
    pub scenario: String,
    pub lane: Lane,
    /// The directories and files that it tests.
    sources: Vec<String>,
}

impl TestedLane {
    pub(super) fn covers(&self, file: &str) -> bool {
        let Some(module) = file.strip_suffix(".rs") else {
            return false;
        };
        let is_listed = |source: &String| Path::new(file).starts_with(source);
        let is_skipped = |name: &str| SKIPPED_NAMES.contains(&name) || name.ends_with("mutant");
        self.sources.iter().any(is_listed) && !module.split('/').any(is_skipped)
    }
}

/// Returns the lanes of these scenarios: all of them, or only `lane`.
pub(super) fn select(
    root: &Path,
    scenarios: &[String],
    lane: Option<Lane>,
) -> Result<Vec<TestedLane>, XtaskError> {
    let mut lanes = load(root)?;
    let mut available = Vec::from_iter(lanes.iter().map(|tested| tested.scenario.clone()));
    available.dedup();
    lanes.retain(|tested| {
        scenarios.contains(&tested.scenario) && lane.is_none_or(|lane| lane == tested.lane)
    });

    let is_missing = |name: &&String| !lanes.iter().any(|tested| tested.scenario == **name);
    match (scenarios.iter().find(is_missing), lane) {
        (None, _) => Ok(lanes),
        (Some(name), Some(lane)) if available.contains(name) => Err(XtaskError::Usage(format!(
            "scenario `{name}` has no {lane} lane"
        ))),
        (Some(name), _) => Err(XtaskError::Usage(format!(
            "scenario `{name}` not found in {TABLE} (available: {})",
            available.join(", ")
        ))),
    }
}

fn load(root: &Path) -> Result<Vec<TestedLane>, XtaskError> {
    let path = root.join(TABLE);
    let table: BTreeMap<String, Vec<String>> = xtask::parse_json(&path, &xtask::read_text(&path)?)?;
    let parse = |(key, sources): (String, Vec<String>)| {
        let (scenario, lane) = key.split_once(' ').unwrap_or((&key, ""));
        let lane = lane.parse().map_err(|_| {
            XtaskError::Usage(format!("{TABLE}: expected `SCENARIO LANE`, got `{key}`"))
        })?;
        Ok(TestedLane {
            scenario: scenario.to_owned(),
            lane,
            sources,
        })
    };
    table.into_iter().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_lists_existing_sources_for_every_lane_of_the_gate() {
        let root = xtask::workspace_root().unwrap();
        let gate = xtask::read_text(&root.join("scenarios/gate.json")).unwrap();
        let gate: BTreeMap<String, u64> = serde_json::from_str(&gate).unwrap();
        let lanes = load(&root).unwrap();

        let key = |tested: &TestedLane| format!("{} {}", tested.scenario, tested.lane);
        let keys = Vec::from_iter(lanes.iter().map(key));
        assert_eq!(keys, Vec::from_iter(gate.into_keys()));
        for source in lanes.iter().flat_map(|tested| &tested.sources) {
            assert!(root.join(source).exists(), "{source} not found");
        }
    }

    #[test]
    fn a_lane_covers_only_production_code_in_its_sources() {
        let tested = TestedLane {
            scenario: "a".into(),
            lane: Lane::Fast,
            sources: vec!["a/src".into()],
        };

        assert!(tested.covers("a/src/b/c.rs"));
        for file in [
            "a/src2/b.rs",
            "a/src/b.js",
            "a/src/b/tests.rs",
            "a/src/store_mutant.rs",
        ] {
            assert!(!tested.covers(file), "{file}");
        }
    }
}
