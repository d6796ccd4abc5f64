//! Encryption of backups in the [age](https://age-encryption.org/v1) format, so that `age --decrypt` reads them too.
//!
//! The `age` crate draws its keys from the operating system, so simulated nodes never encrypt.

use super::InvalidKey;
use age::{Decryptor, Encryptor, IdentityFile, pq, stream::StreamWriter, x25519};
use std::{
    io::{self, Read, Write},
    str::FromStr,
    sync::{Arc, Mutex},
};

/// The public keys that can decrypt a backup. If there are none, it is not encrypted.
#[derive(Default)]
pub struct Recipients(Vec<AnyRecipient>);

type AnyRecipient = Box<dyn age::Recipient + Send + Sync>;

impl Recipients {
    /// Parses public keys. They must be all post-quantum or all X25519, because the weakest key decides.
    #[allow(deprecated, reason = "`age-keygen` creates X25519 keys by default")]
    pub fn parse(keys: &[String]) -> Result<Recipients, InvalidKey> {
        let parsed = Recipients::all_of::<pq::Recipient>(keys)
            .or_else(|| Recipients::all_of::<x25519::Recipient>(keys));
        parsed.ok_or(InvalidKey(
            "expected public keys as `age-keygen` prints them, either all `age1...` or all `age1pq1...`",
        ))
    }

    fn all_of<K: FromStr + age::Recipient + Send + Sync + 'static>(
        keys: &[String],
    ) -> Option<Recipients> {
        let parse = |key: &String| Some(Box::new(key.parse::<K>().ok()?) as AnyRecipient);
        keys.iter()
            .map(parse)
            .collect::<Option<_>>()
            .map(Recipients)
    }

    /// Returns the extension of a backup's file name.
    pub fn extension(&self) -> &'static str {
        if self.0.is_empty() {
            "backup"
        } else {
            "backup.age"
        }
    }

    /// Starts a file.
    pub fn encrypt(&self) -> io::Result<Encryption> {
        let output = Output::default();
        if self.0.is_empty() {
            return Ok(Encryption {
                writer: None,
                output,
            });
        }
        let recipients = self.0.iter().map(|key| &**key as &dyn age::Recipient);
        let encryptor = Encryptor::with_recipients(recipients).map_err(io::Error::other)?;
        let writer = Some(encryptor.wrap_output(output.clone())?);
        Ok(Encryption { writer, output })
    }
}

/// The bytes that an encryption has produced and that have not been taken yet.
#[derive(Clone, Default)]
struct Output(Arc<Mutex<Vec<u8>>>);

impl Output {
    fn take(&self) -> Vec<u8> {
        std::mem::take(&mut self.0.lock().expect("no panic under this lock"))
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0
            .lock()
            .expect("no panic under this lock")
            .write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Turns a backup's bytes into those of its file.
pub struct Encryption {
    writer: Option<StreamWriter<Output>>,
    output: Output,
}

impl Encryption {
    /// Adds bytes of the backup, and returns the next bytes of the file.
    pub fn update(&mut self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        match &mut self.writer {
            Some(writer) => writer.write_all(bytes).map(|()| self.output.take()),
            None => Ok(bytes.to_vec()),
        }
    }

    /// Returns the last bytes of the file.
    pub fn finish(self) -> io::Result<Vec<u8>> {
        self.writer.map(StreamWriter::finish).transpose()?;
        Ok(self.output.take())
    }
}

/// The private keys with which to decrypt a backup.
#[derive(Default)]
pub struct Identities(Vec<Box<dyn age::Identity + Send + Sync>>);

impl Identities {
    /// Parses a file that `age-keygen` has written.
    pub fn parse(file: &[u8]) -> Result<Identities, InvalidKey> {
        let file = IdentityFile::from_buffer(file).ok();
        let keys = file.and_then(|file| file.into_identities().ok());
        let expected = "expected a private key (AGE-SECRET-KEY-1...), as `age-keygen` writes it";
        keys.filter(|keys| !keys.is_empty())
            .map(Identities)
            .ok_or(InvalidKey(expected))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn decrypt<R: Read>(&self, file: R) -> io::Result<impl Read + use<R>> {
        let keys = self.0.iter().map(|key| &**key as &dyn age::Identity);
        let reader = Decryptor::new(file).and_then(|decryptor| decryptor.decrypt(keys));
        reader.map_err(|error| io::Error::other(format!("cannot decrypt the backup: {error}")))
    }
}
