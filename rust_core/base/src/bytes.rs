//! Reading fixed-width integers and counted bytes from a slice, without a panic on short input.
//!
//! Little endian is the default (our files and frames); the `_be` forms are for keys that must
//! sort and for PostgreSQL's wire protocol.

/// The input ended before the value did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("input ends {missing} bytes early at offset {at}")]
pub struct Truncated {
    /// Where the read began, in bytes from the start of the slice.
    pub at: usize,
    /// How many bytes were missing.
    pub missing: usize,
}

/// Appends a number with seven bits to a byte, lowest first. The top bit is set while more follow.
#[inline]
pub fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// A cursor over borrowed bytes. Every read may fail, and none panics.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    whole: &'a [u8],
    at: usize,
}

macro_rules! integers {
    ($($le:ident $be:ident $ty:ty),+) => { $(
        /// The next integer, little endian.
        pub fn $le(&mut self) -> Result<$ty, Truncated> {
            self.array().map(<$ty>::from_le_bytes)
        }

        /// The next integer, big endian.
        pub fn $be(&mut self) -> Result<$ty, Truncated> {
            self.array().map(<$ty>::from_be_bytes)
        }
    )+ };
}

impl<'a> Reader<'a> {
    /// Starts at the first byte of `whole`.
    pub fn new(whole: &'a [u8]) -> Self {
        Self { whole, at: 0 }
    }

    /// How many bytes were read.
    pub fn position(&self) -> usize {
        self.at
    }

    /// The bytes that have not been read yet.
    pub fn rest(&self) -> &'a [u8] {
        self.whole.get(self.at..).unwrap_or_default()
    }

    /// Whether everything was read.
    pub fn is_empty(&self) -> bool {
        self.rest().is_empty()
    }

    /// The next `n` bytes.
    pub fn take(&mut self, n: usize) -> Result<&'a [u8], Truncated> {
        let rest = self.rest();
        let taken =
            rest.get(..n).ok_or_else(|| Truncated { at: self.at, missing: n - rest.len() })?;
        self.at += n;
        Ok(taken)
    }

    /// The next `N` bytes as an array.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Truncated> {
        self.take(N).map(|bytes| bytes.try_into().expect("take returns as many bytes as asked"))
    }

    /// The next byte.
    pub fn u8(&mut self) -> Result<u8, Truncated> {
        self.array::<1>().map(|[byte]| byte)
    }

    /// The next number that `put_varint` wrote.
    #[inline]
    pub fn varint(&mut self) -> Result<u64, Truncated> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.u8()?;
            number |= u64::from(byte & 0x7F) << shift;
            if byte < 0x80 {
                break;
            }
        }
        Ok(number)
    }

    integers!(u16 u16_be u16, u32 u32_be u32, u64 u64_be u64, i16 i16_be i16, i32 i32_be i32, i64 i64_be i64);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_advances_and_reports_missing_bytes() {
        let mut reader = Reader::new(&[1, 2, 0, 0, 3, 9]);
        assert_eq!(reader.u8(), Ok(1));
        assert_eq!(reader.u16(), Ok(2));
        assert_eq!(reader.u16_be(), Ok(3));
        assert_eq!(reader.u32(), Err(Truncated { at: 5, missing: 3 }));
        assert_eq!(reader.rest(), &[9]);
    }
}
