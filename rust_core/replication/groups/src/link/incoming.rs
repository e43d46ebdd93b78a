//! Decodes a peer's bytes into frames and messages.

use phantom_base::Nanos;
use phantom_base::bytes::Reader;
use phantom_base::mark;
use phantom_raft::{Body, Message, Parcel, decode_append_head, decode_parcel};

use super::{Inbound, Link};
use crate::frame::{BadFrame, Frame, Section};
use crate::shared_buffer::SharedBuffer;

/// The largest reassembled parcel: one entry of 76 MiB plus overhead.
const ASSEMBLED_BYTES_MAX: usize = (76 << 20) + (64 << 10);

/// The time limit from a frame's first byte to its last: 1 MiB at 100 KiB/s. A corrupted length
/// would otherwise swallow up to a megabyte of later frames.
pub(super) const FRAME_TIME_MAX_NS: Nanos = 10_000_000_000;

/// A partly reassembled parcel.
#[derive(Debug)]
pub(super) struct Assembly {
    number: u64,
    total: usize,
    /// Set if the parcel is an append of one entry. `bytes` then has only that entry's data, which needs no
    /// further copy.
    head: Option<Parcel>,
    bytes: SharedBuffer,
}

impl Assembly {
    fn finish(self) -> Result<Parcel, BadFrame> {
        let bytes = self.bytes.finish();
        let Some(mut parcel) = self.head else {
            return Ok(decode_parcel(&mut Reader::new(&bytes))?);
        };
        let Parcel::Group(Message { body: Body::Append { entries, .. }, .. }) = &mut parcel else {
            unreachable!("the head is that of an append")
        };
        entries.first_mut().expect("the append has an entry").data = bytes;
        Ok(parcel)
    }
}

impl Link {
    /// Buffers bytes from the peer. `next_frame` returns the complete frames.
    pub fn feed(&mut self, stream: u8, bytes: &[u8]) -> Result<(), BadFrame> {
        let peer = self.out_route.to;
        let decoder = self.decoders.get_mut(usize::from(stream));
        let decoder = decoder.filter(|_| self.in_route.is_some()).ok_or(BadFrame::NoLink(peer))?;
        decoder.feed(bytes);
        Ok(())
    }

    /// The next whole frame of a stream. `now` is monotonic.
    pub fn next_frame(&mut self, stream: u8, now: Nanos) -> Result<Option<Frame>, BadFrame> {
        // Check both streams, because a silent one is never polled again.
        if self.began_at.iter().flatten().any(|at| now.saturating_sub(*at) > FRAME_TIME_MAX_NS) {
            mark!("frame_that_does_not_end");
            return Err(BadFrame::Unfinished);
        }
        let at = usize::from(stream);
        let (Some(route), Some(decoder), Some(began_at)) =
            (&self.in_route, self.decoders.get_mut(at), self.began_at.get_mut(at))
        else {
            return Err(BadFrame::NoLink(self.out_route.to));
        };
        let frame = decoder.next(route)?;
        if frame.is_some() || !decoder.is_within_frame() {
            *began_at = None;
            self.heard_at = if frame.is_some() { Some(now) } else { self.heard_at };
        } else {
            began_at.get_or_insert(now);
        }
        Ok(frame)
    }

    /// The contents of the sections of one kind in a stream's latest frame.
    pub fn contents(
        &self,
        stream: u8,
        frame: &Frame,
        kind: Section,
    ) -> impl Iterator<Item = &[u8]> {
        let decoder = self.decoders.get(usize::from(stream));
        let of_kind = frame.sections.iter().filter(move |(section, _)| *section == kind);
        of_kind.filter_map(move |(_, at)| decoder.map(|decoder| decoder.content(at)))
    }

    /// Decodes the messages of a stream's latest frame, in order.
    pub fn open_frame(&mut self, stream: u8, frame: &Frame) -> Result<Vec<Inbound>, BadFrame> {
        let decoder = self.decoders.get(usize::from(stream));
        let decoder = decoder.ok_or(BadFrame::NoLink(self.out_route.to))?;
        let mut inbound = Vec::new();
        for (section, at) in &frame.sections {
            let bytes = decoder.content(at);
            match section {
                Section::Raft | Section::Support | Section::Barriers => {
                    let mut reader = Reader::new(bytes);
                    while !reader.is_empty() {
                        inbound.push(Inbound::Parcel(decode_parcel(&mut reader)?));
                    }
                }
                Section::Piece => {
                    inbound.extend(assemble(&mut self.assembly, bytes)?.map(Inbound::Parcel));
                }
                Section::Part => self.parts.receive(bytes, self.queue_bytes_max, &mut inbound)?,
                // Already read, before the frame's timestamp was merged.
                Section::Clock | Section::Voters => {}
                _ => inbound.push(Inbound::Payload(*section, bytes.to_vec())),
            }
        }
        Ok(inbound)
    }
}

/// Appends a piece to the pieces received so far, and returns the parcel once it is complete.
fn assemble(slot: &mut Option<Assembly>, piece: &[u8]) -> Result<Option<Parcel>, BadFrame> {
    let mut r = Reader::new(piece);
    let (number, offset, total) = (r.u64()?, r.u32()? as usize, r.u32()? as usize);
    let mut data = r.rest();
    let end = offset + data.len();
    if data.is_empty() || end > total || total > ASSEMBLED_BYTES_MAX {
        return Err(BadFrame::Piece);
    }

    if offset == 0 {
        let (head, rest) = decode_append_head(data, total).unzip();
        data = rest.unwrap_or(data);
        let bytes = SharedBuffer::new(data.len() + total - end);
        *slot = Some(Assembly { number, total, head, bytes });
    }
    let assembly = slot.as_mut().ok_or(BadFrame::Piece)?;
    let follows = assembly.number == number
        && assembly.total == total
        && assembly.bytes.room_bytes() == data.len() + total - end;
    if !follows {
        return Err(BadFrame::Piece);
    }
    assembly.bytes.extend(data);
    slot.take_if(|_| end == total).map(Assembly::finish).transpose()
}
