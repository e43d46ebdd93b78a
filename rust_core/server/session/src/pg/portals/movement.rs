//! Reduces each direction of FETCH and MOVE to three steps: skip forward, go back, and take rows.

use phantom_statement::{Direction, FetchRows};

use super::buffer::RowBuffer;

/// The steps that a fetch has yet to make.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::pg) struct Movement {
    pub skipped: u64,
    pub back: u64,
    pub taken: u64,
    /// Whether the taken rows precede the position.
    pub is_backward: bool,
}

impl Movement {
    pub fn forward(taken: u64) -> Self {
        Self { taken, ..Self::default() }
    }

    fn backward(taken: u64) -> Self {
        Self { taken, is_backward: true, ..Self::default() }
    }

    /// The steps of a command from a cursor's position, and the number of rows that it counts without taking them.
    pub(super) fn of(fetch: &FetchRows, from: &RowBuffer) -> (Self, u64) {
        let size = if fetch.count == i64::MAX { u64::MAX } else { fetch.count.unsigned_abs() };
        let position = from.position();
        let movement = match (fetch.direction, fetch.count) {
            (Direction::Absolute, 0) => Self { back: position, ..Self::default() },
            (Direction::Absolute, ..0) => {
                Self { skipped: u64::MAX, back: size - 1, ..Self::backward(1) }
            }
            (Direction::Absolute, _) => Self {
                skipped: (size - 1).saturating_sub(position),
                back: position.saturating_sub(size - 1),
                ..Self::forward(1)
            },
            (Direction::Backward, 0) if !fetch.is_move && !from.is_on_row() => Self::backward(0),
            (_, 0) if fetch.is_move || !from.is_on_row() => {
                return (Self::default(), from.is_on_row().into());
            }
            (_, 0) => Self { back: 1, ..Self::forward(1) },
            (Direction::Relative, ..0) => Self { back: size - 1, ..Self::backward(1) },
            (Direction::Relative, _) => Self { skipped: size - 1, ..Self::forward(1) },
            (Direction::Forward, 1..) | (Direction::Backward, ..0) => Self::forward(size),
            (_, i64::MAX) if fetch.is_move => {
                return (Self { back: position, ..Self::default() }, position.saturating_sub(1));
            }
            _ => Self::backward(size),
        };
        (movement, 0)
    }

    pub fn is_complete(self) -> bool {
        self.skipped == 0 && self.back == 0 && self.taken == 0
    }

    /// The number of rows after the position that its next step and those after it read.
    pub fn rows_ahead(self) -> u64 {
        let goes_back = self.is_backward || self.back > 0;
        self.skipped.saturating_add(if goes_back { 0 } else { self.taken })
    }
}
