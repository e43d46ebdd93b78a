//! The packed write batch: one encoding for the log, for memory and between crates.
//!
//! ```text
//! op   kind u8 | flags u8 (0) | keyspace u16 | key_len u32 | value_len u32 | key | value
//! ```
//!
//! Little endian. Kinds: 1 put, 2 delete (without a value). A later operation of a batch wins over
//! an earlier one. In a versioned keyspace the key ends in `be64(!timestamp)` and a delete is the
//! tombstone of that timestamp.

use phantom_base::bytes::{Reader, Truncated};

use crate::{Error, Keyspace, OpKind, Result};

/// The maximum key length in bytes, timestamp included.
pub const KEY_BYTES_MAX: usize = u16::MAX as usize;
/// The maximum value length in bytes.
pub const VALUE_BYTES_MAX: usize = 76 << 20;
/// The maximum batch size in bytes, so that its log record fits in a segment of its own.
pub const BATCH_BYTES_MAX: usize = 88 << 20;

/// The size of an operation's header in bytes.
pub const OP_HEADER_BYTES: usize = 12;

/// One operation of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Op<'a> {
    /// Whether it is a put or a delete.
    pub kind: OpKind,
    /// The keyspace that it writes to.
    pub keyspace: Keyspace,
    /// The storage key, with its timestamp if versioned.
    pub key: &'a [u8],
    /// The value; empty for a delete.
    pub value: &'a [u8],
}

impl Op<'_> {
    /// The timestamp of the version. Only meaningful in a versioned keyspace.
    pub fn timestamp(&self) -> u64 {
        crate::key::split(self.key).1
    }
}

/// Builds a packed batch.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    bytes: Vec<u8>,
    /// Where the first operation begins.
    start: usize,
    count: u32,
}

impl Batch {
    /// An empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty batch that appends its operations to `head`, in the same buffer.
    pub fn behind(head: Vec<u8>) -> Self {
        Self { start: head.len(), bytes: head, count: 0 }
    }

    /// Returns the buffer: the `head` given to `behind`, if any, then the packed operations.
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// Makes room for this many more bytes of operations.
    pub fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve(bytes);
    }

    /// Adds a put.
    pub fn put(&mut self, keyspace: Keyspace, key: &[u8], value: &[u8]) -> &mut Self {
        self.push(OpKind::Put, keyspace, key, None, value)
    }

    /// Adds a delete.
    pub fn delete(&mut self, keyspace: Keyspace, key: &[u8]) -> &mut Self {
        self.push(OpKind::Delete, keyspace, key, None, &[])
    }

    /// Adds a put in a versioned keyspace, appending the timestamp to the key.
    pub fn put_at(&mut self, keyspace: Keyspace, key: &[u8], ts: u64, value: &[u8]) -> &mut Self {
        self.push(OpKind::Put, keyspace, key, Some(ts), value)
    }

    /// Like `put_at`, for a key and a value that each come in two parts.
    #[inline]
    pub fn put_parts_at(
        &mut self,
        keyspace: Keyspace,
        key: [&[u8]; 2],
        ts: u64,
        value: [&[u8]; 2],
    ) {
        let len = |parts: [&[u8]; 2]| parts[0].len() + parts[1].len();
        self.push_header(OpKind::Put, keyspace, len(key) + 8, len(value));
        for part in [key[0], key[1], &(!ts).to_be_bytes(), value[0], value[1]] {
            self.bytes.extend_from_slice(part);
        }
    }

    /// Like `put_at`, for a value that begins with `head`. The caller must insert its other `rest_bytes`
    /// at the present end of the buffer.
    pub fn put_head_at(
        &mut self,
        keyspace: Keyspace,
        key: &[u8],
        ts: u64,
        head: &[u8],
        rest_bytes: usize,
    ) {
        self.push_header(OpKind::Put, keyspace, key.len() + 8, head.len() + rest_bytes);
        for part in [key, &(!ts).to_be_bytes(), head] {
            self.bytes.extend_from_slice(part);
        }
    }

    /// Adds the tombstone of a timestamp in a versioned keyspace.
    pub fn delete_at(&mut self, keyspace: Keyspace, key: &[u8], ts: u64) -> &mut Self {
        self.push(OpKind::Delete, keyspace, key, Some(ts), &[])
    }

    /// The packed form.
    pub fn bytes(&self) -> &[u8] {
        self.bytes.get(self.start..).expect("the batch starts within the buffer")
    }

    /// The size of the buffer in bytes, with the `head` given to `behind`.
    pub fn buffer_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The number of operations.
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Whether the batch has no operations.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Removes all operations and keeps the allocation.
    pub fn clear(&mut self) {
        self.bytes.truncate(self.start);
        self.count = 0;
    }

    fn push(
        &mut self,
        kind: OpKind,
        keyspace: Keyspace,
        key: &[u8],
        ts: Option<u64>,
        value: &[u8],
    ) -> &mut Self {
        let key_len = key.len() + if ts.is_some() { 8 } else { 0 };
        self.push_header(kind, keyspace, key_len, value.len());
        self.bytes.extend_from_slice(key);
        if let Some(ts) = ts {
            self.bytes.extend_from_slice(&(!ts).to_be_bytes());
        }
        self.bytes.extend_from_slice(value);
        self
    }

    #[inline]
    fn push_header(&mut self, kind: OpKind, keyspace: Keyspace, key_len: usize, value_len: usize) {
        self.bytes.reserve(OP_HEADER_BYTES + key_len + value_len);
        self.bytes.extend_from_slice(&[kind as u8, 0]);
        self.bytes.extend_from_slice(&keyspace.0.to_le_bytes());
        self.bytes.extend_from_slice(&(key_len as u32).to_le_bytes());
        self.bytes.extend_from_slice(&(value_len as u32).to_le_bytes());
        self.count += 1;
    }
}

/// The size of the whole operations at the front of `packed`, which may end inside one. Counting
/// stops once `enough` bytes are reached.
pub fn whole_ops_bytes(packed: &[u8], enough: usize) -> Result<usize> {
    let mut ops = Ops::new(packed);
    let mut bytes = 0;
    while bytes < enough && ops.read().is_ok() {
        bytes = ops.0.position();
    }
    let limit = OP_HEADER_BYTES + KEY_BYTES_MAX + VALUE_BYTES_MAX;
    if bytes == 0 && packed.len() > limit {
        return Err(Error::TooLarge { what: "an operation", bytes: packed.len(), limit });
    }
    Ok(bytes)
}

/// Compresses packed operations into an LZ4 block, followed by their length, u32. If a sample of
/// them shrinks by less than an eighth, they stay as they are, followed by a length of 0.
pub fn compress_ops(packed: Vec<u8>) -> Vec<u8> {
    const SAMPLE_BYTES: usize = 32 << 10;
    let sample = packed.as_chunks::<SAMPLE_BYTES>().0.get(packed.len() / SAMPLE_BYTES / 2);
    let is_dense = |sample: &[u8; SAMPLE_BYTES]| {
        lz4_flex::block::compress(sample).len() > SAMPLE_BYTES / 8 * 7
    };
    let (length, mut bytes) = if packed.is_empty() || sample.is_some_and(is_dense) {
        (0, packed)
    } else {
        (packed.len() as u32, lz4_flex::block::compress(&packed))
    };
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes
}

/// Reverses `compress_ops`.
pub fn decompress_ops(compressed: &[u8]) -> Result<Vec<u8>> {
    let packed = compressed.split_last_chunk().and_then(|(block, length)| {
        match u32::from_le_bytes(*length) as usize {
            0 => Some(block.to_vec()),
            length if length > BATCH_BYTES_MAX => None,
            length => lz4_flex::block::decompress(block, length)
                .ok()
                .filter(|bytes| bytes.len() == length),
        }
    });
    packed.ok_or_else(|| Error::InvalidArgument { what: "a batch does not decompress".into() })
}

/// An iterator over packed operations. It validates them, since the bytes may be malformed.
#[derive(Clone, Debug)]
pub struct Ops<'a>(Reader<'a>);

impl<'a> Ops<'a> {
    /// Starts at the first operation.
    pub fn new(packed: &'a [u8]) -> Self {
        Self(Reader::new(packed))
    }

    /// The offset of the next operation.
    #[inline]
    pub fn position(&self) -> usize {
        self.0.position()
    }

    /// Reads an operation. Also returns the stored code of its kind, or 0 if it has unknown flags.
    #[inline]
    fn read(&mut self) -> std::result::Result<(u8, Op<'a>), Truncated> {
        let [kind, flags, s0, s1, k0, k1, k2, k3, value_len @ ..] = self.0.array::<12>()?;
        let keyspace = Keyspace(u16::from_le_bytes([s0, s1]));
        let key = self.0.take(u32::from_le_bytes([k0, k1, k2, k3]) as usize)?;
        let value = self.0.take(u32::from_le_bytes(value_len) as usize)?;
        let code = if flags == 0 { kind } else { 0 };
        let kind = if kind == OpKind::Delete as u8 { OpKind::Delete } else { OpKind::Put };
        Ok((code, Op { kind, keyspace, key, value }))
    }
}

impl<'a> Iterator for Ops<'a> {
    type Item = Result<Op<'a>>;

    // Every replica walks each batch several times, from several crates.
    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let at = self.0.position();
        Some(match self.read() {
            Ok((1, op)) => Ok(op),
            Ok((2, op)) if op.value.is_empty() => Ok(op),
            other => Err(malformed(at, other.err())),
        })
    }
}

#[cold]
fn malformed(at: usize, truncated: Option<Truncated>) -> Error {
    match truncated {
        None => Error::Unsupported {
            what: format!("the operation at byte {at} of a batch has an unknown kind"),
        },
        Some(truncated) => {
            Error::InvalidArgument { what: format!("a packed batch is cut short: {truncated}") }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_operations_round_trip() {
        let mut batch = Batch::new();
        batch.put(Keyspace(9), b"k", b"v").delete_at(Keyspace(1), b"row", 7);
        let ops: Vec<_> = Ops::new(batch.bytes()).collect::<Result<_>>().unwrap();
        assert_eq!(ops[0], Op { kind: OpKind::Put, keyspace: Keyspace(9), key: b"k", value: b"v" });
        assert_eq!(ops[1].key, [b"row".as_slice(), &(!7u64).to_be_bytes()].concat());
        assert_eq!((ops[1].kind, batch.count()), (OpKind::Delete, 2));
    }

    #[test]
    fn damaged_batches_are_refused_and_never_panic() {
        let mut batch = Batch::new();
        batch.put(Keyspace(1), b"key", b"value").delete(Keyspace(1), b"key");
        for cut in 1..batch.bytes().len() {
            let ops = Ops::new(&batch.bytes()[..cut]);
            assert!(ops.clone().any(|op| op.is_err()) || cut == 20, "cut at {cut}");
        }
        let mut unknown = batch.bytes().to_vec();
        unknown[0] = 3;
        assert!(Ops::new(&unknown).any(|op| op.is_err()));
    }
}
