//! For tests: compares a codec with the bytes that earlier releases wrote.

use std::fmt::{Debug, Write};

/// Checks that each value has the bytes on its line of `recorded`, which are in hexadecimal. Those
/// bytes must decode to the value, and no proper prefix of them may decode.
pub fn assert_golden<T: Debug, E: Debug>(
    recorded: &str,
    values: &[T],
    encode: impl Fn(&T) -> Vec<u8>,
    decode: impl Fn(&[u8]) -> Result<T, E>,
) {
    assert_eq!(recorded.lines().count(), values.len(), "each value has one line");
    for (line, value) in recorded.lines().zip(values) {
        let bytes = encode(value);
        let mut hex = String::new();
        for byte in &bytes {
            write!(hex, "{byte:02x}").expect("writing to a String cannot fail");
        }
        assert_eq!(hex, line, "the bytes of {value:?}");

        let decoded = decode(&bytes).expect("recorded bytes decode");
        assert_eq!(format!("{decoded:?}"), format!("{value:?}"));
        assert!((0..bytes.len()).all(|end| decode(&bytes[..end]).is_err()), "a prefix of {line}");
    }
}
