//! A browser process, and the messages of the DevTools protocol.
#![allow(
    clippy::disallowed_methods,
    reason = "the pipes of a real process need their own threads"
)]

use holdfast_host::Host;
use serde_json::{Value, json};
use std::{
    collections::VecDeque,
    io::{self, BufRead, BufReader, Read, Write},
    path::Path,
    process::{Child, Command, Stdio},
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};
use tempfile::TempDir;
use tokio::sync::mpsc;

/// The timeout for a command, which includes waiting for a page's script to yield.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum size of a message from the browser.
const MAX_MESSAGE_BYTES: u64 = 64 << 20;

/// Finds the program if `$0` is empty, and gives it its pipes as the file descriptors 3 and 4.
const LAUNCHER: &str = r#"
program=${0:-$(command -v chromium || command -v chromium-browser || command -v google-chrome)}
[ -n "$program" ] || { echo "none of chromium, chromium-browser and google-chrome is in PATH" >&2; exit 1; }
exec "$program" "$@" 3<&0 4>&1 </dev/null >/dev/null
"#;

const FLAGS: &[&str] = &[
    "--headless",
    "--remote-debugging-pipe",
    // No connection of its own: this rule also covers IP addresses, but not the UDP of WebRTC.
    "--host-resolver-rules=MAP * ~NOTFOUND",
    "--no-proxy-server",
    "--webrtc-ip-handling-policy=disable_non_proxied_udp",
    "--force-webrtc-ip-handling-policy=disable_non_proxied_udp",
    "--block-new-web-contents",
    "--disable-background-networking",
    "--disable-breakpad",
    "--disable-component-update",
    "--disable-dev-shm-usage",
    "--disable-extensions",
    "--disable-gpu",
    "--js-flags=--max-old-space-size=512",
    "--mute-audio",
    "--no-first-run",
    // Content that loads when it becomes visible needs a tall window.
    "--window-size=1280,4000",
];

/// A failure of the browser process, or of a command sent to it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BrowserError {
    #[error(transparent)]
    Spawn(#[from] io::Error),
    /// The first command failed. `stderr` is the last line that the program printed.
    #[error("{cause}: {stderr:.500}")]
    Handshake {
        cause: Box<BrowserError>,
        stderr: String,
    },
    #[error("{method}: {message}")]
    Command {
        method: &'static str,
        message: String,
    },
    #[error("no response to {method} within {TIMEOUT:?}")]
    Timeout { method: &'static str },
    #[error("the browser has exited")]
    Exited,
    #[error("the page has crashed")]
    Crashed,
    #[error("the browser did not load it")]
    NotLoaded,
    #[error("it cannot be serialized: {description:.200}")]
    Unserializable { description: String },
    #[error(transparent)]
    Json(#[from] serde_json::Error),
}

pub(super) struct Process {
    host: Host,
    child: Child,
    commands: mpsc::UnboundedSender<Vec<u8>>,
    messages: mpsc::Receiver<Value>,
    /// The events that arrived while a command was awaited.
    events: VecDeque<Value>,
    last_id: u64,
    _profile: TempDir,
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

impl Process {
    pub async fn start(
        host: &Host,
        program: Option<&Path>,
        has_sandbox: bool,
    ) -> Result<Process, BrowserError> {
        let profile = tempfile::tempdir()?;
        let mut command = Command::new("/bin/sh");
        command
            .args(["-c", LAUNCHER])
            .arg(program.unwrap_or(Path::new("")))
            .args(FLAGS);
        command.arg(format!("--user-data-dir={}", profile.path().display()));
        command
            .args((!has_sandbox).then_some("--no-sandbox"))
            .env("TMPDIR", profile.path());
        // A signal from the terminal must not reach it. It exits when its pipe closes.
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        let spawned = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        let mut child = spawned?;

        let pipes = child
            .stdin
            .take()
            .zip(child.stdout.take())
            .zip(child.stderr.take());
        let ((mut input, output), errors) = pipes.expect("all three are pipes");
        let (commands, mut pending) = mpsc::unbounded_channel::<Vec<u8>>();
        thread::spawn(move || {
            while pending
                .blocking_recv()
                .is_some_and(|bytes| input.write_all(&bytes).is_ok())
            {}
        });
        let (sender, messages) = mpsc::channel(64);
        thread::spawn(move || forward(output, &sender));
        let last_error = Arc::new(Mutex::new(String::new()));
        let shared = last_error.clone();
        thread::spawn(move || {
            for line in BufReader::new(errors)
                .lines()
                .map_while(Result::ok)
                .filter(|line| !line.is_empty())
            {
                *shared.lock().expect("no panic under this lock") = line;
            }
        });

        let mut process = Process {
            host: host.clone(),
            child,
            commands,
            messages,
            events: VecDeque::new(),
            last_id: 0,
            _profile: profile,
        };
        if let Err(error) = process.call("", "Browser.getVersion", json!({})).await {
            // Let the thread read what the program printed.
            host.sleep(Duration::from_millis(100)).await;
            return Err(BrowserError::Handshake {
                cause: Box::new(error),
                stderr: last_error.lock().expect("no panic under this lock").clone(),
            });
        }
        Ok(process)
    }

    /// Sends a command without waiting for its result. An empty `session` addresses the browser.
    pub fn send(&mut self, session: &str, method: &str, parameters: Value) -> u64 {
        self.last_id += 1;
        let mut command = json!({"id": self.last_id, "method": method});
        command["params"] = parameters;
        if !session.is_empty() {
            command["sessionId"] = session.into();
        }
        // If the browser has exited, the next read fails.
        let _ = self.commands.send(format!("{command}\0").into_bytes());
        self.last_id
    }

    /// Sends a command and returns its result.
    pub async fn call(
        &mut self,
        session: &str,
        method: &'static str,
        parameters: Value,
    ) -> Result<Value, BrowserError> {
        let id = self.send(session, method, parameters);
        let host = self.host.clone();
        let result = async {
            loop {
                let mut message = self.receive().await?;
                if message["id"] != id {
                    self.events.push_back(message);
                } else if let Some(error) = message["error"]["message"].as_str() {
                    return Err(BrowserError::Command {
                        method,
                        message: error.to_owned(),
                    });
                } else {
                    return Ok(message["result"].take());
                }
            }
        };
        host.timeout(TIMEOUT, result)
            .await
            .map_err(|_| BrowserError::Timeout { method })?
    }

    /// Returns the next message that no call has consumed.
    pub async fn event(&mut self) -> Result<Value, BrowserError> {
        match self.events.pop_front() {
            Some(event) => Ok(event),
            None => self.receive().await,
        }
    }

    async fn receive(&mut self) -> Result<Value, BrowserError> {
        let message = self.messages.recv().await.ok_or(BrowserError::Exited)?;
        let session = message["sessionId"].as_str().unwrap_or_default();
        match message["method"].as_str() {
            Some("Inspector.targetCrashed") => return Err(BrowserError::Crashed),
            // A dialog blocks the page.
            Some("Page.javascriptDialogOpening") => {
                self.send(
                    session,
                    "Page.handleJavaScriptDialog",
                    json!({"accept": false}),
                );
            }
            _ => {}
        }
        Ok(message)
    }
}

/// Parses messages, which end with a zero byte, until one is invalid or the pipe is closed.
fn forward(output: impl Read, messages: &mpsc::Sender<Value>) -> Option<()> {
    let mut output = BufReader::new(output);
    loop {
        let mut bytes = Vec::new();
        output
            .by_ref()
            .take(MAX_MESSAGE_BYTES)
            .read_until(0, &mut bytes)
            .ok()?;
        messages
            .blocking_send(serde_json::from_slice(bytes.strip_suffix(&[0])?).ok()?)
            .ok()?;
    }
}
