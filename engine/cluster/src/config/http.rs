use serde::Deserialize;

/// `[http]`
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HttpSection {
    /// The origins whose web pages may call this node, such as `https://app.example.com`; the node's own name is one of them.
    /// `*` stands for all, and needs `auth.mode = "keys"`.
    pub origins: Vec<String>,
}

impl HttpSection {
    /// Returns the first error, naming its key.
    #[doc(hidden)]
    pub fn fault(&self, has_keys: bool) -> Option<String> {
        let is_origin = |text: &String| {
            let rest = text.split_once("://").map(|(_, rest)| rest);
            text == "*" || rest.is_some_and(|rest| !rest.is_empty() && !rest.contains(['/', '*']))
        };
        if let Some(bad) = self.origins.iter().find(|one| !is_origin(one)) {
            return Some(format!(
                "http.origins: `{bad}` is no origin; write scheme, host and, where needed, port, as in https://app.example.com"
            ));
        }
        (!has_keys && self.origins.iter().any(|one| one == "*")).then(|| {
            "http.origins = [\"*\"] lets every web page do everything here: list the sites, or set auth.mode = \"keys\"".into()
        })
    }
}
