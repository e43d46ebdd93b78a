//! The parts of requests and replies, which must arrive in order.
//!
//! A small part travels on stream 0, so that a turn writes to one socket for both Raft and
//! statements. A large one would delay votes there, and takes stream 1. Parts therefore carry
//! numbers, and the receiver holds back those that have overtaken others.
//!
//! ```text
//! numbered part   bytes | number u64 | kind u8 of the section that it stands for
//! ```

use phantom_base::{Map, Nanos, mark, mutant};

use super::{Inbound, Link, QueueFull, STREAM_BULK, STREAM_CONTROL};
use crate::frame::{BadFrame, Section};

/// The size of the number and kind that a link appends to a part. Reserving it saves a copy.
pub const PART_TRAILER_BYTES: usize = size_of::<u64>() + 1;
/// The default size limit of a part on stream 0.
pub const SMALL_PART_BYTES_MAX: usize = 16 << 10;
/// All parts take stream 1 while this many bytes are queued on stream 0.
const QUEUED_BYTES_MAX: usize = 64 << 10;
const KINDS: [Section; 2] = [Section::Requests, Section::Replies];

/// The order of one connection's parts, in both directions.
#[derive(Debug, Default)]
pub(super) struct PartOrder {
    /// The number of the next outgoing part.
    next_out: u64,
    next_in: u64,
    /// Parts that have arrived before an earlier one, and their size.
    early: Map<u64, (Section, Vec<u8>)>,
    early_bytes: usize,
}

impl PartOrder {
    /// Receives a numbered part, and appends all parts that are now in order to `inbound`.
    pub fn receive(
        &mut self,
        part: &[u8],
        early_bytes_max: usize,
        inbound: &mut Vec<Inbound>,
    ) -> Result<(), BadFrame> {
        let (code, part) = part.split_last().ok_or(BadFrame::Part)?;
        let (bytes, number) = part.split_last_chunk().ok_or(BadFrame::Part)?;
        let section = KINDS.into_iter().find(|kind| kind.code() == *code).ok_or(BadFrame::Part)?;
        let number = u64::from_le_bytes(*number);
        if number != self.next_in && !mutant!("parts_out_of_order") {
            mark!("a_part_has_overtaken_another");
            self.early_bytes += part.len();
            let is_new = self.early.insert(number, (section, bytes.to_vec())).is_none();
            let fits = is_new && number > self.next_in && self.early_bytes <= early_bytes_max;
            return fits.then_some(()).ok_or(BadFrame::Part);
        }
        inbound.push(Inbound::Payload(section, bytes.to_vec()));
        self.next_in += 1;
        while let Some((section, bytes)) = self.early.remove(&self.next_in) {
            self.early_bytes -= bytes.len() + size_of::<u64>();
            inbound.push(Inbound::Payload(section, bytes));
            self.next_in += 1;
        }
        Ok(())
    }
}

impl Link {
    /// The size of the parts that wait on stream 1.
    pub fn queued_part_bytes(&self) -> usize {
        let [_, bulk] = &self.out;
        let parts = bulk.waiting.iter().filter(|(section, _)| *section == Section::Part);
        parts.map(|(_, bytes)| bytes.len()).sum()
    }

    /// Queues a part of a request or reply, which may wait for another message until `due_at`.
    pub fn send_part(
        &mut self,
        section: Section,
        mut bytes: Vec<u8>,
        due_at: Nanos,
    ) -> Result<(), QueueFull> {
        assert!(KINDS.contains(&section), "{section:?} has no parts");
        // Behind a part that waits on stream 1, this one would only wait at the receiver.
        let [control, bulk] = &self.out;
        let is_free = control.bytes < QUEUED_BYTES_MAX && bulk.waiting.is_empty();
        let is_small = bytes.len() <= self.small_part_bytes_max;
        let stream = if is_small && is_free { STREAM_CONTROL } else { STREAM_BULK };
        bytes.reserve_exact(PART_TRAILER_BYTES);
        bytes.extend_from_slice(&self.parts.next_out.to_le_bytes());
        bytes.push(section.code());
        self.send_by(stream, Section::Part, bytes, due_at)?;
        self.parts.next_out += 1;
        Ok(())
    }
}
