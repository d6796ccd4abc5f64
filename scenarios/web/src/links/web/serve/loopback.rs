//! A static site on this machine's loopback interface.

use super::{Authorities, Observed, Server, Speaks, TlsError};
use crate::links::web::{Addresses, Certificate, StaticShape, Web};
use holdfast_host::{Host, Listener};
use std::{io, net::SocketAddr};

/// A running static site, with each origin on its own port.
pub struct Loopback {
    /// The web; its origin 0 is the site.
    pub web: Web,
    /// The requests received.
    pub observed: Observed,
    /// The certificate of the trusted authority, in PEM.
    pub authority_pem: String,
    servers: Vec<Server>,
}

/// An error starting a site.
#[derive(Debug, thiserror::Error)]
pub enum LoopbackError {
    /// Binding a port failed.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The listen address.
        address: SocketAddr,
        /// The underlying error.
        source: io::Error,
    },
    /// Creating the certificates failed.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

impl Loopback {
    /// Binds free ports on 127.0.0.1 and serves the site that `shape` builds from their addresses. The site itself
    /// listens on `port` (0 for any).
    ///
    /// # Errors
    /// Fails if a port cannot be bound or keys cannot be generated.
    pub async fn start(
        host: &Host,
        port: u16,
        seed: u64,
        shape: impl FnOnce(Addresses) -> StaticShape,
    ) -> Result<Loopback, LoopbackError> {
        let site = listen(host, port).await?;
        let partner = listen(host, 0).await?;
        let soft = listen(host, 0).await?;
        // Bind and immediately release a port, to get an address where nothing listens.
        let closed_port = listen(host, 0).await?.local_addr();
        let mut tls = Vec::new();
        for certificate in Certificate::ALL {
            tls.push((certificate, listen(host, 0).await?));
        }
        let shape = shape(Addresses {
            site: site.local_addr(),
            partner: partner.local_addr(),
            soft: soft.local_addr(),
            closed_port,
            tls: tls
                .iter()
                .map(|(c, listener)| (*c, listener.local_addr()))
                .collect(),
        });
        let web = Web::static_site(seed, &shape);
        let observed = Observed::new(&web);
        let authorities = Authorities::new()?;
        let mut servers = Vec::new();
        let listeners = [site, partner, soft].into_iter();
        for listener in listeners.chain(tls.into_iter().map(|(_, listener)| listener)) {
            let address = listener.local_addr().to_string();
            // The shape may have omitted this origin.
            if let Some(origin) = web.origin_of(&address) {
                let speaks = Speaks::For(origin);
                let server =
                    Server::start(host, listener, &observed, speaks, &web, Some(&authorities));
                servers.push(server?);
            }
        }
        Ok(Loopback {
            web,
            observed,
            authority_pem: authorities.trusted_pem(),
            servers,
        })
    }

    /// Returns the site's root URL, where a crawl starts.
    pub fn root(&self) -> &str {
        self.web.origins()[0].base()
    }

    /// Returns the servers' listen addresses.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.servers.iter().map(Server::address).collect()
    }
}

async fn listen(host: &Host, port: u16) -> Result<Listener, LoopbackError> {
    let address = SocketAddr::from(([127, 0, 0, 1], port));
    let listening = host.network.listen(address).await;
    listening.map_err(|source| LoopbackError::Listen { address, source })
}
