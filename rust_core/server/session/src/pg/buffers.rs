//! A session's buffers: the bytes from its client, and those for it. `rows` encodes results into the latter.

use std::collections::VecDeque;

use phantom_protocol::pg::codec;
use phantom_protocol::pg::codec::Frontend;
use phantom_settings::Encoding;

use super::activity::Phase;
use super::conversion::LARGE_BYTES;

/// Input that is held before `feed` refuses more, beyond one whole message, in bytes.
const INPUT_SLACK_BYTES: usize = 64 << 10;

/// The bytes that a client has sent.
#[derive(Default)]
pub(super) struct InputBuffer {
    bytes: Vec<u8>,
    /// The length of the prefix that is processed.
    consumed: usize,
    /// Whether the client has signalled the end of its input.
    pub has_ended: bool,
    /// The size of the message that a worker is converting.
    pub lent_bytes: usize,
}

impl InputBuffer {
    /// See `PgSession::feed`.
    pub fn feed(&mut self, input: &[u8], phase: Phase) -> usize {
        self.has_ended |= input.is_empty();
        if phase == Phase::Closing {
            return input.len();
        }
        if self.consumed > 0 && self.consumed >= self.bytes.len() / 2 {
            self.bytes.drain(..self.consumed);
            self.consumed = 0;
        }
        let unread_bytes = self.bytes.len() - self.consumed;
        // One whole message must fit, whatever its size; its length was checked or will be.
        let wanted = self.next_message_bytes(phase).max(INPUT_SLACK_BYTES);
        let taken = input
            .len()
            .min(wanted.saturating_sub(unread_bytes).max(usize::from(unread_bytes == 0)));
        if unread_bytes > wanted / 16 && wanted > INPUT_SLACK_BYTES {
            // Further doubling would copy most of a large message in one turn.
            self.bytes.reserve(wanted.saturating_sub(unread_bytes));
        }
        self.bytes.extend_from_slice(input.get(..taken).unwrap_or_default());
        taken
    }

    /// See `PgSession::arriving_bytes`.
    pub fn arriving_bytes(&self) -> usize {
        Some(self.unread().len() + self.lent_bytes)
            .filter(|bytes| *bytes > INPUT_SLACK_BYTES)
            .unwrap_or(0)
    }

    /// The declared length of the message at the front of the input.
    fn next_message_bytes(&self, phase: Phase) -> usize {
        if phase == Phase::Entering {
            return 0; // It is short, or refused.
        }
        let at = usize::from(phase != Phase::Startup);
        let bytes = self.unread().get(at..at + 4).and_then(|bytes| bytes.try_into().ok());
        let Some(length) = bytes.map(u32::from_be_bytes) else { return 0 };
        (length as usize).min(codec::MESSAGE_BYTES_MAX) + at
    }

    pub fn unread(&self) -> &[u8] {
        self.bytes.get(self.consumed..).unwrap_or_default()
    }

    pub fn consume(&mut self, length: usize) {
        self.consumed += length;
        if self.consumed == self.bytes.len() {
            self.bytes.clear();
            self.bytes.shrink_to(INPUT_SLACK_BYTES); // A large message's memory is not kept.
            self.consumed = 0;
        }
    }

    /// Takes the next message without a copy, if it is large and whole.
    pub fn take_large_message(&mut self) -> Option<Self> {
        let length =
            Some(self.next_message_bytes(Phase::Ready)).filter(|length| *length >= LARGE_BYTES)?;
        let bytes = self.unread().get(length..)?.to_vec();
        let rest = Self { bytes, consumed: 0, has_ended: self.has_ended, lent_bytes: length };
        Some(std::mem::replace(self, rest))
    }

    /// Takes the next message if it has data of a COPY, and is not large.
    pub fn next_copy_data(&mut self) -> Option<Vec<u8>> {
        self.unread().first().filter(|kind| **kind == b'd' && self.unread().len() < LARGE_BYTES)?;
        match codec::read_message(self.unread(), Encoding::Utf8).ok().flatten()? {
            (Frontend::CopyData(bytes), length) => {
                self.consume(length);
                Some(bytes)
            }
            _ => None,
        }
    }
}

/// The bytes for a client.
#[derive(Default)]
pub(super) struct Output {
    pub bytes: Vec<u8>,
    /// The length of the prefix that may be sent.
    sendable: usize,
    /// The length of the prefix already taken, which is dropped periodically.
    taken: usize,
    /// Buffers that are sent before this one. Each has bytes left, and all of those may be sent.
    earlier: VecDeque<Self>,
}

impl Output {
    /// Appends a large buffer without a copy, and flushes.
    pub fn append(&mut self, large: Self) {
        let mut earlier = std::mem::take(&mut self.earlier);
        for mut buffer in [std::mem::take(self), large] {
            buffer.flush();
            earlier.extend(Some(buffer).filter(Self::has_sendable));
        }
        self.earlier = earlier;
    }

    /// Allows all bytes so far to be sent.
    pub fn flush(&mut self) {
        self.sendable = self.bytes.len();
    }

    /// The number of bytes that are not taken yet.
    pub fn pending_bytes(&self) -> usize {
        self.bytes.len() - self.taken + self.earlier.iter().map(Self::pending_bytes).sum::<usize>()
    }

    pub fn has_sendable(&self) -> bool {
        self.sendable > self.taken || !self.earlier.is_empty()
    }

    /// Removes `message` from the end. Returns false if it is not there, or may have been sent.
    pub fn retract(&mut self, message: &[u8]) -> bool {
        let start = self.bytes.len().saturating_sub(message.len());
        if start < self.sendable || !self.bytes.ends_with(message) {
            return false;
        }
        self.bytes.truncate(start);
        true
    }

    /// Takes up to `bytes_max` bytes of output that may be sent.
    pub fn take(&mut self, bytes_max: usize) -> Option<Vec<u8>> {
        if let Some(first) = self.earlier.front_mut() {
            let bytes = first.take(bytes_max);
            if !first.has_sendable() {
                self.earlier.pop_front();
            }
            return bytes;
        }
        if self.taken == 0 && self.sendable == self.bytes.len() && self.sendable <= bytes_max {
            // Everything is taken, so move the buffer instead of copying it.
            self.sendable = 0;
            return Some(std::mem::take(&mut self.bytes)).filter(|bytes| !bytes.is_empty());
        }
        let end = self.sendable.min(self.taken.saturating_add(bytes_max));
        let bytes = self.bytes.get(self.taken..end).filter(|bytes| !bytes.is_empty())?.to_vec();
        self.taken = end;
        // Compacting moves no more bytes than were sent since the last time, so its cost is
        // amortized.
        if self.taken >= self.bytes.len() / 2 && self.pending_bytes() < LARGE_BYTES {
            self.bytes.drain(..self.taken);
            self.sendable -= self.taken;
            self.taken = 0;
            if self.bytes.is_empty() {
                self.bytes = Vec::new(); // A large answer's memory is not kept.
            }
        }
        Some(bytes)
    }
}
