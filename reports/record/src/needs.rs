//! Detects by keyword whether a scenario file needs search, the column store or the report of a sweep.
//!
//! xtask must know this before it compiles the simulator. Both apply the same rule, so a seed gives the same run in every
//! build that can run it.

/// The words with which a file can refer to search or the column store. Experiments keep their events in the latter.
const SEARCH_OR_COLUMNS: [&str; 5] = ["search", "columns", "experiments", "publish", "/v1/sql"];

/// Returns whether the nodes of a file run search and the column store.
pub fn search_or_columns(text: &str) -> bool {
    SEARCH_OR_COLUMNS.iter().any(|word| mentions(text, word))
}

/// Returns whether a file may have a sweep.
pub fn sweep(text: &str) -> bool {
    mentions(text, "sweep")
}

fn mentions(text: &str, word: &str) -> bool {
    let mut lines = text.lines();
    lines.any(|line| line.contains(word) && !line.trim_start().starts_with('#'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn feature_detection_ignores_comments() {
        assert!(!search_or_columns("# a search for bugs\nkind = 'kv'"));
        assert!(search_or_columns("[[request]]\npost = '/v1/sql'"));
        assert!(sweep("[sweep]") && !search_or_columns("[sweep]"));
    }
}
