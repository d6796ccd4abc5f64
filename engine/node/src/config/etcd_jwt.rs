use holdfast_api::{
    ConfigError,
    auth::{SignMethod, TokenSigner},
    launch::{LaunchError, Launcher, NodeSettings, Setup, Step},
};
use serde::Deserialize;
use std::{path::PathBuf, sync::Arc, time::Duration};

/// `[etcd_jwt]`: JSON Web Tokens for etcd users, in place of simple tokens. All members need the same key and method.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct EtcdJwtSection {
    /// A PEM file with the RSA key that signs tokens. Setting it enables them. Read at startup.
    pub private_key: Option<PathBuf>,
    /// A PEM file with a public key or certificate. If set, it must match `private_key`.
    pub public_key: Option<PathBuf>,
    /// `RS256`, `RS384` or `RS512`.
    pub sign_method: String,
    /// The time after login at which a token expires.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub ttl: Duration,
}

impl Default for EtcdJwtSection {
    fn default() -> Self {
        EtcdJwtSection {
            private_key: None,
            public_key: None,
            sign_method: "RS256".to_owned(),
            ttl: Duration::from_secs(300),
        }
    }
}

impl Launcher for EtcdJwtSection {
    fn validate(&self, _node: &NodeSettings) -> Result<(), ConfigError> {
        if let Err(error) = self.sign_method.parse::<SignMethod>() {
            return Err(ConfigError::new(format!("etcd_jwt.sign_method: {error}")));
        }
        if self.ttl < Duration::from_secs(1) {
            return Err(ConfigError::new("etcd_jwt.ttl must be at least 1s"));
        }
        if self.private_key.is_none() && *self != EtcdJwtSection::default() {
            return Err(ConfigError::new("[etcd_jwt] requires etcd_jwt.private_key"));
        }
        Ok(())
    }

    fn load<'a>(&'a self, setup: &'a mut Setup) -> Step<'a> {
        Box::pin(async move {
            let Some(private_key) = &self.private_key else {
                return Ok(());
            };
            let method = self
                .sign_method
                .parse::<SignMethod>()
                .map_err(LaunchError::service)?;
            let public_key = self.public_key.as_deref();
            let signer =
                TokenSigner::open(&setup.host, method, private_key, public_key, self.ttl).await;
            setup
                .resources
                .insert(Arc::new(signer.map_err(LaunchError::service)?));
            Ok(())
        })
    }
}
