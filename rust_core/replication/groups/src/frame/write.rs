//! Encodes outgoing frames directly into the send buffer.

use phantom_base::Timestamp;

use super::{
    CRC_AT, FRAME_BYTES_MAX, HEADER_BYTES, KIND_SECTIONS, MAGIC, Route, SECTION_HEADER_BYTES,
    Section, VERSION, checksum,
};

/// The initial buffer size, enough for the frames of a typical turn.
const CAPACITY: usize = 4096;

/// Builds one frame from sections.
#[derive(Debug)]
pub struct FrameBuilder {
    /// Earlier frames, followed by this one.
    bytes: Vec<u8>,
    /// The offset of this frame.
    start: usize,
    /// The open section, and the offset of its length field.
    open: Option<(Section, usize)>,
}

impl FrameBuilder {
    /// An empty frame.
    pub fn new(route: &Route, hlc: Timestamp) -> Self {
        Self::append_to(Vec::new(), route, hlc)
    }

    /// Starts an empty frame after those already in `bytes`.
    pub fn append_to(mut bytes: Vec<u8>, route: &Route, hlc: Timestamp) -> Self {
        let start = bytes.len();
        bytes.reserve(CAPACITY);
        bytes.extend_from_slice(&MAGIC.to_le_bytes());
        bytes.extend_from_slice(&[VERSION, KIND_SECTIONS]);
        for number in [route.cluster, route.from.0, route.to.0, route.incarnation] {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        bytes.extend_from_slice(&hlc.0.to_le_bytes());
        bytes.extend_from_slice(&[0; 8]); // Length and checksum follow in `finish`.
        assert_eq!(bytes.len() - start, HEADER_BYTES);
        Self { bytes, start, open: None }
    }

    /// Whether nothing was added.
    pub fn is_empty(&self) -> bool {
        self.len() == HEADER_BYTES
    }

    /// How large the frame is, in bytes.
    fn len(&self) -> usize {
        self.bytes.len() - self.start
    }

    /// How large the frame would be with this section.
    pub fn len_with(&self, content: &[u8]) -> usize {
        self.len() + SECTION_HEADER_BYTES + content.len()
    }

    /// Adds a section, or joins its content to the one before.
    pub fn add(&mut self, section: Section, content: &[u8]) {
        let joined = self.open.filter(|(open, _)| *open == section && section.is_mergeable());
        let length_offset = joined.map_or_else(
            || {
                self.bytes.push(section.code());
                self.bytes.extend_from_slice(&[0; 4]);
                self.bytes.len() - 4
            },
            |(_, length_offset)| length_offset,
        );
        self.bytes.extend_from_slice(content);
        let len =
            u32::try_from(self.bytes.len() - length_offset - 4).expect("a frame is at most 1 MiB");
        if let Some(length_field) = self.bytes.get_mut(length_offset..length_offset + 4) {
            length_field.copy_from_slice(&len.to_le_bytes());
        }
        self.open = Some((section, length_offset));
        assert!(self.len() <= FRAME_BYTES_MAX, "frame too large: {} bytes", self.len());
    }

    /// Fills in length and checksum, and returns the buffer. An empty frame is
    /// left out.
    pub fn finish(mut self) -> Vec<u8> {
        if self.is_empty() {
            self.bytes.truncate(self.start);
            return self.bytes;
        }
        let len = u32::try_from(self.len() - HEADER_BYTES).expect("at most 1 MiB");
        let (_, frame) = self.bytes.split_at_mut(self.start);
        let (header, sections) = frame.split_at_mut(HEADER_BYTES);
        header
            .get_mut(CRC_AT - 4..CRC_AT)
            .expect("the header is complete")
            .copy_from_slice(&len.to_le_bytes());
        let (covered, crc) = header.split_at_mut(CRC_AT);
        crc.copy_from_slice(&checksum(covered, sections).to_le_bytes());
        self.bytes
    }
}
