//! Datagrams in flight.

/// A pool of numbered buffers for datagrams in flight. A buffer is reused after its datagram arrives.
#[derive(Clone, Debug, Default)]
pub struct Datagrams {
    buffers: Vec<Vec<u8>>,
    free: Vec<u32>,
}

impl Datagrams {
    /// Stores a copy of `bytes`, and returns the buffer's number.
    #[inline]
    pub fn keep(&mut self, bytes: &[u8]) -> u32 {
        let name = match self.free.pop() {
            Some(name) => name,
            None => {
                self.buffers.push(Vec::new());
                self.buffers.len() as u32 - 1
            }
        };
        let buffer = &mut self.buffers[name as usize];
        buffer.clear();
        buffer.extend_from_slice(bytes);
        name
    }

    /// Takes a buffer out of the pool. The caller must give it back.
    #[inline]
    pub fn take(&mut self, name: u32) -> Vec<u8> {
        std::mem::take(&mut self.buffers[name as usize])
    }

    /// Returns a buffer to the pool for reuse.
    #[inline]
    pub fn give_back(&mut self, name: u32, buffer: Vec<u8>) {
        self.buffers[name as usize] = buffer;
        self.free.push(name);
    }

    /// Returns the number of datagrams in flight.
    pub fn len(&self) -> usize {
        self.buffers.len() - self.free.len()
    }

    /// Returns whether no datagram is in flight.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the memory used by the buffers in bytes, including free ones.
    pub fn bytes(&self) -> usize {
        let buffers: usize = self.buffers.iter().map(Vec::capacity).sum();
        buffers + self.buffers.capacity() * size_of::<Vec<u8>>() + self.free.capacity() * 4
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returned_buffers_are_reused() {
        let mut datagrams = Datagrams::default();
        let a = datagrams.keep(b"a");
        let b = datagrams.keep(b"bb");
        assert_eq!(datagrams.len(), 2);
        let buffer = datagrams.take(a);
        assert_eq!(buffer, b"a");
        datagrams.give_back(a, buffer);
        assert_eq!(datagrams.keep(b"ccc"), a);
        assert_eq!(datagrams.take(a), b"ccc");
        assert_eq!(datagrams.take(b), b"bb");
    }
}
