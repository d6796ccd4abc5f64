//! Converts user input to a URL, and detects typos.

use std::net::{Ipv4Addr, Ipv6Addr};

/// File extensions that are not treated as top-level domains, although `.md` is one.
const FILE_ENDINGS: [&str; 8] = [
    ".md",
    ".markdown",
    ".html",
    ".htm",
    ".xhtml",
    ".xml",
    ".txt",
    ".css",
];
/// Ports that get `https://` when the scheme is missing.
const TLS_PORTS: [&str; 2] = [":443", ":8443"];

/// Adds the scheme if it is missing: `http://` for localhost and IP addresses, where certificates are rare, otherwise
/// `https://`. Input without a host, such as an email address, is returned unchanged; the service rejects it.
///
/// # Errors
/// Fails if the input is probably a file name or contains a typo. The message suggests the URL.
pub fn whole(text: &str) -> Result<String, String> {
    if let Some(correction) = misspelt(text) {
        return Err(format!(
            "`{text}` is not a valid URL: did you mean {correction}?"
        ));
    }
    if text.contains("://") {
        return Ok(text.to_owned());
    }
    let host = text.split(['/', '?', '#']).next().unwrap_or_default();
    if host.contains('@') {
        return Ok(text.to_owned());
    }
    let path = text.split(['?', '#']).next().unwrap_or_default();
    let is_file = |text: &str| {
        let text = text.to_ascii_lowercase();
        FILE_ENDINGS.iter().any(|ending| text.ends_with(ending))
    };
    let is_word = !host.contains(['.', ':']) && host != "localhost";
    if host.is_empty() || host.starts_with('.') || host == "~" {
        return Err(format!("file or directory `{text}` not found"));
    }
    if is_file(host) || (is_word && is_file(path)) {
        return Err(format!(
            "file `{text}` not found; if it is a site, write https://{text}"
        ));
    }
    let scheme = if is_plain(host) { "http" } else { "https" };
    Ok(format!("{scheme}://{text}"))
}

/// Whether a host without a scheme gets `http://`.
fn is_plain(host: &str) -> bool {
    if TLS_PORTS.iter().any(|port| host.ends_with(port)) {
        return false;
    }
    if let Some((address, _)) = host.strip_prefix('[').and_then(|host| host.split_once(']')) {
        return address.parse::<Ipv6Addr>().is_ok();
    }
    let name = host.split(':').next().unwrap_or_default();
    name.eq_ignore_ascii_case("localhost")
        || name.to_ascii_lowercase().ends_with(".localhost")
        || name.parse::<Ipv4Addr>().is_ok()
}

/// Corrects a misspelt scheme, such as `htp://a.org`, `https//a.org` or `http:/a.org`.
fn misspelt(text: &str) -> Option<String> {
    let end = text.find([':', '/'])?;
    let (scheme, rest) = text.split_at(end);
    let marks = rest.len() - rest.trim_start_matches([':', '/']).len();
    let (marks, rest) = rest.split_at(marks);
    let lower = scheme.to_ascii_lowercase();
    let (distance, correction) = ["http", "https"]
        .map(|known| (strsim::damerau_levenshtein(&lower, known), known))
        .into_iter()
        .min()?;
    let is_right = distance == 0 && marks == "://";
    let is_near = match distance {
        0 => true,
        // Otherwise it is a host name followed by a port or path.
        1 => marks == "://",
        _ => false,
    };
    (is_near && !is_right && !rest.is_empty()).then(|| format!("{correction}://{rest}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_scheme_defaults_to_https_or_to_http_for_loopback() {
        for (text, url) in [
            ("example.org", "https://example.org"),
            ("example.org:8080/a.html", "https://example.org:8080/a.html"),
            ("wiki/Home", "https://wiki/Home"),
            ("localhost:8000", "http://localhost:8000"),
            ("localhost/index.html", "http://localhost/index.html"),
            ("app.localhost", "http://app.localhost"),
            ("127.0.0.1:3000/?a", "http://127.0.0.1:3000/?a"),
            ("[::1]:3000", "http://[::1]:3000"),
            ("192.168.1.2:8443", "https://192.168.1.2:8443"),
            ("http://README.md", "http://README.md"),
            ("ftp://example.org", "ftp://example.org"),
            ("a@example.org", "a@example.org"),
        ] {
            assert_eq!(whole(text).as_deref(), Ok(url));
        }
    }

    #[test]
    fn file_paths_and_mistyped_schemes_are_rejected() {
        for (text, part) in [
            ("README.md", "file `README.md` not found"),
            ("docs/guide.html", "file `docs/guide.html` not found"),
            ("./public", "file or directory `./public` not found"),
            ("/srv/www/", "file or directory `/srv/www/` not found"),
            ("htp://a.org/b", "did you mean http://a.org/b?"),
            ("https//a.org", "did you mean https://a.org?"),
            ("http:/a.org", "did you mean http://a.org?"),
            ("https:a.org", "did you mean https://a.org?"),
            ("htps://a.org", "did you mean https://a.org?"),
        ] {
            let fault = whole(text).expect_err(text);
            assert!(fault.contains(part), "{fault}");
        }
    }
}
