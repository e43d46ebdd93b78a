//! Frames: the on-disk form of records, with a checksum that also proves their position.
//!
//! ```text
//! file     header 64 B, then pages of 32 KiB; a frame lies in one page; a rest under 24 B is zero
//! frame    crc32c u32 | length u16 | part u8 | kind u8 | lsn u64 | durable u64 | payload
//! part     1 whole, 2 first, 3 middle, 4 last
//! ```
//!
//! Little endian. The crc is seeded with the database id and covers the rest of the frame. `lsn` is
//! the frame's own address (the file's base plus the offset), so stale, misdirected or foreign
//! bytes never verify. `durable` is the log's durable address when the frame was encoded. If a
//! later frame has one beyond some damaged bytes, the damage is corruption and not a torn write.
//!
//! The manifest uses the same frames. This module does not interpret payloads.

use std::borrow::Cow;

use phantom_base::Lsn;
use phantom_base::bytes::Reader;

/// The page size in bytes.
pub const PAGE: u64 = 32 << 10;
/// The size of a frame header in bytes.
pub const FRAME_HEADER: u64 = 24;

const WHOLE: u8 = 1;
const FIRST: u8 = 2;
const MIDDLE: u8 = 3;
const LAST: u8 = 4;

/// The encoder and decoder for the frames of one file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Framing {
    seed: u32,
    /// The address of the file's first byte.
    pub base: Lsn,
}

/// A frame that verified.
struct Frame<'a> {
    part: u8,
    kind: u8,
    durable: Lsn,
    payload: &'a [u8],
    /// The offset just past the frame.
    end: u64,
}

/// A record whose frames passed verification.
#[derive(Debug, PartialEq, Eq)]
pub struct Framed<'a> {
    /// The record kind.
    pub kind: u8,
    /// The offset of its first frame.
    pub at: u64,
    /// The offset just past its last frame.
    pub end: u64,
    /// Its content.
    pub payload: Cow<'a, [u8]>,
}

/// The result of decoding at an offset.
#[derive(Debug, PartialEq, Eq)]
pub enum Decoded<'a> {
    /// A record.
    Record(Framed<'a>),
    /// The end of the file, with no byte left over.
    End,
    /// The bytes at this offset are not a valid frame.
    Bad(u64),
}

impl Framing {
    /// The framing of the file whose first byte has the address `base`.
    pub fn new(database: &[u8; 16], base: Lsn) -> Self {
        Self { seed: crc32c::crc32c(database), base }
    }

    /// Appends a record's frames to `out`, whose end has the file offset `at`. Returns the offset of
    /// its first frame.
    pub fn encode(
        &self,
        out: &mut Vec<u8>,
        at: u64,
        durable: Lsn,
        kind: u8,
        payload: &[u8],
    ) -> u64 {
        let (mut at, mut rest, mut start) = (at, payload, None);
        loop {
            // Pad the rest of the page if no header fits.
            let free_space = PAGE - at % PAGE;
            if free_space < FRAME_HEADER {
                out.resize(out.len() + free_space as usize, 0);
                at += free_space;
                continue;
            }

            // A frame never crosses a page, so split the payload at the page's end.
            let (piece, later) =
                rest.split_at(rest.len().min((free_space - FRAME_HEADER) as usize));
            let part = match (start.is_none(), later.is_empty()) {
                (true, true) => WHOLE,
                (true, false) => FIRST,
                (false, false) => MIDDLE,
                (false, true) => LAST,
            };
            start = start.or(Some(at));
            self.encode_frame(out, at, durable, [part, kind], piece);
            at += FRAME_HEADER + piece.len() as u64;
            rest = later;
            if let (Some(start), true) = (start, rest.is_empty()) {
                return start;
            }
        }
    }

    fn encode_frame(
        &self,
        out: &mut Vec<u8>,
        at: u64,
        durable: Lsn,
        part_and_kind: [u8; 2],
        piece: &[u8],
    ) {
        let mut header = [0; FRAME_HEADER as usize];
        header[4..6].copy_from_slice(&(piece.len() as u16).to_le_bytes());
        header[6..8].copy_from_slice(&part_and_kind);
        header[8..16].copy_from_slice(&(self.base.0 + at).to_le_bytes());
        header[16..24].copy_from_slice(&durable.0.to_le_bytes());
        let crc = crc32c::crc32c_append(crc32c::crc32c_append(self.seed, &header[4..]), piece);
        header[..4].copy_from_slice(&crc.to_le_bytes());
        out.extend_from_slice(&header);
        out.extend_from_slice(piece);
    }

    /// Reads the record at `at`; `bytes` is the file from its first byte on.
    pub fn decode<'a>(&self, bytes: &'a [u8], at: u64) -> Decoded<'a> {
        let (mut at, mut start, mut assembled) = (at, None, Vec::new());
        loop {
            let rest = bytes.get(at as usize..).unwrap_or_default();
            if rest.is_empty() && start.is_none() {
                return Decoded::End;
            }

            // A gap too small for a header must be zero padding.
            let free_space = PAGE - at % PAGE;
            if free_space < FRAME_HEADER {
                match rest.get(..free_space as usize) {
                    Some(gap) if gap.iter().all(|byte| *byte == 0) => at += free_space,
                    _ => return Decoded::Bad(at),
                }
                continue;
            }

            // A record is one whole frame, or a sequence of pieces of the same kind.
            let Some(frame) = self.frame(bytes, at) else { return Decoded::Bad(at) };
            let (kind, end) = (frame.kind, frame.end);
            match (frame.part, start) {
                (WHOLE, None) => {
                    let payload = Cow::Borrowed(frame.payload);
                    return Decoded::Record(Framed { kind, at, end, payload });
                }
                (FIRST, None) => start = Some((at, kind)),
                (MIDDLE, Some((_, first_kind))) if first_kind == kind => {}
                (LAST, Some((at, first_kind))) if first_kind == kind => {
                    assembled.extend_from_slice(frame.payload);
                    return Decoded::Record(Framed {
                        kind,
                        at,
                        end,
                        payload: Cow::Owned(assembled),
                    });
                }
                _ => return Decoded::Bad(at),
            }
            assembled.extend_from_slice(frame.payload);
            at = end;
        }
    }

    fn frame<'a>(&self, bytes: &'a [u8], at: u64) -> Option<Frame<'a>> {
        let rest = bytes.get(at as usize..)?;
        let mut reader = Reader::new(rest);
        let crc = reader.u32().ok()?;
        let length = reader.u16().ok()?;
        let [part, kind] = reader.array().ok()?;
        let (lsn, durable) = (reader.u64().ok()?, reader.u64().ok()?);
        let end = at + FRAME_HEADER + u64::from(length);
        if lsn != self.base.0 + at || end > (at / PAGE + 1) * PAGE {
            return None;
        }
        let covered = rest.get(4..FRAME_HEADER as usize + usize::from(length))?;
        if crc32c::crc32c_append(self.seed, covered) != crc {
            return None;
        }
        let payload = covered.get(FRAME_HEADER as usize - 4..)?;
        Some(Frame { part, kind, durable: Lsn(durable), payload, end })
    }

    /// Whether a later frame proves that the bytes at `bad` were once durable.
    pub fn proves_durable(&self, bytes: &[u8], bad: u64) -> bool {
        let lost = Lsn(self.base.0 + bad);
        let mut frames = self.candidate_offsets(bytes, bad).filter_map(|at| self.frame(bytes, at));
        frames.any(|frame| frame.durable > lost)
    }

    /// The offset up to which the file was durable when the frame at `at` was encoded.
    pub fn durable_before(&self, bytes: &[u8], at: u64) -> u64 {
        self.frame(bytes, at).map_or(0, |frame| frame.durable.0.saturating_sub(self.base.0).min(at))
    }

    /// Whether there is a valid frame at or after `from`. Old frames of a recycled file do not
    /// count.
    pub fn has_frame_from(&self, bytes: &[u8], from: u64) -> bool {
        self.candidate_offsets(bytes, from).any(|at| self.frame(bytes, at).is_some())
    }

    /// The end offset of the last frame at or after `from`, whether complete or torn.
    pub fn last_frame_end(&self, bytes: &[u8], from: u64) -> Option<u64> {
        let ends = self.candidate_offsets(bytes, from).map(|at| {
            let length = bytes.get(at as usize + 4..).and_then(|rest| Reader::new(rest).u16().ok());
            let end = at + FRAME_HEADER + u64::from(length.unwrap_or(0));
            end.min((at / PAGE + 1) * PAGE).min(bytes.len() as u64)
        });
        ends.max()
    }

    /// The offsets from `from` on at which the `lsn` field would match its own address. This finds
    /// frames without following the chain of lengths.
    fn candidate_offsets<'a>(
        &self,
        bytes: &'a [u8],
        from: u64,
    ) -> impl Iterator<Item = u64> + use<'a> {
        let base = self.base.0;
        let places = bytes.get(from as usize + 8..).unwrap_or_default().windows(8).zip(from..);
        places.filter_map(move |(mark, at)| (mark == (base + at).to_le_bytes()).then_some(at))
    }
}

/// Whether `bytes` contains a valid frame of this database for a file base of `base_min` or higher.
pub(crate) fn holds_frame_from(database: &[u8; 16], bytes: &[u8], base_min: Lsn) -> bool {
    let marks = bytes.windows(8).skip(8).zip(0u64..);
    marks.into_iter().any(|(mark, at)| {
        let lsn = u64::from_le_bytes(mark.try_into().expect("a window has eight bytes"));
        lsn.checked_sub(at).is_some_and(|base| {
            base >= base_min.0 && Framing::new(database, Lsn(base)).frame(bytes, at).is_some()
        })
    })
}

/// The end offset of a record with `payload` bytes that is encoded at `at`.
pub fn end_of(at: u64, payload: usize) -> u64 {
    let (mut at, mut rest) = (at, payload as u64);
    loop {
        let free_space = PAGE - at % PAGE;
        if free_space < FRAME_HEADER {
            at += free_space;
            continue;
        }
        let piece = rest.min(free_space - FRAME_HEADER);
        at += FRAME_HEADER + piece;
        rest -= piece;
        if rest == 0 {
            return at;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE: Lsn = Lsn(1 << 20);

    #[test]
    fn records_of_any_size_round_trip_at_any_offset() {
        let framing = Framing::new(&[7; 16], BASE);
        for size in [0, 1, 100, 32_679, 32_680, 32_681, 100_000] {
            for at in [64, PAGE - 30, PAGE - 24, PAGE - 23, PAGE - 1, PAGE] {
                let payload: Vec<u8> = (0..size).map(|i| i as u8).collect();
                let mut file = vec![0; at as usize];
                let start = framing.encode(&mut file, at, Lsn(9), 5, &payload);
                assert_eq!(file.len() as u64, end_of(at, size), "{size} at {at}");
                let Decoded::Record(record) = framing.decode(&file, at) else {
                    panic!("{size} at {at} is bad")
                };
                assert_eq!((record.at, record.end, record.kind), (start, file.len() as u64, 5));
                assert_eq!(&*record.payload, &payload);
                assert_eq!(framing.decode(&file, file.len() as u64), Decoded::End);
            }
        }
    }

    #[test]
    fn a_flipped_bit_or_a_wrong_address_is_detected() {
        let framing = Framing::new(&[7; 16], BASE);
        let mut file = vec![0; PAGE as usize - 10];
        framing.encode(&mut file, PAGE - 10, Lsn(0), 1, b"payload");
        for i in PAGE as usize - 10..file.len() {
            file[i] ^= 0x10;
            assert!(matches!(framing.decode(&file, PAGE - 10), Decoded::Bad(_)), "byte {i}");
            file[i] ^= 0x10;
        }
        let elsewhere = Framing::new(&[7; 16], Lsn(BASE.0 + PAGE));
        let foreign = Framing::new(&[8; 16], BASE);
        for other in [elsewhere, foreign] {
            assert!(matches!(other.decode(&file, PAGE - 10), Decoded::Bad(_)));
        }
    }

    #[test]
    fn the_durable_address_in_a_later_frame_proves_corruption() {
        let framing = Framing::new(&[7; 16], BASE);
        for (durable, proof) in [(BASE.0, false), (BASE.0 + 100, true)] {
            let mut file = Vec::new();
            framing.encode(&mut file, 0, BASE, 1, b"one");
            let end = file.len() as u64;
            framing.encode(&mut file, end, Lsn(durable), 1, b"two");
            file[25] ^= 1;
            assert_eq!(framing.decode(&file, 0), Decoded::Bad(0));
            assert_eq!(framing.proves_durable(&file, 0), proof);
        }
        let mut file = vec![1; 50];
        assert!(!holds_frame_from(&[7; 16], &file, Lsn(0)));
        framing.encode(&mut file, 50, BASE, 1, b"one");
        assert!(holds_frame_from(&[7; 16], &file, BASE));
        assert!(!holds_frame_from(&[8; 16], &file, BASE), "of another database");
        assert!(!holds_frame_from(&[7; 16], &file, Lsn(BASE.0 + 1)), "of an earlier life");
    }
}
