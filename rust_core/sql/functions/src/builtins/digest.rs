//! Digests and hashes: MD5, SHA-1, SHA-2, and the hash of PostgreSQL's hash tables.

use std::fmt::Write as _;

use md5::Md5;
use sha1::Sha1;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use super::definition::{Function, function};
use super::lanes::{Bytes, Int4, Int8, Text, by_row};

/// A cryptographic hash function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Algorithm {
    Md5,
    Sha1,
    Sha224,
    Sha256,
    Sha384,
    Sha512,
}

impl Algorithm {
    /// The algorithm with this lower-case name, as OpenSSL spells it.
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "md5" => Self::Md5,
            "sha1" | "sha-1" => Self::Sha1,
            "sha224" | "sha-224" => Self::Sha224,
            "sha256" | "sha-256" => Self::Sha256,
            "sha384" | "sha-384" => Self::Sha384,
            "sha512" | "sha-512" => Self::Sha512,
            _ => return None,
        })
    }

    pub fn block_bytes(self) -> usize {
        if matches!(self, Self::Sha384 | Self::Sha512) { 128 } else { 64 }
    }

    /// The digest of the concatenation of `parts`.
    pub fn digest(self, parts: &[&[u8]]) -> Vec<u8> {
        fn of<D: Digest>(parts: &[&[u8]]) -> Vec<u8> {
            parts.iter().fold(D::new(), D::chain_update).finalize().to_vec()
        }
        match self {
            Self::Md5 => of::<Md5>(parts),
            Self::Sha1 => of::<Sha1>(parts),
            Self::Sha224 => of::<Sha224>(parts),
            Self::Sha256 => of::<Sha256>(parts),
            Self::Sha384 => of::<Sha384>(parts),
            Self::Sha512 => of::<Sha512>(parts),
        }
    }
}

/// Bob Jenkins's lookup3 as PostgreSQL uses it on little-endian machines. With seed 0, the low half is
/// the 32-bit hash.
pub(super) fn lookup3(bytes: &[u8], seed: u64) -> u64 {
    fn add(state: &mut [u32; 3], block: &[u8]) {
        for (word, bytes) in state.iter_mut().zip(block.as_chunks().0) {
            *word = word.wrapping_add(u32::from_le_bytes(*bytes));
        }
    }
    fn mix(state: &mut [u32; 3]) {
        for (round, bits) in [4, 6, 8, 16, 19, 4].into_iter().enumerate() {
            let [a, b, c] = [round % 3, (round + 1) % 3, (round + 2) % 3];
            state[a] = state[a].wrapping_sub(state[c]) ^ state[c].rotate_left(bits);
            state[c] = state[c].wrapping_add(state[b]);
        }
    }
    let mut state = [0x9E37_79B9_u32.wrapping_add(bytes.len() as u32).wrapping_add(3_923_095); 3];
    if seed != 0 {
        add(&mut state, &seed.rotate_left(32).to_le_bytes());
        mix(&mut state);
    }
    let (blocks, rest) = bytes.as_chunks::<12>();
    for block in blocks {
        add(&mut state, block);
        mix(&mut state);
    }
    // The lowest byte of the last word stays 0.
    let mut last = [0; 12];
    for (at, byte) in rest.iter().enumerate() {
        last[at + usize::from(at >= 8)] = *byte;
    }
    add(&mut state, &last);
    for (round, bits) in [14, 11, 25, 16, 4, 14, 24].into_iter().enumerate() {
        let (to, from) = ((round + 2) % 3, (round + 1) % 3);
        state[to] = (state[to] ^ state[from]).wrapping_sub(state[from].rotate_left(bits));
    }
    u64::from(state[1]) << 32 | u64::from(state[2])
}

fn hex_md5(bytes: &[u8]) -> String {
    Md5::digest(bytes).iter().fold(String::with_capacity(32), |mut out, byte| {
        write!(out, "{byte:02x}").expect("writing to a String cannot fail");
        out
    })
}

by_row! {
    HASHTEXT(Text) -> Int4 = |text| Ok((lookup3(text.as_bytes(), 0) as u32).cast_signed());
    HASHTEXTEXTENDED(Text, Int8) -> Int8 =
        |text, seed| Ok(lookup3(text.as_bytes(), seed.cast_unsigned()).cast_signed());
    MD5_TEXT(Text) -> Text = |text| Ok(hex_md5(text.as_bytes()));
    MD5_BYTES(Bytes) -> Text = |bytes| Ok(hex_md5(bytes));
    SHA224(Bytes) -> Bytes = |bytes| Ok(Sha224::digest(bytes).as_slice().into());
    SHA256(Bytes) -> Bytes = |bytes| Ok(Sha256::digest(bytes).as_slice().into());
    SHA384(Bytes) -> Bytes = |bytes| Ok(Sha384::digest(bytes).as_slice().into());
    SHA512(Bytes) -> Bytes = |bytes| Ok(Sha512::digest(bytes).as_slice().into());
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("hashtext(text)", HASHTEXT),
    function("hashtextextended(text, int8)", HASHTEXTEXTENDED),
    function("md5(text)", MD5_TEXT),
    function("md5(bytea)", MD5_BYTES),
    function("sha224(bytea)", SHA224),
    function("sha256(bytea)", SHA256),
    function("sha384(bytea)", SHA384),
    function("sha512(bytea)", SHA512),
];
