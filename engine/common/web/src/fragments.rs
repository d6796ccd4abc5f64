use crate::{Limits, urls};
use percent_encoding::percent_decode_str;
use std::collections::BTreeSet;

/// The fragment targets (ids and anchor names) of a document.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fragments {
    names: BTreeSet<Box<str>>,
    bytes: usize,
    is_cut: bool,
}

impl Fragments {
    /// Adds a name. Returns `false` if a limit is reached.
    pub(crate) fn add(&mut self, name: &str, limits: &Limits) -> bool {
        if name.is_empty() || self.names.contains(name) {
            return true;
        }
        if self.names.len() >= limits.fragments || self.bytes + name.len() > limits.fragment_bytes {
            self.is_cut = true;
            return false;
        }
        self.bytes += name.len();
        self.names.insert(name.into());
        true
    }

    /// Returns whether a URL fragment, without its `#`, has a target (HTML standard, section 7.4.6.3, "Scrolling to a
    /// fragment"). The empty fragment and `top` always do. Otherwise the name is looked up as written, then
    /// percent-decoded. A `:~:` fragment directive is stripped first.
    ///
    /// If [`Fragments::is_cut`], a name that is not found may still exist.
    pub fn contains(&self, fragment: &str) -> bool {
        Self::points_into(fragment, |name| self.names.contains(name))
    }

    /// Like [`Fragments::contains`], for names that are stored elsewhere.
    pub fn points_into(fragment: &str, has_name: impl Fn(&str) -> bool) -> bool {
        let fragment = match fragment.find(":~:") {
            Some(at) => &fragment[..at],
            None => fragment,
        };
        if fragment.is_empty() || has_name(fragment) {
            return true;
        }
        let decoded = percent_decode_str(fragment).decode_utf8_lossy();
        has_name(&decoded) || decoded.eq_ignore_ascii_case("top")
    }

    /// Returns whether the fragment of a URL has a target. A URL without a fragment refers to the whole document.
    pub fn contains_target_of(&self, target: &urls::WebTarget) -> bool {
        target
            .fragment
            .as_deref()
            .is_none_or(|fragment| self.contains(fragment))
    }

    /// Returns whether names were dropped because of a limit.
    pub fn is_cut(&self) -> bool {
        self.is_cut
    }

    /// Returns the names in sorted order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.names.iter().map(|name| &**name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fragment_lookup_matches_browser_behavior() {
        let limits = Limits::default();
        let mut fragments = Fragments::default();
        for name in ["a", "B", "x%20y", "x y", "\u{e9}", "100%", ""] {
            assert!(fragments.add(name, &limits));
        }
        let has = |fragment: &str| fragments.contains(fragment);
        for found in [
            "",
            "a",
            "B",
            "top",
            "TOP",
            "x%20y",
            "x y",
            "%C3%A9",
            "\u{e9}",
            "100%",
            "%61",
            "t%6Fp",
            ":~:text=foo",
            "a:~:text=foo,bar",
            ":~:",
        ] {
            assert!(has(found), "{found:?}");
        }
        for missing in ["A", "b", "topp", "%E9", "c", "c:~:text=foo"] {
            assert!(!has(missing), "{missing:?}");
        }
    }

    #[test]
    fn fragment_count_and_total_size_are_limited() {
        let limits = Limits {
            fragments: 2,
            fragment_bytes: 5,
            ..Limits::default()
        };
        let mut fragments = Fragments::default();
        assert!(fragments.add("ab", &limits) && fragments.add("ab", &limits));
        assert!(!fragments.add("cdef", &limits) && fragments.is_cut());
        assert!(fragments.add("cde", &limits) && !fragments.add("f", &limits));
        assert_eq!(fragments.names().collect::<Vec<_>>(), ["ab", "cde"]);
    }
}
