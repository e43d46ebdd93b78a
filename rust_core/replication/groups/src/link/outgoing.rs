//! A link's send queues, and the encoding of their messages into frames.

use std::collections::VecDeque;

use phantom_base::{Nanos, Timestamp, mark};
use phantom_raft::{Parcel, encode_parcel, encoded_len, is_transferring};

use super::{AT_ONCE, Link, QueueFull, STREAM_BULK, STREAM_CONTROL};
use crate::frame::{FRAME_BYTES_MAX, FrameBuilder, SECTION_BYTES_MAX, Section};

/// A larger parcel travels in pieces: an entry of 512 KiB plus overhead.
const WHOLE_BYTES_MAX: usize = (512 << 10) + 65;
/// The most pieces in the bulk queue.
const QUEUED_PIECES_MAX: usize = 8;
/// The limit on the bytes of large parcels that wait to be cut into pieces, as a multiple of a queue's size
/// limit. The links share the bytes of these entries instead of copying them.
const UNCUT_QUEUES_MAX: usize = 4;
/// A queue of this size is sent at once: waiting for more would save little.
const LAZY_BYTES_MAX: usize = 64 << 10;

/// The newest heartbeat, support request, and answer to each. They supersede older ones.
#[derive(Debug, Default)]
pub(super) struct Heartbeats {
    heartbeat: Option<Vec<u8>>,
    answer: Option<Vec<u8>>,
    asked: Option<Vec<u8>>,
    given: Option<Vec<u8>>,
}

#[derive(Debug, Default)]
pub(super) struct OutQueue {
    pub waiting: VecDeque<(Section, Vec<u8>)>,
    pub bytes: usize,
    /// When the most urgent of the waiting messages must be sent. The others go with it.
    due_at: Nanos,
}

impl Link {
    /// Whether a stream has queued messages.
    pub fn has_out(&self, stream: u8) -> bool {
        self.out.get(usize::from(stream)).is_some_and(|queue| !queue.waiting.is_empty())
    }

    /// When a stream must be written; `None` if its queue is empty.
    pub fn due_at(&self, stream: u8) -> Option<Nanos> {
        let queue = self.out.get(usize::from(stream))?;
        (!queue.waiting.is_empty()).then_some(queue.due_at)
    }

    /// Makes all waiting messages due at once.
    pub fn hurry(&mut self) {
        self.out.iter_mut().for_each(|queue| queue.due_at = AT_ONCE);
    }

    /// Whether a liveness message is pending.
    pub fn has_heartbeats(&self) -> bool {
        let Heartbeats { heartbeat, answer, asked, given } = &self.heartbeats;
        [heartbeat, answer, asked, given].into_iter().any(Option::is_some)
    }

    /// Queues a parcel, or drops it if the link is down or the queue is full. Raft retransmits.
    pub fn send_parcel(&mut self, parcel: &Parcel) {
        self.send_parcel_by(parcel, AT_ONCE);
    }

    /// Like `send_parcel`, for a parcel that may wait for another message until `due_at`.
    pub fn send_parcel_by(&mut self, parcel: &Parcel, due_at: Nanos) {
        if !self.is_connected() {
            return;
        }
        let length = encoded_len(parcel);
        if length > WHOLE_BYTES_MAX && matches!(parcel, Parcel::Group(_)) {
            return self.send_in_pieces(parcel);
        }
        let mut bytes = Vec::with_capacity(length);
        encode_parcel(parcel, &mut bytes);
        match parcel {
            Parcel::Heartbeat(_) => return self.heartbeats.heartbeat = Some(bytes),
            Parcel::HeartbeatAnswer(_) => return self.heartbeats.answer = Some(bytes),
            Parcel::SupportAsked(_) => return self.heartbeats.asked = Some(bytes),
            Parcel::SupportGiven(_) => return self.heartbeats.given = Some(bytes),
            Parcel::Group(_) => {}
        }

        let about_reads = matches!(parcel, Parcel::Group(m) if m.body.is_barrier());
        let section = if about_reads { Section::Barriers } else { Section::Raft };
        if self.send_by(STREAM_CONTROL, section, bytes, due_at).is_err() {
            mark!("parcel_dropped_before_a_full_queue");
        }
    }

    fn send_in_pieces(&mut self, parcel: &Parcel) {
        if self.pieces.bytes >= UNCUT_QUEUES_MAX * self.queue_bytes_max {
            mark!("parcel_dropped_before_a_full_queue");
            return;
        }
        self.pieces.push(parcel);
        self.cut_pieces();
    }

    /// Tops up the pieces in the bulk queue.
    fn cut_pieces(&mut self) {
        if self.pieces.bytes == 0 {
            return;
        }
        let [_, bulk] = &self.out;
        let queued = bulk.waiting.iter().filter(|(section, _)| *section == Section::Piece).count();
        for _ in queued..QUEUED_PIECES_MAX {
            let Some(piece) = self.pieces.pop() else { return };
            self.push(STREAM_BULK, Section::Piece, piece, AT_ONCE);
        }
    }

    /// Queues the content of a section; refused whole if it is too large or the queue is full.
    pub fn send(&mut self, stream: u8, section: Section, bytes: Vec<u8>) -> Result<(), QueueFull> {
        self.send_by(stream, section, bytes, AT_ONCE)
    }

    /// Like `send`, for content that may wait for another message until `due_at`.
    pub fn send_by(
        &mut self,
        stream: u8,
        section: Section,
        bytes: Vec<u8>,
        due_at: Nanos,
    ) -> Result<(), QueueFull> {
        let queue = self.out.get(usize::from(stream)).ok_or(QueueFull)?;
        let full = queue.bytes > 0 && queue.bytes + bytes.len() > self.queue_bytes_max;
        if full || bytes.len() > SECTION_BYTES_MAX || !self.is_connected() {
            return Err(QueueFull);
        }
        self.push(stream, section, bytes, due_at);
        Ok(())
    }

    fn push(&mut self, stream: u8, section: Section, bytes: Vec<u8>, due_at: Nanos) {
        let queue = self.out.get_mut(usize::from(stream)).expect("the stream is in range");
        queue.bytes += bytes.len();
        let due_at = if queue.bytes < LAZY_BYTES_MAX { due_at } else { AT_ONCE };
        queue.due_at = if queue.waiting.is_empty() { due_at } else { due_at.min(queue.due_at) };
        queue.waiting.push_back((section, bytes));
    }

    /// Writes a frame of the pending liveness messages and the clock's `reports`. None of them
    /// depends on `hlc`, which is the minimum while the clock issues no timestamps.
    pub fn take_heartbeats(
        &mut self,
        into: &mut Vec<u8>,
        reports: &[(Section, Vec<u8>)],
        hlc: Timestamp,
    ) {
        if reports.is_empty() && !self.has_heartbeats() {
            return;
        }
        let mut builder = FrameBuilder::append_to(std::mem::take(into), &self.out_route, hlc);
        for (section, report) in reports {
            builder.add(*section, report);
        }
        let Heartbeats { heartbeat, answer, asked, given } = std::mem::take(&mut self.heartbeats);
        for promise in [asked, given].into_iter().flatten() {
            builder.add(Section::Support, &promise);
        }
        for beat in [heartbeat, answer].into_iter().flatten() {
            builder.add(Section::Raft, &beat);
        }
        *into = builder.finish();
    }

    /// Writes frames of up to `limit` bytes in all, at least one frame if any message is queued.
    pub fn take_out(&mut self, into: &mut Vec<u8>, stream: u8, limit: usize, hlc: Timestamp) {
        self.write_frames(into, stream, limit, hlc);
        self.cut_pieces();
    }

    fn write_frames(&mut self, into: &mut Vec<u8>, stream: u8, limit: usize, hlc: Timestamp) {
        let Some(queue) = self.out.get_mut(usize::from(stream)) else { return };
        let start = into.len();
        while !queue.waiting.is_empty() {
            let written_bytes = into.len() - start;
            let capacity = if written_bytes == 0 {
                limit.clamp(FIRST_FRAME_BYTES_MIN, FRAME_BYTES_MAX)
            } else {
                limit.saturating_sub(written_bytes).min(FRAME_BYTES_MAX)
            };
            let mut builder = FrameBuilder::append_to(std::mem::take(into), &self.out_route, hlc);
            while let Some((section, bytes)) = queue.waiting.front() {
                let fits = builder.len_with(bytes) <= capacity;
                let is_first_message = written_bytes == 0 && builder.is_empty();
                if !fits && !is_first_message {
                    break;
                }
                builder.add(*section, bytes);
                queue.bytes -= bytes.len();
                queue.waiting.pop_front();
            }
            let is_full = builder.is_empty();
            *into = builder.finish();
            if is_full {
                break;
            }
        }
    }

    /// Whether a stream has a queued message that needs no timestamp.
    pub fn has_clockless_messages(&self, stream: u8) -> bool {
        let queue = self.out.get(usize::from(stream));
        queue.is_some_and(|queue| queue.waiting.iter().any(needs_no_timestamp))
    }

    /// Writes the messages that need no timestamp, in frames without one.
    ///
    /// Statements and control messages carry their own timestamps, and so does a leader's
    /// step-down. All other Raft messages stay queued in order.
    pub fn take_clockless_messages(&mut self, into: &mut Vec<u8>, stream: u8, limit: usize) {
        let Some(queue) = self.out.get_mut(usize::from(stream)) else { return };
        let waiting = std::mem::take(&mut queue.waiting);
        let (clockless, raft_messages): (VecDeque<_>, VecDeque<_>) =
            waiting.into_iter().partition(needs_no_timestamp);
        queue.waiting = clockless;
        self.write_frames(into, stream, limit, Timestamp::MIN);
        if let Some(queue) = self.out.get_mut(usize::from(stream)) {
            queue.waiting.extend(raft_messages);
        }
    }
}

/// A first frame is never smaller than this, whatever the caller's limit: one small section.
const FIRST_FRAME_BYTES_MIN: usize = 4 << 10;

/// Whether a message may be sent without this node's clock.
fn needs_no_timestamp((section, bytes): &(Section, Vec<u8>)) -> bool {
    section.is_above_raft() || (*section == Section::Raft && is_transferring(bytes))
}
