//! A compact encoding of keys and values in key order. Each key omits the prefix that it shares with
//! the one before it.
//!
//! ```text
//! pair   varint shared | varint unshared | varint value length | key[shared..] | value
//! ```

use crate::bytes::{Reader, Truncated, put_varint};

/// Encodes pairs.
#[derive(Debug, Default)]
pub struct SortedWriter {
    bytes: Vec<u8>,
    last_key: Vec<u8>,
}

impl SortedWriter {
    /// Appends a pair.
    #[inline]
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        let shared = self.last_key.iter().zip(key).take_while(|(a, b)| a == b).count();
        let (_, unshared) = key.split_at(shared);
        for number in [shared, unshared.len(), value.len()] {
            put_varint(&mut self.bytes, number as u64);
        }
        self.bytes.extend_from_slice(unshared);
        self.bytes.extend_from_slice(value);
        self.last_key.truncate(shared);
        self.last_key.extend_from_slice(unshared);
    }

    /// The size of the encoded pairs.
    #[inline]
    pub fn size_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the encoded pairs, and starts again.
    pub fn take(&mut self) -> Vec<u8> {
        self.last_key.clear();
        std::mem::take(&mut self.bytes)
    }
}

/// A cursor over encoded pairs. It starts before the first.
#[derive(Debug, Default)]
pub struct SortedReader {
    bytes: Vec<u8>,
    key: Vec<u8>,
    /// The position of the current value. The next pair follows it.
    value: std::ops::Range<usize>,
}

impl SortedReader {
    /// Reads the output of a `SortedWriter`.
    pub fn new(bytes: Vec<u8>) -> Self {
        Self { bytes, ..Self::default() }
    }

    /// Moves to the next pair, and returns whether there is one.
    #[inline]
    pub fn advance(&mut self) -> Result<bool, Truncated> {
        let at = self.value.end;
        let mut reader = Reader::new(self.bytes.get(at..).unwrap_or_default());
        if reader.is_empty() {
            return Ok(false);
        }
        let shared = reader.varint()? as usize;
        let (unshared, value_len) = (reader.varint()? as usize, reader.varint()? as usize);
        if shared > self.key.len() {
            return Err(Truncated { at, missing: shared - self.key.len() });
        }
        self.key.truncate(shared);
        self.key.extend_from_slice(reader.take(unshared)?);
        let start = at + reader.position();
        self.value = start..start + reader.take(value_len)?.len();
        Ok(true)
    }

    /// The current key.
    #[inline]
    pub fn key(&self) -> &[u8] {
        &self.key
    }

    /// The current value.
    #[inline]
    pub fn value(&self) -> &[u8] {
        self.bytes.get(self.value.clone()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Pair = (Vec<u8>, Vec<u8>);

    fn read(bytes: &[u8]) -> Result<Vec<Pair>, Truncated> {
        let (mut reader, mut pairs) = (SortedReader::new(bytes.to_vec()), Vec::new());
        while reader.advance()? {
            pairs.push((reader.key().to_vec(), reader.value().to_vec()));
        }
        Ok(pairs)
    }

    #[test]
    fn pairs_have_these_bytes_and_damaged_ones_are_refused() {
        let pairs = [(b"ab".to_vec(), b"1".to_vec()), (b"ac".to_vec(), vec![7; 200])];
        let mut writer = SortedWriter::default();
        for (key, value) in &pairs {
            writer.push(key, value);
        }
        let bytes = writer.take();
        assert_eq!(bytes[..11], *b"\x00\x02\x01ab1\x01\x01\xC8\x01c");
        assert_eq!(read(&bytes), Ok(pairs.to_vec()));
        assert!((1..bytes.len()).all(|cut| read(&bytes[..cut]).is_ok() == (cut == 6)));
        assert!(read(&bytes[6..]).is_err(), "the first key shares nothing");
    }
}
