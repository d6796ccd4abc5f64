use holdfast_api::ConfigError;
use serde::Deserialize;

/// `[http]`
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct HttpConfig {
    /// The origins whose web pages may call this node, such as `https://app.example.com`. If browsers open the console
    /// by a DNS name, list that origin too. `*` allows all origins and requires `auth.mode = "keys"`.
    pub origins: Vec<String>,
    /// The host names by which clients may reach this node, besides IP addresses, `localhost` and the hosts of `origins`
    /// and `etcd.client_urls`. `*` allows all. If this is empty, only names with a dot are checked, and only on loopback
    /// without keys or TLS.
    pub hosts: Vec<String>,
}

impl HttpConfig {
    /// Validates the section. An error names its key.
    pub fn validate(&self, has_keys: bool) -> Result<(), ConfigError> {
        let is_origin = |text: &String| {
            let rest = text.split_once("://").map(|(_, rest)| rest);
            text == "*" || rest.is_some_and(|rest| !rest.is_empty() && !rest.contains(['/', '*']))
        };
        if let Some(bad) = self.origins.iter().find(|entry| !is_origin(entry)) {
            return Err(ConfigError::new(format!(
                "http.origins: `{bad}` is not a valid origin; expected a scheme, a host and an optional port, such as \
                 https://app.example.com"
            )));
        }
        let is_name =
            |text: &String| text == "*" || !text.is_empty() && !text.contains([':', '/', '*', ' ']);
        if let Some(bad) = self.hosts.iter().find(|entry| !is_name(entry)) {
            return Err(ConfigError::new(format!(
                "http.hosts: `{bad}` is not a host name; expected one without a port, such as db.example.com"
            )));
        }
        if !has_keys && self.origins.iter().any(|entry| entry == "*") {
            return Err(ConfigError::new(
                "http.origins = [\"*\"] gives every web page full access to this node: list the sites, or set auth.mode = \"keys\"",
            ));
        }
        Ok(())
    }
}
