//! The source of a table's new statistics.

/// The work of `Command::Analyze`.
#[derive(Clone, Debug, PartialEq)]
pub enum Survey {
    /// Sampling the columns with these numbers, or all if the list is empty.
    Columns(Vec<u32>),
    /// Overriding figures, without reading the table.
    Given {
        /// `reltuples`
        rows: Option<f32>,
        /// `relpages`
        pages: Option<u32>,
    },
}

impl Survey {
    /// Whether the figures come from the client.
    pub fn is_given(&self) -> bool {
        matches!(self, Self::Given { .. })
    }
}
