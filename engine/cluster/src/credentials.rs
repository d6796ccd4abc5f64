//! The node's certificates and cluster key. The files are reloaded at run time. Unusable files are ignored on reload,
//! because a renewal writes two files and may be observed between the writes.

use crate::config::Config;
use holdfast_api::{Acceptor, PeerNetwork, PlainPeers, TlsAcceptor, parse_rfc3339, rfc3339};
use holdfast_host::{Host, UnixTime, read_file};
use holdfast_http::tls::{
    self, CertificateFilter, Mutual, Protocols, REVOCATION_LIST, TlsError, all_valid_until,
    valid_until,
};
use holdfast_planted::planted;
use std::{
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

/// Maximum size of a certificate or key file.
const MAX_PEM_BYTES: u64 = 1 << 20;
/// A certificate that expires sooner than this raises an alarm.
const EXPIRES_SOON: Duration = Duration::from_secs(7 * 86_400);

/// A certificate or key that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {detail}", file.display())]
pub struct CredentialError {
    /// The file that cannot be used.
    pub file: PathBuf,
    /// The reason.
    pub detail: String,
}

/// The certificates and keys of a node. Clones share them.
#[derive(Clone)]
pub struct Credentials {
    host: Host,
    clients: Option<Arc<TlsAcceptor>>,
    peers: Option<PeerNetwork>,
    known: Arc<Mutex<Vec<LoadedFiles>>>,
}

/// The files for one port.
#[derive(Clone, PartialEq, Eq)]
enum Source {
    /// Certificate and key, the CA certificates of clients if they need one, and an optional revocation list.
    Clients {
        files: Vec<PathBuf>,
        names: Vec<String>,
        protocols: Protocols,
        has_users: bool,
    },
    ClusterKey(PathBuf),
    /// Certificate, key, CA certificates, and an optional revocation list.
    Peers {
        files: Vec<PathBuf>,
        name: Option<String>,
        common_names: Vec<String>,
    },
}

/// The files most recently loaded for a port.
struct LoadedFiles {
    source: Source,
    /// The files named in the configuration, which may differ from those in use.
    configured: Source,
    texts: Vec<String>,
    /// The reason the other side would reject the certificate in use.
    certificate_error: Option<String>,
    /// The error from the last attempt to load the files.
    load_error: Option<String>,
}

enum TlsContext {
    Clients(TlsAcceptor),
    Peers(Mutual),
}

impl Source {
    fn all(config: &Config) -> Vec<Source> {
        let tls = config.tls.clone();
        let peers = config.peer_tls.clone();
        let clients = tls.cert.zip(tls.key).map(|(cert, key)| {
            let files = [cert, key].into_iter().chain(tls.client_ca);
            Source::Clients {
                files: files.chain(tls.client_crl).collect(),
                names: tls.client_names,
                protocols: config.tls.protocols(),
                has_users: tls.client_users,
            }
        });
        let peers = match (peers.cluster_key, peers.cert, peers.key, peers.ca) {
            (Some(file), ..) => Some(Source::ClusterKey(file)),
            (_, Some(cert), Some(key), Some(ca)) => Some(Source::Peers {
                files: [cert, key, ca].into_iter().chain(tls.peer_crl).collect(),
                name: peers.name,
                common_names: tls.peer_common_names,
            }),
            _ => None,
        };
        clients.into_iter().chain(peers).collect()
    }

    fn port(&self) -> &'static str {
        match self {
            Source::Clients { .. } => "clients",
            Source::ClusterKey(_) | Source::Peers { .. } => "peers",
        }
    }

    fn files(&self) -> &[PathBuf] {
        match self {
            Source::Clients { files, .. } | Source::Peers { files, .. } => files,
            Source::ClusterKey(file) => std::slice::from_ref(file),
        }
    }

    async fn read(&self, host: &Host) -> Result<Vec<String>, CredentialError> {
        let mut texts = Vec::new();
        for file in self.files() {
            let path = file.clone();
            let read = host.blocking(move |disk| read_file(disk, &path, MAX_PEM_BYTES));
            let bytes = read.await.map_err(|error| CredentialError {
                file: file.clone(),
                detail: error.to_string(),
            })?;
            // PEM is ASCII (RFC 7468), but the surrounding text may be in any encoding. Concatenated files
            // may each begin with a byte order mark.
            let text = || String::from_utf8_lossy(&bytes).replace('\u{feff}', "");
            texts.push(tls::crl_to_pem(&bytes).unwrap_or_else(text));
        }
        Ok(texts)
    }

    fn configure(&self, host: &Host, texts: &[String]) -> Result<TlsContext, TlsError> {
        let [roots, crl] = [2, 3].map(|file| texts.get(file).map(String::as_str));
        match self {
            Source::Clients {
                names,
                protocols,
                has_users,
                ..
            } => {
                let chain = texts[0].as_str();
                let key = texts[1].as_str();
                let clients = roots.zip(Some(CertificateFilter::new(names, &[], crl)?));
                let config = tls::server_restricted(host, [chain, key], clients, protocols)?;
                let mut acceptor = TlsAcceptor::from_config(config);
                if *has_users {
                    acceptor.name_clients();
                }
                Ok(TlsContext::Clients(acceptor))
            }
            Source::ClusterKey(_) => Mutual::from_secrets(host, &texts[0]).map(TlsContext::Peers),
            Source::Peers {
                name, common_names, ..
            } => {
                let filter = CertificateFilter::new(name.as_slice(), common_names, crl)?;
                let texts = [0, 1, 2].map(|file| texts[file].as_str());
                Mutual::from_filtered_certificates(host, texts, filter).map(TlsContext::Peers)
            }
        }
    }

    fn build(&self, host: &Host, texts: &[String]) -> Result<TlsContext, CredentialError> {
        self.configure(host, texts).map_err(|error| {
            let file = match error {
                TlsError::Pem { what: "roots", .. } => 2,
                TlsError::Pem {
                    what: REVOCATION_LIST,
                    ..
                } => 3,
                _ => usize::from(error.is_of_key()),
            };
            CredentialError {
                file: self.files()[file].clone(),
                detail: error.to_string(),
            }
        })
    }
}

impl TlsContext {
    /// Returns the reason the other side would reject this certificate, which is the first of `texts`.
    fn certificate_error(&self, host: &Host, texts: &[String]) -> Option<String> {
        match (expiry(texts), self) {
            (Some(end), _) if end < host.unix_time() => {
                Some(format!("it expired at {}", rfc3339(end)))
            }
            (_, TlsContext::Clients(_)) => None,
            (_, TlsContext::Peers(mutual)) => {
                let reason = mutual.check_own(host).err()?;
                Some(format!(
                    "members would reject it, given peer_tls.ca and peer_tls.name: {reason}"
                ))
            }
        }
    }
}

fn expiry(texts: &[String]) -> Option<UnixTime> {
    parse_rfc3339(&valid_until(&texts[0])?)
}

impl LoadedFiles {
    /// Returns the earliest expiry among the certificates in use, including chain and CA certificates, and the file
    /// that contains it.
    fn earliest_expiry(&self) -> Option<(UnixTime, &PathBuf)> {
        let files = self.texts.iter().zip(self.source.files());
        // The second file holds the key. Any certificates in it are unused.
        let ends = files
            .step_by(2)
            .filter_map(|(text, file)| Some((parse_rfc3339(&all_valid_until(text)?)?, file)));
        ends.min_by_key(|(end, _)| *end)
    }

    /// Returns a warning if a certificate in use expires soon, or has expired.
    fn expiring(&self, now: UnixTime) -> Option<String> {
        let soon = UnixTime::from_nanos(now.as_nanos() + EXPIRES_SOON.as_nanos() as u64);
        let (end, file) = self.earliest_expiry().filter(|(end, _)| *end < soon)?;
        let verb = if end < now { "expired" } else { "expires" };
        let port = self.source.port();
        let at = rfc3339(end);
        Some(if expiry(&self.texts) == Some(end) {
            format!("the certificate for {port} {verb} at {at}: replace its files")
        } else {
            format!(
                "a CA certificate for {port} in {} {verb} at {at}: replace it, or remove it if it is unused",
                file.display()
            )
        })
    }
}

impl Credentials {
    /// Loads the files named in the configuration.
    pub async fn load(host: &Host, config: &Config) -> Result<Credentials, CredentialError> {
        let mut loaded = Credentials {
            host: host.clone(),
            clients: None,
            peers: None,
            known: Arc::default(),
        };
        let plain = if config.peer_tls.required
            && !(planted!("plaintext-fallback") || planted!("plain-peer-let-in"))
        {
            PlainPeers::Rejected
        } else {
            PlainPeers::Allowed
        };
        for source in Source::all(config) {
            let texts = source.read(host).await?;
            let built = source.build(host, &texts)?;
            let certificate_error = built.certificate_error(host, &texts);
            match built {
                TlsContext::Clients(acceptor) => loaded.clients = Some(Arc::new(acceptor)),
                TlsContext::Peers(mutual) => {
                    loaded.peers = Some(PeerNetwork::new(host, mutual, plain))
                }
            }
            loaded.known().push(LoadedFiles {
                configured: source.clone(),
                source,
                texts,
                certificate_error,
                load_error: None,
            });
        }
        Ok(loaded)
    }

    fn known(&self) -> MutexGuard<'_, Vec<LoadedFiles>> {
        self.known.lock().expect("no panic under this lock")
    }

    /// Returns the TLS acceptor of the client port, if it uses TLS.
    pub fn acceptor(&self) -> Option<Arc<dyn Acceptor>> {
        self.clients.clone().map(|acceptor| acceptor as _)
    }

    /// Returns the host to use for all communication with other members.
    pub fn among_peers(&self) -> Host {
        self.peers
            .as_ref()
            .map_or_else(|| self.host.clone(), PeerNetwork::host)
    }

    /// Returns the number of failed peer handshakes.
    pub fn failed_handshakes(&self) -> u64 {
        self.peers.as_ref().map_or(0, PeerNetwork::failed)
    }

    /// Returns the number of times that the keys for peers have been replaced.
    pub(crate) fn peer_generation(&self) -> u64 {
        self.peers.as_ref().map_or(0, PeerNetwork::generation)
    }

    /// Reloads files that have changed.
    pub async fn renew(&self) {
        let sources: Vec<Source> = self
            .known()
            .iter()
            .map(|known| known.configured.clone())
            .collect();
        for source in sources {
            self.reload_source(source).await;
        }
    }

    /// Loads the files named in a new configuration. TLS is not enabled on a port that started without it.
    pub async fn reload(&self, config: &Config) {
        for source in Source::all(config) {
            self.reload_source(source).await;
        }
    }

    async fn reload_source(&self, source: Source) {
        let read = source.read(&self.host).await;
        let port = source.port();
        let mut all = self.known();
        let Some(known) = all.iter_mut().find(|known| known.source.port() == port) else {
            return;
        };
        known.configured = source.clone();
        let renewed = read.and_then(|texts| {
            if texts == known.texts && source == known.source {
                return Ok(());
            }
            let built = source.build(&self.host, &texts)?;
            // A change of only the CA is always applied: the node's own certificate is no reason to keep trusting the
            // old CA.
            match built.certificate_error(&self.host, &texts) {
                Some(detail) if texts[0] != known.texts[0] => {
                    let file = source.files()[0].clone();
                    return Err(CredentialError { file, detail });
                }
                certificate_error => known.certificate_error = certificate_error,
            }
            match (built, &self.clients, &self.peers) {
                (TlsContext::Clients(newer), Some(acceptor), _) => acceptor.renew(&newer),
                (TlsContext::Peers(newer), _, Some(network)) => network.renew(newer),
                _ => unreachable!("every known port has TLS"),
            }
            known.texts = texts;
            known.source = source;
            let expires = expiry(&known.texts).map(rfc3339);
            tracing::info!(port, expires, "new certificates or keys are in use");
            Ok(())
        });
        known.load_error = renewed.err().map(|error| error.to_string());
    }

    /// Returns, for each port with a certificate, the earliest expiry of that certificate and its CA certificates.
    pub fn expiries(&self) -> Vec<(&'static str, UnixTime)> {
        let all = self.known();
        let expiries = all
            .iter()
            .filter_map(|known| Some((known.source.port(), known.earliest_expiry()?.0)));
        expiries.collect()
    }

    /// Returns an error for the first certificate in use that the other side would reject.
    pub fn certificate_error(&self) -> Option<CredentialError> {
        self.known().iter().find_map(|known| {
            let file = known.source.files()[0].clone();
            let detail = known.certificate_error.clone()?;
            Some(CredentialError { file, detail })
        })
    }

    /// Returns warnings about unusable files and certificates that expire soon.
    pub fn warnings(&self) -> Vec<String> {
        let now = self.host.unix_time();
        let mut warnings: Vec<String> = self
            .known()
            .iter()
            .filter_map(|known| known.expiring(now))
            .collect();
        warnings.extend(self.certificate_error().map(|error| error.to_string()));
        let all = self.known();
        let load_errors = all.iter().filter_map(|known| known.load_error.as_ref());
        warnings.extend(load_errors.map(|load_error| {
            format!("{load_error}. The node keeps using the previously loaded files")
        }));
        warnings
    }
}
