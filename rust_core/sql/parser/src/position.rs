//! Converts the byte offsets of a syntax tree to the positions that errors show.

/// The 1-based position, in characters, of a byte offset of `text`: field P of an error.
///
/// An offset below zero (the grammar's "unknown") has position 0, which is "absent".
pub fn position_of(text: &str, byte_offset: i32) -> u32 {
    let Ok(offset) = usize::try_from(byte_offset) else { return 0 };
    let before = text.char_indices().take_while(|(at, _)| *at < offset).count();
    u32::try_from(before + 1).unwrap_or(0)
}
