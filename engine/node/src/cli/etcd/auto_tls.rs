//! Writes the files of `--auto-tls` and `--peer-auto-tls`.

use super::{error::LaunchError, read_file};
use holdfast_api::parse_rfc3339;
use holdfast_cli::os::files::{Draft, create_directory};
use holdfast_host::Host;
use holdfast_http::tls::{self_signed, valid_until};
use holdfast_kv_cli::flags::Flags;
use holdfast_node::{
    config::EngineConfig,
    etcd_flags::{AUTO_CERT, AUTO_CLUSTER_KEY, AUTO_KEY},
};
use std::{io, path::Path, time::Duration};

/// A certificate that expires sooner than this is replaced at startup.
const RENEWAL_MARGIN: Duration = Duration::from_secs(30 * 86_400);
/// `--peer-auto-tls` encrypts but authenticates no member, as in etcd, so all members share a public cluster key.
/// It only signs handshakes. The keys of a connection come from its key exchange.
const PUBLIC_CLUSTER_KEY: &str = "peer-auto-tls-this-key-is-public-and-authenticates-nobody\n";

/// Writes the generated files that the configuration names.
pub(super) fn write_files(
    host: &Host,
    flags: &Flags,
    config: &EngineConfig,
) -> Result<(), LaunchError> {
    let [cert, key, cluster_key] =
        [AUTO_CERT, AUTO_KEY, AUTO_CLUSTER_KEY].map(|name| config.node.data.join(name));
    let is_set = |name| flags.switch(name) == Some(true);
    if is_set("peer-auto-tls") && config.peer_tls.cluster_key.as_ref() == Some(&cluster_key) {
        write(&cluster_key, PUBLIC_CLUSTER_KEY)?;
    }
    if !is_set("auto-tls") || config.tls.cert.as_ref() != Some(&cert) || is_current(host, &cert) {
        return Ok(());
    }

    let listen_ips = config.etcd.listen.iter().chain([&config.node.listen]);
    let listen_ips = listen_ips
        .map(|address| address.ip())
        .filter(|ip| !ip.is_unspecified());
    let listen_ips = Vec::from_iter(listen_ips.map(|ip| ip.to_string()));
    let advertised = config.etcd.client_urls.iter().filter_map(|url| {
        let (name, _port) = url.split_once("://")?.1.rsplit_once(':')?;
        Some(name.trim_matches(['[', ']']))
    });
    let mut names = vec!["localhost", "127.0.0.1"];
    names.extend(advertised.chain(listen_ips.iter().map(String::as_str)));
    names.sort_unstable();
    names.dedup();

    let years = flags.positive("self-signed-cert-validity")?.unwrap_or(1);
    let [cert_text, key_text] = self_signed(host, &names, years.try_into().unwrap_or(u16::MAX))
        .map_err(|error| flags.invalid("self-signed-cert-validity", error))?;
    // The certificate comes last, so that the next start repeats an interrupted attempt.
    write(&key, &key_text)?;
    write(&cert, &cert_text)
}

fn is_current(host: &Host, cert: &Path) -> bool {
    let text = read_file(&cert.to_string_lossy()).ok();
    let end = text.and_then(|text| parse_rfc3339(&valid_until(&text)?));
    let min_end = host.unix_time().as_nanos() + RENEWAL_MARGIN.as_nanos() as u64;
    end.is_some_and(|end| end.as_nanos() > min_end)
}

fn write(path: &Path, text: &str) -> Result<(), LaunchError> {
    let attempt = || -> io::Result<()> {
        path.parent().map_or(Ok(()), create_directory)?;
        let mut draft = Draft::begin(path)?;
        draft.write(text.as_bytes())?;
        draft.finish()
    };
    attempt().map_err(|source| LaunchError::Write {
        path: path.to_owned(),
        source,
    })
}
