//! A PostgreSQL server in a temporary directory, and a client of its simple query protocol.

use crate::{Database, Rows};
use std::{
    fs::{self, Permissions},
    io::{BufReader, Read, Write},
    os::unix::{fs::PermissionsExt, net::UnixStream, process::CommandExt},
    path::PathBuf,
    process::Command,
};
use tempfile::TempDir;

/// Where Debian installs each version.
const VERSIONS: &str = "/usr/lib/postgresql";
const NOBODY: u32 = 65_534;
const PROTOCOL_VERSION: u32 = 3 << 16;

struct Server {
    programs: PathBuf,
    directory: TempDir,
}

impl Server {
    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command
            .current_dir(&self.directory)
            .env_clear()
            .env("PGDATA", "data");
        // PostgreSQL does not run as root.
        if rustix::process::geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    fn run(&self, program: &str, arguments: &[&str]) {
        let output = self.command(program).args(arguments).output().unwrap();
        assert!(output.status.success(), "{program}: {output:?}");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self
            .command("pg_ctl")
            .args(["stop", "--mode=immediate"])
            .output();
    }
}

pub struct Postgres {
    stream: BufReader<UnixStream>,
    _server: Server,
}

impl Postgres {
    /// Starts a server, or reports the test as skipped if none is installed.
    pub fn start(test: &str) -> Option<Postgres> {
        if holdfast_fixtures::left_out() {
            return None;
        }
        let versions = fs::read_dir(VERSIONS).into_iter().flatten().flatten();
        let programs = versions.map(|version| version.path().join("bin"));
        let Some(programs) = programs.filter(|bin| bin.join("initdb").exists()).min() else {
            holdfast_fixtures::skip(&format!("{test}: PostgreSQL is not installed"));
            return None;
        };

        let directory = tempfile::tempdir_in("/tmp").unwrap();
        fs::set_permissions(&directory, Permissions::from_mode(0o777)).unwrap();
        let socket = directory.path().join("data/.s.PGSQL.5432");
        let options = format!(
            "-F -h '' -k {}/data -c jit=off -c timezone=UTC",
            directory.path().display()
        );
        let server = Server {
            programs,
            directory,
        };
        server.run(
            "initdb",
            &[
                "--no-sync",
                "--locale=C.UTF-8",
                "--auth=trust",
                "--username=postgres",
            ],
        );
        server.run("pg_ctl", &["start", "--log=log", "-o", &options]);

        let mut postgres = Postgres {
            stream: BufReader::new(UnixStream::connect(socket).unwrap()),
            _server: server,
        };
        let startup = [&PROTOCOL_VERSION.to_be_bytes()[..], b"user\0postgres\0\0"].concat();
        postgres.request(b"", &startup).unwrap();
        Some(postgres)
    }

    fn request(&mut self, kind: &[u8], body: &[u8]) -> Result<Rows, String> {
        let message = [kind, &(body.len() as u32 + 4).to_be_bytes(), body].concat();
        self.stream.get_mut().write_all(&message).unwrap();

        let mut rows = Rows::default();
        let mut error = None;
        loop {
            let mut head = [0; 5];
            self.stream.read_exact(&mut head).unwrap();
            let mut body = vec![0; integer(&head[1..]) as usize - 4];
            self.stream.read_exact(&mut body).unwrap();
            match head[0] {
                b'T' => rows.types = types(&body[2..]),
                b'D' => rows.values.push(values(&body[2..])),
                b'E' => error = Some(String::from_utf8_lossy(&body).replace('\0', " ")),
                b'Z' => return error.map_or(Ok(rows), Err),
                _ => {}
            }
        }
    }
}

impl Database for Postgres {
    fn run(&mut self, sql: &str) -> Result<Rows, String> {
        self.request(b"Q", format!("{sql}\0").as_bytes())
    }
}

fn integer(bytes: &[u8]) -> i32 {
    i32::from_be_bytes(bytes[..4].try_into().unwrap())
}

/// Parses the fields of a `RowDescription`.
fn types(mut fields: &[u8]) -> Vec<u32> {
    let mut types = Vec::new();
    while let Some(name_end) = fields.iter().position(|byte| *byte == 0) {
        types.push(integer(&fields[name_end + 7..]) as u32);
        fields = &fields[name_end + 19..];
    }
    types
}

/// Parses the values of a `DataRow`.
fn values(mut row: &[u8]) -> Vec<Option<String>> {
    let mut values = Vec::new();
    while !row.is_empty() {
        let length = usize::try_from(integer(row)).ok();
        values.push(length.map(|length| String::from_utf8_lossy(&row[4..4 + length]).into_owned()));
        row = &row[4 + length.unwrap_or(0)..];
    }
    values
}
