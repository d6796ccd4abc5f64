//! The `[s3]` section of the configuration, and the equivalent environment variables.

use holdfast_api::ConfigError;
use serde::Deserialize;
use std::{fmt, path::PathBuf};
use url::Url;

/// `[s3]`. The object store behind `s3://` URLs. Unset keys are taken from the standard `AWS_*` environment variables.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct S3Section {
    /// The URL of an S3-compatible server, such as `http://127.0.0.1:8333`. If unset, AWS is used.
    pub endpoint: Option<String>,
    /// The region of the buckets. If unset, it is `us-east-1`.
    pub region: Option<String>,
    /// The access key. If unset, requests are anonymous.
    pub access_key_id: Option<String>,
    /// The secret of the access key.
    pub secret_access_key: Option<String>,
    /// The session token of a temporary access key.
    pub session_token: Option<String>,
    /// A PEM file of CA certificates to trust instead of the bundled ones.
    pub roots: Option<PathBuf>,
}

impl S3Section {
    /// Fills the unset keys from the variables of the AWS CLI. Credentials are taken only as a whole.
    pub fn fill_from(&mut self, variable: impl Fn(&str) -> Option<String>) {
        let first_of = |names: &[&str]| names.iter().find_map(|name| variable(name));
        let endpoint = first_of(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]);
        self.endpoint = self.endpoint.take().or(endpoint);
        let region = first_of(&["AWS_REGION", "AWS_DEFAULT_REGION"]);
        self.region = self.region.take().or(region);
        let roots = variable("AWS_CA_BUNDLE").map(PathBuf::from);
        self.roots = self.roots.take().or(roots);

        if self.access_key_id.is_none() && self.secret_access_key.is_none() {
            self.access_key_id = variable("AWS_ACCESS_KEY_ID");
            self.secret_access_key = variable("AWS_SECRET_ACCESS_KEY");
            self.session_token = self.session_token.take().or(variable("AWS_SESSION_TOKEN"));
        }
    }

    /// Validates the section. The error names the first invalid key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let is_endpoint = |text: &String| {
            Url::parse(text).is_ok_and(|url| {
                ["http", "https"].contains(&url.scheme())
                    && url.query().is_none()
                    && url.username().is_empty()
            })
        };
        let is_region = |text: &String| {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
            !text.is_empty() && text.bytes().all(is_allowed)
        };
        let message = if !self.endpoint.iter().all(is_endpoint) {
            "s3.endpoint (AWS_ENDPOINT_URL) must be a URL such as http://127.0.0.1:8333"
        } else if !self.region.iter().all(is_region) {
            "s3.region (AWS_REGION) must be a name such as eu-west-1"
        } else if self.access_key_id.is_some() != self.secret_access_key.is_some() {
            "s3.access_key_id (AWS_ACCESS_KEY_ID) and s3.secret_access_key (AWS_SECRET_ACCESS_KEY) must be set together"
        } else if self.session_token.is_some() && self.access_key_id.is_none() {
            "s3.session_token (AWS_SESSION_TOKEN) requires s3.access_key_id"
        } else {
            return Ok(());
        };
        Err(ConfigError::new(message))
    }
}

impl fmt::Debug for S3Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hidden = |secret: &Option<String>| secret.as_ref().map(|_| "hidden");
        f.debug_struct("S3Section")
            .field("endpoint", &self.endpoint)
            .field("region", &self.region)
            .field("access_key_id", &self.access_key_id)
            .field("secret_access_key", &hidden(&self.secret_access_key))
            .field("session_token", &hidden(&self.session_token))
            .field("roots", &self.roots)
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_credentials_are_not_mixed_with_those_of_the_environment() {
        let mut section = S3Section {
            access_key_id: Some("own".into()),
            secret_access_key: Some("s3cr3t".into()),
            ..S3Section::default()
        };
        section.fill_from(|name| Some(name.to_owned()));
        assert_eq!(section.region.as_deref(), Some("AWS_REGION"));
        assert_eq!(section.access_key_id.as_deref(), Some("own"));
        assert_eq!(section.session_token, None);
        assert!(!format!("{section:?}").contains("s3cr3t"));
    }
}
