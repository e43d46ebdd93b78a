//! The encoding of the replies that this module writes itself.

/// The reply of a command that has succeeded.
pub const OK: &[u8] = b"+OK\r\n";
/// The reply to PING.
pub const PONG: &[u8] = b"+PONG\r\n";
/// The error of a command on a key of another type.
pub const WRONG_TYPE: &[u8] =
    b"-WRONGTYPE Operation against a key holding the wrong kind of value\r\n";

/// Writes a line of a type's marker and a number: an integer, or the length of an array or string.
pub fn number(out: &mut Vec<u8>, marker: u8, number: i64) {
    out.push(marker);
    if number < 0 {
        out.push(b'-');
    }
    let (mut digits, mut at, mut rest) = ([0; 20], 20, number.unsigned_abs());
    while at == digits.len() || rest > 0 {
        at -= 1;
        digits[at] = b'0' + (rest % 10) as u8;
        rest /= 10;
    }
    out.extend_from_slice(&digits[at..]);
    out.extend_from_slice(b"\r\n");
}

/// Writes the length of an array or a bulk string.
pub fn length(out: &mut Vec<u8>, marker: u8, length: usize) {
    number(out, marker, (length as u64).cast_signed());
}

/// Writes a bulk string, or null.
pub fn bulk(out: &mut Vec<u8>, value: Option<&[u8]>, is_resp3: bool) {
    let Some(value) = value else {
        return out.extend_from_slice(if is_resp3 { b"_\r\n" } else { b"$-1\r\n" });
    };
    out.reserve(value.len() + 16);
    length(out, b'$', value.len());
    out.extend_from_slice(value);
    out.extend_from_slice(b"\r\n");
}

/// Writes an error. Line breaks in `text` become spaces, so that it stays one reply.
pub fn error(out: &mut Vec<u8>, text: &str) {
    out.push(b'-');
    out.extend(text.bytes().map(|byte| if b"\r\n".contains(&byte) { b' ' } else { byte }));
    out.extend_from_slice(b"\r\n");
}
