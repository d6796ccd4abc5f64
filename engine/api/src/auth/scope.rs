//! The scopes that operations require, and the grants that keys have.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use std::{borrow::Cow, collections::BTreeSet, fmt, str::FromStr};

/// The areas whose operations check the names that a grant's prefix must match.
const PREFIX_AREAS: [&str; 6] = ["kv", "documents", "search", "columns", "flags", "models"];

/// Returns whether one verb grants another. A client that may read rules could evaluate them itself.
fn allows(verb: &str, required: &str) -> bool {
    verb == required || (verb, required) == ("read", "evaluate")
}

/// The access rule of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Unauthenticated and exempt from rate limits, so that health probes are never rejected.
    Probe,
    /// Unauthenticated.
    Open,
    /// Requires this scope.
    Scope(Scope),
}

/// A permission that an operation requires: `area:verb`, or a single word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Scope(&'static str);

impl Scope {
    /// Allows reading and watching keys.
    pub const KV_READ: Scope = Scope("kv:read");
    /// Allows changing keys and compacting their history. Responses that reveal stored data also require
    /// [`KV_READ`](Scope::KV_READ).
    pub const KV_WRITE: Scope = Scope("kv:write");
    /// Allows reading the link checker's results.
    pub const LINKS_READ: Scope = Scope("links:read");
    /// Allows submitting work to the link checker.
    pub const LINKS_WRITE: Scope = Scope("links:write");
    /// Allows lookups in the BitTorrent DHT.
    pub const DHT_READ: Scope = Scope("dht:read");
    /// Allows storing data in the BitTorrent DHT.
    pub const DHT_WRITE: Scope = Scope("dht:write");
    /// Allows listing API keys.
    pub const KEYS_READ: Scope = Scope("keys:read");
    /// Allows creating API keys with a subset of the caller's scopes, and revoking any key.
    pub const KEYS_WRITE: Scope = Scope("keys:write");
    /// Allows reading a node's status and metrics.
    pub const STATUS_READ: Scope = Scope("status:read");
    /// Allows administering the cluster.
    pub const ADMIN: Scope = Scope("admin");

    /// Creates a service's scope, such as `clocks:read`: the service name followed by `read` or `write`.
    pub const fn new(name: &'static str) -> Scope {
        Scope(name)
    }

    /// The scopes defined here. Other services declare their own; [`scopes`](crate::table::scopes) collects them all.
    pub const ALL: [Scope; 10] = [
        Scope::KV_READ,
        Scope::KV_WRITE,
        Scope::LINKS_READ,
        Scope::LINKS_WRITE,
        Scope::DHT_READ,
        Scope::DHT_WRITE,
        Scope::KEYS_READ,
        Scope::KEYS_WRITE,
        Scope::STATUS_READ,
        Scope::ADMIN,
    ];

    /// Returns the part before the colon, which names a service.
    pub fn area(self) -> &'static str {
        self.0.split_once(':').map_or(self.0, |(area, _)| area)
    }

    /// Returns the scope as text.
    pub fn as_str(self) -> &'static str {
        self.0
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

/// A permission granted to an API key: a single scope, a wildcard for either half (`kv:*`, `*:read`), or `*` for
/// everything.
///
/// A wildcard also covers scopes added in later versions. Grants for keys, documents, indexes, tables, flag sets and models
/// can be restricted to a name prefix: `kv:read:app/`, `documents:*:team/`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grant(String);

/// The error for a grant that covers no known scope.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{input}` is not a valid scope; expected one of {known}, a wildcard such as kv:* or *:read, or * for everything. \
     A scope of kv, documents, search, columns, flags or models can end in a name prefix (without *), such as kv:read:app/"
)]
pub struct UnknownScope {
    input: String,
    known: String,
}

impl JsonSchema for Grant {
    fn schema_name() -> Cow<'static, str> {
        "Scope".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let about = "A scope such as `kv:read`, a wildcard (`kv:*`, `*:read`, `*`), or a scope with a name prefix (`kv:read:app/`).";
        json_schema!({"type": "string", "format": "scope", "description": about})
    }
}

impl Grant {
    /// Returns the grant `*`, which covers every scope.
    pub fn everything() -> Grant {
        Grant("*".to_owned())
    }

    /// Splits the grant into its scope and its key prefix, which may be empty.
    fn parts(&self) -> (&str, &str) {
        let halves = self
            .0
            .split_once(':')
            .filter(|(area, _)| PREFIX_AREAS.contains(area));
        match halves.and_then(|(_, rest)| rest.split_once(':')) {
            Some((_, prefix)) if !prefix.is_empty() => {
                (&self.0[..self.0.len() - prefix.len() - 1], prefix)
            }
            _ => (&self.0, ""),
        }
    }

    /// Whether it grants `scope` without a prefix restriction.
    pub fn covers(&self, scope: Scope) -> bool {
        self.prefix_for(scope) == Some("")
    }

    /// Returns the key prefix for which it grants `scope` (empty for all keys), or `None` if it does not grant it.
    pub fn prefix_for(&self, scope: Scope) -> Option<&str> {
        let (grant, prefix) = self.parts();
        Grant::names(grant, scope).then_some(prefix)
    }

    fn names(grant: &str, scope: Scope) -> bool {
        if grant == "*" || grant == scope.0 {
            return true;
        }
        let halves = (grant.split_once(':'), scope.0.split_once(':'));
        match halves {
            (Some((area, "*")), Some((required, _))) => area == required,
            (Some(("*", verb)), Some((_, required))) => allows(verb, required),
            (Some((area, verb)), Some((own, required))) => area == own && allows(verb, required),
            _ => false,
        }
    }

    /// Whether it covers everything that `other` covers, including scopes added in the future. No list of explicit
    /// scopes therefore includes a wildcard.
    pub fn includes(&self, other: &Grant) -> bool {
        let (own, prefix) = self.parts();
        let (other, others) = other.parts();
        if !others.starts_with(prefix) {
            return false;
        }
        if own == "*" || own == other {
            return true;
        }
        match (own.split_once(':'), other.split_once(':')) {
            (Some((area, "*")), Some((other, _))) => area == other,
            (Some(("*", verb)), Some((_, other))) => allows(verb, other),
            (Some((area, verb)), Some((own, other))) => area == own && allows(verb, other),
            _ => false,
        }
    }

    /// Parses a grant that must cover at least one of the `known` scopes.
    ///
    /// # Errors
    /// [`UnknownScope`], which lists the known scopes, if it covers none.
    pub fn parse_known(text: &str, known: &[Scope]) -> Result<Grant, UnknownScope> {
        let grant = Grant(text.to_owned());
        grant.check(known).map(|()| grant)
    }

    /// Checks that it covers at least one of the `known` scopes. A misspelt grant would create a useless key.
    ///
    /// # Errors
    /// [`UnknownScope`] when it covers none.
    pub fn check(&self, known: &[Scope]) -> Result<(), UnknownScope> {
        let is_known = known.iter().any(|scope| self.prefix_for(*scope).is_some());
        if is_known && self.has_plain_prefix() {
            Ok(())
        } else {
            Err(UnknownScope {
                input: self.0.chars().take(64).collect(),
                known: known.iter().map(|s| s.0).collect::<Vec<_>>().join(", "),
            })
        }
    }

    /// Rejects a comma-separated list of scopes, which would otherwise parse as one scope with an odd prefix. Only new
    /// keys are checked, so that existing keys with such a prefix keep working.
    ///
    /// # Errors
    /// A message that shows the correct form.
    pub fn check_single(&self) -> Result<(), &'static str> {
        let mut rest = self.0.split(',').skip(1);
        if rest.any(|part| part.trim().parse::<Grant>().is_ok()) {
            Err(
                "scopes cannot be comma-separated: pass each one separately, as in --scope kv:read:a/ --scope kv:write:b/",
            )
        } else {
            Ok(())
        }
    }

    /// Whether the prefix is a plain string. False for `app/*`, which is intended as a pattern but would match no key.
    fn has_plain_prefix(&self) -> bool {
        let (_, prefix) = self.parts();
        // Index names can be patterns, so their prefix must not be one.
        let is_pattern =
            prefix.ends_with('*') || self.0.starts_with("search:") && prefix.contains('*');
        !is_pattern && !prefix.chars().any(char::is_control)
    }

    /// Whether it is syntactically a valid grant for some service.
    fn is_well_formed(&self) -> bool {
        let is_area = |area: &str| {
            let is_word = !area.is_empty() && area.bytes().all(|b| b.is_ascii_lowercase());
            area == "*" || is_word && area != Scope::ADMIN.0
        };
        match self.parts().0.split_once(':') {
            Some((area, verb)) => {
                let is_verb = ["read", "write", "infer", "evaluate", "*"].contains(&verb);
                is_area(area) && area != verb && is_verb && self.has_plain_prefix()
            }
            None => self.0 == "*" || self.0 == Scope::ADMIN.0,
        }
    }

    /// Returns the grant as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for Grant {
    type Err = UnknownScope;

    /// Parses a grant. [`Grant::check`] validates it against the existing services.
    fn from_str(text: &str) -> Result<Grant, UnknownScope> {
        let grant = Grant(text.to_owned());
        if grant.is_well_formed() {
            Ok(grant)
        } else {
            Err(grant.check(&Scope::ALL).expect_err("it covers no scope"))
        }
    }
}

/// All grants of an API key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grants(BTreeSet<Grant>);

impl Grants {
    /// Returns grants that cover every scope.
    pub fn everything() -> Grants {
        [Grant::everything()].into_iter().collect()
    }

    /// Whether any grant covers `scope`.
    pub fn cover(&self, scope: Scope) -> bool {
        self.0.iter().any(|grant| grant.covers(scope))
    }

    /// Returns the key prefixes for which `scope` is granted. An empty prefix means all keys.
    pub fn prefixes_for(&self, scope: Scope) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .filter_map(move |grant| grant.prefix_for(scope))
    }

    /// Whether any grant [includes](Grant::includes) `grant`.
    pub fn include(&self, grant: &Grant) -> bool {
        self.0.iter().any(|own| own.includes(grant))
    }

    /// Whether there are no grants.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over the grants in lexicographic order.
    pub fn iter(&self) -> impl Iterator<Item = &Grant> {
        self.0.iter()
    }
}

impl FromIterator<Grant> for Grants {
    fn from_iter<I: IntoIterator<Item = Grant>>(grants: I) -> Self {
        Grants(grants.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grants(texts: &[&str]) -> Grants {
        let parse = |text: &&str| text.parse::<Grant>().expect("a scope");
        texts.iter().map(parse).collect()
    }

    #[test]
    fn a_grant_covers_its_scopes_and_no_other() {
        let covered = |texts: &[&str]| {
            let grants = grants(texts);
            let all = Scope::ALL.into_iter();
            let covered = all.filter(|scope| grants.cover(*scope));
            covered.map(Scope::as_str).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(covered(&[]), "");
        assert_eq!(covered(&["kv:read"]), "kv:read");
        assert_eq!(covered(&["kv:*", "admin"]), "kv:read kv:write admin");
        assert_eq!(
            covered(&["*:read"]),
            "kv:read links:read dht:read keys:read status:read"
        );
        assert_eq!(covered(&["*"]), Scope::ALL.map(Scope::as_str).join(" "));
    }

    #[test]
    fn grants_include_only_equal_or_narrower_grants() {
        let all = ["kv:read", "kv:write", "kv:*", "*:read", "admin", "*"];
        let included = |texts: &[&str]| {
            let own = grants(texts);
            let is_included = |text: &&&str| own.include(&text.parse().expect("a scope"));
            all.iter()
                .filter(is_included)
                .copied()
                .collect::<Vec<_>>()
                .join(" ")
        };
        assert_eq!(included(&[]), "");
        assert_eq!(included(&["kv:read"]), "kv:read");
        assert_eq!(included(&["kv:read", "kv:write"]), "kv:read kv:write");
        assert_eq!(included(&["kv:*"]), "kv:read kv:write kv:*");
        assert_eq!(included(&["*:read", "admin"]), "kv:read *:read admin");
        assert_eq!(included(&["*"]), all.join(" "));
        // Everything that there is now is not everything that there will be.
        let every = Scope::ALL.map(Scope::as_str);
        assert_eq!(included(&every), "kv:read kv:write admin");
    }

    #[test]
    fn a_prefix_limits_a_grant() {
        let own = grants(&["kv:*:app/", "kv:read:a:b"]);
        assert!(!own.cover(Scope::KV_READ) && !own.cover(Scope::KV_WRITE));
        let prefixes = |scope| own.prefixes_for(scope).collect::<Vec<_>>();
        assert_eq!(prefixes(Scope::KV_READ), ["app/", "a:b"]);
        assert_eq!(prefixes(Scope::KV_WRITE), ["app/"]);
        assert!(prefixes(Scope::ADMIN).is_empty());
        let includes = |own: &Grants, text: &str| own.include(&text.parse().expect("a scope"));
        assert!(includes(&own, "kv:write:app/x") && includes(&own, "kv:*:app/"));
        for more in ["kv:read", "kv:read:app", "kv:write:a:b", "kv:*:a:b", "*"] {
            assert!(!includes(&own, more), "{more}");
        }
        assert!(includes(&grants(&["*:read"]), "kv:read:app/"));
        for invalid in [
            "kv:read:",
            "kv:read:app/*",
            "kv:reed:a",
            "links:read:a",
            "*:read:a",
        ] {
            assert!(invalid.parse::<Grant>().is_err(), "{invalid}");
        }
    }

    #[test]
    fn misspelt_scopes_are_rejected() {
        for text in [
            "", "kv", "kv:", "kv:reed", "KV:read", "k*:read", "*:", "**", "admin:*", "kv:read ",
        ] {
            let error = text.parse::<Grant>().expect_err(text);
            assert!(error.to_string().contains("kv:read"), "{error}");
        }
    }
}
