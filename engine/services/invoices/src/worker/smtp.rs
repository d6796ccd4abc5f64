//! An SMTP client (RFC 5321) with STARTTLS or implicit TLS, and password authentication.
//!
//! Existing SMTP libraries open their own sockets and read their own clocks, which the simulator cannot control.

use crate::InvoicesSection;
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_host::Host;
use holdfast_http::tls::{self, Roots, TlsError};
use holdfast_invoices_state::command::Report;
use rustls::pki_types::ServerName;
use std::{io, sync::Arc, time::Duration};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio_rustls::TlsConnector;
use url::Url;

/// The timeouts for sending one email, for connecting, and for the reply to `QUIT`.
const TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const QUIT_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum size of a reply, in bytes.
const REPLY_BYTES: u64 = 16 << 10;

trait Wire: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Wire for T {}

/// The reason an email was not accepted.
enum Failure {
    /// The server permanently rejected this email.
    Rejected(String),
    /// Any other failure, including a wrong password, which an operator can fix.
    Other(String),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        Failure::Other(error.to_string())
    }
}

impl Failure {
    fn into_retryable(self) -> Failure {
        let (Failure::Rejected(reason) | Failure::Other(reason)) = self;
        Failure::Other(reason)
    }
}

struct Session(BufReader<Box<dyn Wire>>);

impl Session {
    /// Reads a reply, whose code must begin with the digit `class`. Returns its lines without the codes.
    async fn reply(&mut self, class: char) -> Result<Vec<String>, Failure> {
        let mut reader = (&mut self.0).take(REPLY_BYTES);
        let mut lines = Vec::new();
        loop {
            let mut line = Vec::new();
            reader.read_until(b'\n', &mut line).await?;
            let line = String::from_utf8_lossy(&line);
            let Some(code) = line
                .get(..3)
                .filter(|code| code.parse::<u16>().is_ok() && line.ends_with('\n'))
            else {
                return Err(Failure::Other(
                    "it has closed the connection, or does not speak SMTP".to_owned(),
                ));
            };
            lines.push(line.get(4..).unwrap_or_default().trim().to_owned());
            if line.as_bytes()[3] != b'-' {
                let message = format!(
                    "it says {code} {}",
                    lines.join(" ").chars().take(300).collect::<String>()
                );
                if code.starts_with(class) {
                    return Ok(lines);
                }
                // 530 means that authentication or TLS is required.
                if code.starts_with('5') && code != "530" {
                    return Err(Failure::Rejected(message));
                }
                return Err(Failure::Other(message));
            }
        }
    }

    async fn send_command(&mut self, command: &str, class: char) -> Result<Vec<String>, Failure> {
        self.0
            .write_all(format!("{command}\r\n").as_bytes())
            .await?;
        self.0.flush().await?;
        self.reply(class).await
    }
}

/// A mail server and its connection settings.
pub(super) struct Mailer {
    host: Host,
    name: String,
    port: u16,
    starts_with_tls: bool,
    is_plain: bool,
    login: Option<(String, String)>,
    tls: TlsConnector,
}

impl Mailer {
    /// Returns a client for the configured server, if there is one.
    pub fn new(
        host: &Host,
        section: &InvoicesSection,
        roots: &Roots,
    ) -> Result<Option<Mailer>, TlsError> {
        let Some(url) = section.smtp.as_deref().and_then(|url| Url::parse(url).ok()) else {
            return Ok(None);
        };
        let mut tls = Arc::unwrap_or_clone(tls::client(host, roots)?);
        tls.alpn_protocols.clear();
        let starts_with_tls = url.scheme() == "smtps";
        let password = section.smtp_password.clone().map(|secret| secret.0);
        Ok(Some(Mailer {
            host: host.clone(),
            name: url
                .host_str()
                .unwrap_or_default()
                .trim_matches(['[', ']'])
                .to_owned(),
            port: url
                .port()
                .unwrap_or(if starts_with_tls { 465 } else { 587 }),
            starts_with_tls,
            is_plain: section.smtp_plain,
            login: section.smtp_user.clone().zip(password),
            tls: Arc::new(tls).into(),
        }))
    }

    /// Sends a message to all addresses, or to none.
    pub async fn send(&self, from: &str, to: &[String], message: &str) -> Report {
        let server = format!("the mail server {}:{}", self.name, self.port);
        match self
            .host
            .timeout(TIMEOUT, self.deliver(from, to, message))
            .await
        {
            Ok(Ok(())) => Report::Done,
            Ok(Err(Failure::Rejected(reason))) => Report::Failed(format!("{server}: {reason}")),
            Ok(Err(Failure::Other(reason))) => Report::Later(format!("{server}: {reason}")),
            Err(_) => Report::Later(format!("{server} does not answer in time")),
        }
    }

    async fn deliver(&self, from: &str, to: &[String], message: &str) -> Result<(), Failure> {
        let mut session = self.open().await.map_err(Failure::into_retryable)?;
        session
            .send_command(&format!("MAIL FROM:<{from}>"), '2')
            .await
            .map_err(Failure::into_retryable)?;
        for address in to {
            session
                .send_command(&format!("RCPT TO:<{address}>"), '2')
                .await?;
        }
        session.send_command("DATA", '3').await?;
        session.send_command(&format!("{message}."), '2').await?;
        let _ = self
            .host
            .timeout(QUIT_TIMEOUT, session.send_command("QUIT", '2'))
            .await;
        Ok(())
    }

    async fn connect(&self) -> io::Result<holdfast_host::Stream> {
        let mut failure = io::ErrorKind::NotFound.into();
        for address in self.host.network.resolve(&self.name, self.port).await? {
            match self
                .host
                .timeout(CONNECT_TIMEOUT, self.host.network.connect(address))
                .await
            {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(error)) => failure = error,
                Err(_) => failure = io::ErrorKind::TimedOut.into(),
            }
        }
        Err(failure)
    }

    /// Starts TLS. Buffered bytes are discarded, because they arrived unencrypted.
    async fn secure(&self, session: Session) -> Result<Session, Failure> {
        let name = ServerName::try_from(self.name.clone()).map_err(io::Error::other)?;
        Ok(Session(BufReader::new(Box::new(
            self.tls.connect(name, session.0.into_inner()).await?,
        ))))
    }

    /// Connects, sends `EHLO`, and authenticates.
    async fn open(&self) -> Result<Session, Failure> {
        let stream = self.connect().await?;
        let is_plain = self.is_plain || stream.peer_addr().ip().is_loopback();
        let hello = match stream.local_addr().ip() {
            std::net::IpAddr::V4(ip) => format!("EHLO [{ip}]"),
            std::net::IpAddr::V6(ip) => format!("EHLO [IPv6:{ip}]"),
        };
        let mut session = Session(BufReader::new(Box::new(stream)));
        if self.starts_with_tls {
            session = self.secure(session).await?;
        }
        let silent = |_| {
            Failure::Other(
                "it does not greet. If it expects TLS from the start, write smtps://".to_owned(),
            )
        };
        self.host
            .timeout(2 * CONNECT_TIMEOUT, session.reply('2'))
            .await
            .map_err(silent)??;
        let mut offers = session.send_command(&hello, '2').await?;
        let has_tls = offers
            .iter()
            .any(|offer| offer.eq_ignore_ascii_case("STARTTLS"));
        // On loopback, use TLS only for authentication, which servers reject without it.
        let wants_tls = !is_plain || (has_tls && !self.is_plain && self.login.is_some());
        if wants_tls && !self.starts_with_tls {
            if !has_tls {
                return Err(Failure::Other(
                    "it offers no STARTTLS. invoices.smtp_plain = true sends mail without TLS"
                        .to_owned(),
                ));
            }
            session.send_command("STARTTLS", '2').await?;
            session = self.secure(session).await?;
            offers = session.send_command(&hello, '2').await?;
        }
        if let Some((user, password)) = &self.login {
            let mut offers = offers.iter().map(|offer| offer.to_ascii_uppercase());
            if offers.any(|offer| offer.starts_with("AUTH") && offer.contains("PLAIN")) {
                session
                    .send_command(
                        &format!(
                            "AUTH PLAIN {}",
                            BASE64.encode(format!("\0{user}\0{password}"))
                        ),
                        '2',
                    )
                    .await?;
            } else {
                session.send_command("AUTH LOGIN", '3').await?;
                session.send_command(&BASE64.encode(user), '3').await?;
                session.send_command(&BASE64.encode(password), '2').await?;
            }
        }
        Ok(session)
    }
}
