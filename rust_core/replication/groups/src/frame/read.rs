//! Decodes and checks incoming frames in place.

use std::ops::Range;

use phantom_base::bytes::Reader;
use phantom_base::{NodeId, Timestamp};

use super::{
    BadFrame, CRC_AT, FRAME_BYTES_MAX, HEADER_BYTES, KIND_SECTIONS, MAGIC, Route, Section, VERSION,
    checksum,
};

/// A decoded frame. Its contents stay in the decoder's buffer until the next `feed`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The sender's clock.
    pub hlc: Timestamp,
    /// The kind and buffer range of each section, in order.
    pub sections: Vec<(Section, Range<usize>)>,
}

/// Cuts a stream of bytes into frames; any split of the bytes gives the same frames.
#[derive(Debug, Default)]
pub struct Decoder {
    buffer: Vec<u8>,
    /// The length of the decoded prefix, which the next `feed` drops.
    taken: usize,
}

impl Decoder {
    /// Buffers received bytes.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.buffer.drain(..self.taken);
        self.taken = 0;
        self.buffer.extend_from_slice(bytes);
    }

    /// The content of a section of the last decoded frame.
    pub fn content(&self, section: &Range<usize>) -> &[u8] {
        self.buffer.get(section.clone()).expect("the section is within the buffer")
    }

    /// Whether a frame has begun and not ended.
    pub fn is_within_frame(&self) -> bool {
        self.taken < self.buffer.len()
    }

    /// The next whole frame; `None` until more bytes come. After an error the link is closed:
    /// where the next frame begins cannot be known.
    pub fn next(&mut self, route: &Route) -> Result<Option<Frame>, BadFrame> {
        let rest = self.buffer.get(self.taken..).unwrap_or_default();
        let Some((header, rest)) = rest.split_at_checked(HEADER_BYTES) else { return Ok(None) };
        let (hlc, len, crc) = check_header(header, route)?;
        let Some(sections) = rest.get(..len) else { return Ok(None) };
        let (covered, _) = header.split_at(CRC_AT);
        if checksum(covered, sections) != crc {
            return Err(BadFrame::Checksum);
        }
        let frame = Frame { hlc, sections: split_sections(sections, self.taken + HEADER_BYTES)? };
        self.taken += HEADER_BYTES + len;
        Ok(Some(frame))
    }
}

/// Validates a header before its sections have arrived. Returns the sender's clock, the length of the
/// sections, and the checksum.
fn check_header(header: &[u8], route: &Route) -> Result<(Timestamp, usize, u32), BadFrame> {
    let mut r = Reader::new(header);
    let magic = r.u16()?;
    if magic != MAGIC {
        return Err(BadFrame::Magic(magic));
    }
    let [version, kind] = r.array()?;
    if (version, kind) != (VERSION, KIND_SECTIONS) {
        return Err(BadFrame::Version { version, kind });
    }
    let cluster = r.u32()?;
    if cluster != route.cluster {
        return Err(BadFrame::Cluster(cluster));
    }
    let (from, to) = (NodeId(r.u32()?), NodeId(r.u32()?));
    if (from, to) != (route.from, route.to) {
        return Err(BadFrame::Node { from, to });
    }
    let got = r.u32()?;
    if got != route.incarnation {
        return Err(BadFrame::Incarnation { got, expected: route.incarnation });
    }
    let hlc = Timestamp(r.u64()?);
    let len = r.u32()?;
    if len as usize > FRAME_BYTES_MAX - HEADER_BYTES {
        return Err(BadFrame::Length(len));
    }
    Ok((hlc, len as usize, r.u32()?))
}

/// Finds the kind and range of each section, from the offset `start` on.
fn split_sections(bytes: &[u8], start: usize) -> Result<Vec<(Section, Range<usize>)>, BadFrame> {
    let mut r = Reader::new(bytes);
    let mut sections = Vec::new();
    while !r.is_empty() {
        let code = r.u8()?;
        let section = Section::from_code(code).ok_or(BadFrame::SectionKind(code))?;
        let len = r.u32()? as usize;
        let at = start + r.position();
        r.take(len)?;
        sections.push((section, at..at + len));
    }
    Ok(sections)
}
