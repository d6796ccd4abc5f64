//! Identifies links across runs.
//!
//! A link's identity consists of its page, its target and its kind. Its line and ordinal are excluded, since edits
//! above it change them. Pages and targets are compared by key (see [`holdfast_web::urls::key`]), fragments as written,
//! and invalid URLs by their text. Duplicates on one page count as one link.
//!
//! The tables store only an indexed 64-bit hash, never the texts. For two runs with 100,000 broken links each, the
//! probability of a collision is about one in a billion. A page's author can craft a collision, but that only hides a
//! newly broken link on their own page.

/// The target of a link.
pub(crate) enum PointsTo<'a> {
    /// The key of a URL, and the fragment.
    Url(&'a str, Option<&'a str>),
    /// The text of an invalid URL, or of one that cannot be fetched.
    Text(&'a str),
}

/// Returns the identity of a link of this kind on the page with this key (`None` for start pages). The hash must never
/// change, because runs are compared across versions.
pub(crate) fn identity(page: Option<&str>, kind: &str, points_to: &PointsTo<'_>) -> i64 {
    let page = page.unwrap_or_default();
    let bits = match points_to {
        PointsTo::Url(key, None) => fingerprint(&[page, kind, "url", key]),
        PointsTo::Url(key, Some(fragment)) => fingerprint(&[page, kind, "url", key, fragment]),
        PointsTo::Text(text) => fingerprint(&[page, kind, "text", text]),
    };
    // Combine both halves: the lower half alone is less well mixed.
    ((bits >> 64) as u64 ^ bits as u64).cast_signed()
}

/// Returns a 128-bit FNV-1a hash. It is stable across runs and versions, but does not resist deliberate collisions.
pub fn fingerprint(parts: &[&str]) -> u128 {
    const OFFSET: u128 = 0x6c62272e07bb014262b821756295c58d;
    const PRIME: u128 = 0x0000000001000000000000000000013b;
    let mut hash = OFFSET;
    for part in parts {
        // 0xff never occurs in UTF-8, so it is an unambiguous separator.
        for byte in part.bytes().chain([0xff]) {
            hash = (hash ^ u128::from(byte)).wrapping_mul(PRIME);
        }
    }
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprint_depends_on_part_boundaries() {
        assert_ne!(fingerprint(&["ab", "c"]), fingerprint(&["a", "bc"]));
        assert_ne!(fingerprint(&["a", ""]), fingerprint(&["a"]));
        // It must never change: others keep it.
        assert_eq!(
            format!("{:032x}", fingerprint(&[])),
            "6c62272e07bb014262b821756295c58d"
        );
    }

    #[test]
    fn link_identity_depends_on_source_kind_target_and_fragment() {
        let a = Some("http://a.test/");
        let b = Some("http://b.test/");
        let all = [
            identity(a, "anchor", &PointsTo::Url("http://c.test/", None)),
            identity(b, "anchor", &PointsTo::Url("http://c.test/", None)),
            identity(None, "anchor", &PointsTo::Url("http://c.test/", None)),
            identity(a, "image", &PointsTo::Url("http://c.test/", None)),
            identity(a, "anchor", &PointsTo::Url("http://c.test/", Some(""))),
            identity(a, "anchor", &PointsTo::Url("http://c.test/", Some("x"))),
            identity(a, "anchor", &PointsTo::Text("http://c.test/")),
        ];
        let distinct: std::collections::BTreeSet<i64> = all.into_iter().collect();
        assert_eq!(distinct.len(), all.len());
        // FNV-1a of 128 bits, computed elsewhere, both halves joined.
        assert_eq!(all[0], -6_295_236_530_319_671_056, "it must never change");
    }
}
