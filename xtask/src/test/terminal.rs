//! Writes to a pipe or terminal that tests share with this process.
//!
//! Node.js makes the streams that it inherits non-blocking, and leaves them so if it is killed. That holds for all processes that have the
//! stream, and a long write then fails as soon as the pipe is full.

use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;

/// A stream that is made blocking again before each write.
pub struct Blocking<W>(pub W);

impl<W: AsFd> Blocking<W> {
    fn patiently<T>(&mut self, write: impl Fn(&mut W) -> io::Result<T>) -> io::Result<T> {
        loop {
            fcntl_setfl(&self.0, fcntl_getfl(&self.0)? - OFlags::NONBLOCK)?;
            match write(&mut self.0) {
                // Another process has changed it meanwhile.
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                written => return written,
            }
        }
    }
}

impl<W: AsFd + Write> Write for Blocking<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.patiently(|stream| stream.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.patiently(Write::flush)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_than_a_pipe_holds_is_written_although_it_was_non_blocking() {
        let (mut reader, writer) = io::pipe().expect("a pipe");
        fcntl_setfl(&writer, OFlags::NONBLOCK).expect("it is set");
        let read = std::thread::spawn(move || io::copy(&mut reader, &mut io::sink()));
        let mut stream = Blocking(writer);
        stream.write_all(&vec![0; 4 << 20]).expect("it waits");
        let flags = fcntl_getfl(&stream.0).expect("it is open");
        assert!(!flags.contains(OFlags::NONBLOCK));
        drop(stream);
        assert_eq!(read.join().expect("it ends").expect("it reads"), 4 << 20);
    }
}
