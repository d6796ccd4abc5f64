//! What a scenario file needs besides the usual services, judged by its words so that it is known before the simulator is
//! compiled. xtask and the simulator apply the same rule, so a seed gives the same run in every build that can run it.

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
    fn a_comment_needs_nothing() {
        assert!(!search_or_columns("# a search for bugs\nkind = 'kv'"));
        assert!(search_or_columns("[[request]]\npost = '/v1/sql'"));
        assert!(sweep("[sweep]") && !search_or_columns("[sweep]"));
    }
}
