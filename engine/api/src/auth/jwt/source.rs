//! Loads the verification keys, and reloads them so that the issuer can rotate them.

use super::keys::{Key, KeyError};
use holdfast_host::{Host, Moment, read_file};
use holdfast_http::{BodyPolicy, Client, ClientConfig, Request, tls::Roots};
use holdfast_text::Charset;
use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

const MAX_BYTES: u64 = 1 << 20;
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);
/// The age at which keys are reloaded. It bounds how long a removed key is accepted.
pub(super) const MAX_AGE: Duration = Duration::from_secs(300);
/// The minimum interval between reloads for tokens that no key verifies.
pub(super) const MIN_AGE: Duration = Duration::from_secs(5);

/// The location of the keys that verify tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyLocation {
    /// A file with a JSON Web Key Set, or with public keys in PEM.
    PublicFile(PathBuf),
    /// A file with a shared secret.
    SecretFile(PathBuf),
    /// The URL of a JSON Web Key Set, and a file with the certificates to trust instead of the public roots.
    Url(String, Option<PathBuf>),
}

type Parse = fn(&[u8]) -> Result<Vec<Key>, KeyError>;

enum Loader {
    File(PathBuf, Parse),
    Url(Client, Request),
}

pub(super) struct KeySource {
    host: Host,
    loader: Loader,
    /// The keys, and the time of the last attempt to load them.
    loaded: Mutex<(Arc<Vec<Key>>, Option<Moment>)>,
    /// Held during a reload.
    reloading: tokio::sync::Mutex<()>,
}

impl KeySource {
    /// Reads a file now. A URL is fetched on first use, so that a node starts while the issuer is down.
    pub async fn open(host: &Host, location: KeyLocation) -> Result<KeySource, KeyError> {
        let loader = match location {
            KeyLocation::PublicFile(path) => Loader::File(path, Key::from_public),
            KeyLocation::SecretFile(path) => Loader::File(path, Key::from_secret),
            KeyLocation::Url(url, roots) => Loader::for_url(host, &url, roots.as_deref()).await?,
        };
        let loaded = match loader {
            Loader::File(..) => (Arc::new(loader.load(host).await?), Some(host.now())),
            Loader::Url(..) => Default::default(),
        };
        Ok(KeySource {
            host: host.clone(),
            loader,
            loaded: Mutex::new(loaded),
            reloading: Default::default(),
        })
    }

    fn loaded(&self) -> MutexGuard<'_, (Arc<Vec<Key>>, Option<Moment>)> {
        self.loaded.lock().expect("no panic under this lock")
    }

    /// Returns the keys, after reloading them if the last attempt is older than `max_age`. A failed reload keeps them.
    pub async fn keys(&self, max_age: Duration) -> Arc<Vec<Key>> {
        let fresh = || {
            let (keys, at) = self.loaded().clone();
            (self.host.now().since(at?) < max_age).then_some(keys)
        };
        if let Some(keys) = fresh() {
            return keys;
        }
        let _reloading = self.reloading.lock().await;
        if let Some(keys) = fresh() {
            return keys;
        }

        let result = Box::pin(self.loader.load(&self.host)).await;
        let mut loaded = self.loaded();
        loaded.1 = Some(self.host.now());
        match result {
            Ok(keys) => loaded.0 = Arc::new(keys),
            Err(error) => tracing::warn!(%error, "cannot load the keys of [jwt]"),
        }
        loaded.0.clone()
    }
}

impl Loader {
    async fn for_url(host: &Host, url: &str, roots: Option<&Path>) -> Result<Loader, KeyError> {
        let roots = match roots {
            Some(path) => Roots::Pem(String::from_utf8_lossy(&read(host, path).await?).into()),
            None => Roots::Bundled,
        };
        let config = ClientConfig {
            accept: "application/json".to_owned(),
            ..ClientConfig::default()
        };
        let client = Client::new(host, config, &roots).map_err(|error| error_at(url, error))?;
        let request = Request::get(url.parse().map_err(|error| error_at(url, error))?);
        Ok(Loader::Url(client, request))
    }

    async fn load(&self, host: &Host) -> Result<Vec<Key>, KeyError> {
        match self {
            Loader::File(path, parse) => {
                parse(&read(host, path).await?).map_err(|error| error_at(path.display(), error))
            }
            Loader::Url(client, request) => {
                let sent = client.send(request, &|_| BodyPolicy::Collect { max: MAX_BYTES });
                let response = match host.timeout(FETCH_TIMEOUT, sent).await {
                    Ok(response) => response.map_err(|error| error_at("jwks_url", error))?,
                    Err(_) => return Err(error_at("jwks_url", "the request timed out")),
                };
                if !response.head.status.is_success() {
                    return Err(error_at("jwks_url", response.head.status));
                }
                Key::from_public(&response.body)
            }
        }
    }
}

pub(super) async fn read(host: &Host, path: &Path) -> Result<Vec<u8>, KeyError> {
    let file = path.to_owned();
    let read = host.blocking(move |disk| read_file(disk, &file, MAX_BYTES));
    let bytes = read
        .await
        .map_err(|error| error_at(path.display(), error))?;
    // A secret may be binary, and is then used as it is.
    if str::from_utf8(&bytes).is_ok()
        && let Ok(text) = holdfast_text::decode(&bytes, Charset::Utf8)
    {
        return Ok(text.as_bytes().to_vec());
    }
    Ok(bytes)
}

pub(super) fn error_at(
    location: impl std::fmt::Display,
    error: impl std::fmt::Display,
) -> KeyError {
    KeyError(format!("{location}: {error}"))
}
