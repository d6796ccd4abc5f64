use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use std::{borrow::Cow, collections::BTreeSet, fmt, str::FromStr};

/// What an operation asks of who wants it done: `area:verb`, or one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Scope(&'static str);

impl Scope {
    /// To read keys and watch them.
    pub const KV_READ: Scope = Scope("kv:read");
    /// To change keys, and to forget their past. Answers that tell what is stored ask for [`KV_READ`](Scope::KV_READ) as well.
    pub const KV_WRITE: Scope = Scope("kv:write");
    /// To read what the link checker found.
    pub const LINKS_READ: Scope = Scope("links:read");
    /// To tell the link checker what to check.
    pub const LINKS_WRITE: Scope = Scope("links:write");
    /// To find things in the BitTorrent DHT.
    pub const DHT_READ: Scope = Scope("dht:read");
    /// To store things there.
    pub const DHT_WRITE: Scope = Scope("dht:write");
    /// To see which API keys there are.
    pub const KEYS_READ: Scope = Scope("keys:read");
    /// To make API keys, with no more than one may do oneself, and to revoke any.
    pub const KEYS_WRITE: Scope = Scope("keys:write");
    /// To see how a node fares: its status and its metrics.
    pub const STATUS_READ: Scope = Scope("status:read");
    /// To order the cluster about.
    pub const ADMIN: Scope = Scope("admin");

    /// A scope of a service, such as `clocks:read`: the service's name, and `read` or `write`.
    pub const fn new(name: &'static str) -> Scope {
        Scope(name)
    }

    /// The scopes named here. Other services declare their own: [`scopes`](crate::table::scopes) finds all.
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

    /// As it is written.
    pub fn as_str(self) -> &'static str {
        self.0
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

/// What a key may be used for: one scope, or with `*` for either half many (`kv:*`, `*:read`), or `*` for everything.
///
/// A wildcard also covers scopes that later versions bring. Those of the key-value store can be limited to the keys with a prefix:
/// `kv:read:app/`, `kv:*:app/`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grant(String);

/// A grant that covers nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{given}` is no scope; there are {known}, wildcards such as kv:* and *:read, and * for everything. Those of kv can end in a \
     prefix of keys, without a *, such as kv:read:app/"
)]
pub struct UnknownScope {
    given: String,
    known: String,
}

impl JsonSchema for Grant {
    fn schema_name() -> Cow<'static, str> {
        "Scope".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let about = "A scope such as `kv:read`, a wildcard (`kv:*`, `*:read`, `*`), or a scope of `kv` with a prefix of keys \
                     (`kv:read:app/`).";
        json_schema!({"type": "string", "format": "scope", "description": about})
    }
}

impl Grant {
    /// Everything.
    pub fn everything() -> Grant {
        Grant("*".to_owned())
    }

    /// The grant without its prefix of keys, and that prefix, which is empty if it has none.
    fn parts(&self) -> (&str, &str) {
        let rest = self.0.strip_prefix("kv:");
        match rest.and_then(|rest| rest.split_once(':')) {
            Some((_, prefix)) if !prefix.is_empty() => {
                (&self.0[..self.0.len() - prefix.len() - 1], prefix)
            }
            _ => (&self.0, ""),
        }
    }

    /// Whether it is enough for everything that asks for `scope`.
    pub fn covers(&self, scope: Scope) -> bool {
        self.prefix_for(scope) == Some("")
    }

    /// The prefix of the keys for which it grants `scope`; empty for all. `None`: it does not grant it.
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
            (Some((area, "*")), Some((asked, _))) => area == asked,
            (Some(("*", verb)), Some((_, asked))) => verb == asked,
            _ => false,
        }
    }

    /// Whether it covers everything that `other` covers, and will after other scopes have come to be. So no list of
    /// scopes is as much as a wildcard, however long it is.
    pub fn includes(&self, other: &Grant) -> bool {
        let ((own, prefix), (other, others)) = (self.parts(), other.parts());
        if !others.starts_with(prefix) {
            return false;
        }
        if own == "*" || own == other {
            return true;
        }
        match (own.split_once(':'), other.split_once(':')) {
            (Some((area, "*")), Some((other, _))) => area == other,
            (Some(("*", verb)), Some((_, other))) => verb == other,
            _ => false,
        }
    }

    /// Parses what covers one of the `known` scopes.
    ///
    /// # Errors
    /// [`UnknownScope`] when it covers none. It names those that there are.
    pub fn parse_known(text: &str, known: &[Scope]) -> Result<Grant, UnknownScope> {
        let grant = Grant(text.to_owned());
        grant.check(known).map(|()| grant)
    }

    /// Checks that it covers one of the `known` scopes. A misspelt one would make a key that opens nothing.
    ///
    /// # Errors
    /// [`UnknownScope`] when it covers none.
    pub fn check(&self, known: &[Scope]) -> Result<(), UnknownScope> {
        let is_known = known.iter().any(|scope| self.prefix_for(*scope).is_some());
        match is_known && self.has_plain_prefix() {
            true => Ok(()),
            false => Err(UnknownScope {
                given: self.0.chars().take(64).collect(),
                known: known.iter().map(|s| s.0).collect::<Vec<_>>().join(", "),
            }),
        }
    }

    /// Checks that it is not several scopes joined by commas, which would pass for one with an odd prefix. Only new keys are
    /// checked, so that those with such a prefix go on working.
    ///
    /// # Errors
    /// The advice for the one who wrote it.
    pub fn check_single(&self) -> Result<(), &'static str> {
        let mut rest = self.0.split(',').skip(1);
        match rest.any(|part| part.trim().parse::<Grant>().is_ok()) {
            true => Err(
                "a comma does not join scopes: give each by itself, as in --scope kv:read:a/ --scope kv:write:b/",
            ),
            false => Ok(()),
        }
    }

    /// False for `app/*`, which is meant as a pattern and would match no key.
    fn has_plain_prefix(&self) -> bool {
        let (_, prefix) = self.parts();
        !prefix.ends_with('*') && !prefix.chars().any(char::is_control)
    }

    /// Whether it is written like a grant of some service.
    fn is_well_formed(&self) -> bool {
        let is_area = |area: &str| {
            let is_word = !area.is_empty() && area.bytes().all(|b| b.is_ascii_lowercase());
            area == "*" || is_word && area != Scope::ADMIN.0
        };
        match self.parts().0.split_once(':') {
            Some((area, verb)) => {
                let is_verb = ["read", "write", "infer", "*"].contains(&verb);
                is_area(area) && area != verb && is_verb && self.has_plain_prefix()
            }
            None => self.0 == "*" || self.0 == Scope::ADMIN.0,
        }
    }

    /// As it is written.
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

    /// Parses a grant. Which services there are is known to [`Grant::check`].
    fn from_str(text: &str) -> Result<Grant, UnknownScope> {
        let grant = Grant(text.to_owned());
        match grant.is_well_formed() {
            true => Ok(grant),
            false => Err(grant.check(&Scope::ALL).expect_err("it covers no scope")),
        }
    }
}

/// Everything that a key may be used for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grants(BTreeSet<Grant>);

impl Grants {
    /// Everything.
    pub fn everything() -> Grants {
        [Grant::everything()].into_iter().collect()
    }

    /// Whether they are enough for what asks for `scope`.
    pub fn cover(&self, scope: Scope) -> bool {
        self.0.iter().any(|grant| grant.covers(scope))
    }

    /// The prefixes of the keys for which they grant `scope`. An empty one stands for all.
    pub fn prefixes_for(&self, scope: Scope) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(move |one| one.prefix_for(scope))
    }

    /// Whether one of them [includes](Grant::includes) `grant`.
    pub fn include(&self, grant: &Grant) -> bool {
        self.0.iter().any(|one| one.includes(grant))
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each, in the order of their text.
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
    fn a_grant_includes_no_more_than_it_covers() {
        let all = ["kv:read", "kv:write", "kv:*", "*:read", "admin", "*"];
        let included = |texts: &[&str]| {
            let own = grants(texts);
            let one = |text: &&&str| own.include(&text.parse().expect("a scope"));
            all.iter()
                .filter(one)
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
        for wrong in [
            "kv:read:",
            "kv:read:app/*",
            "kv:reed:a",
            "links:read:a",
            "*:read:a",
        ] {
            assert!(wrong.parse::<Grant>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn misspelt_scopes_are_refused() {
        for text in [
            "", "kv", "kv:", "kv:reed", "KV:read", "k*:read", "*:", "**", "admin:*", "kv:read ",
        ] {
            let error = text.parse::<Grant>().expect_err(text);
            assert!(error.to_string().contains("kv:read"), "{error}");
        }
    }
}
