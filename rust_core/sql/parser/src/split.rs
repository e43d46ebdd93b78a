//! Splits a text into statements, one chunk at a time.

use pg_query::protobuf::node::Node;
use phantom_base::Result;
use phantom_base::sync::Arc;

/// One of several statements of a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// Its text.
    pub text: String,
    /// The number of characters before it in the text.
    pub offset: u32,
    /// Whether it changes rows or the catalog.
    pub is_write: bool,
}

/// Splits a text incrementally. The caller may pause or stop between steps.
pub struct Splitter {
    text: Arc<str>,
    /// Where the next chunk starts, in bytes.
    start: usize,
    /// The byte offset up to which characters are counted, and their count.
    counted: (usize, usize),
    pieces: Vec<Piece>,
}

impl Splitter {
    /// Starts splitting a text.
    pub fn new(text: Arc<str>) -> Self {
        Self { text, start: 0, counted: (0, 0), pieces: Vec::new() }
    }

    /// Splits the next chunk. Returns false once none is left.
    ///
    /// # Errors
    /// Syntax errors.
    pub fn step(&mut self) -> Result<bool> {
        let end = crate::chunk_end(&self.text, self.start);
        let start = std::mem::replace(&mut self.start, end);
        let text = self.text.clone();
        let chunk = text.get(start..end).unwrap_or_default();
        if start == 0 && end == text.len() && crate::is_alone(chunk) {
            // A single long statement is parsed only once, when it is bound.
            let piece = chunk.trim_end().trim_end_matches(';').to_owned();
            self.pieces.push(Piece { text: piece, offset: 0, is_write: true });
            return Ok(false);
        }
        let before = self.characters_before(start);
        let statements = crate::parse_all(chunk).map_err(|error| match error.position {
            0 => error,
            position => error.with_position(position.saturating_add(before)),
        })?;
        for statement in statements {
            let end = statement.start.saturating_add(statement.length).min(chunk.len());
            let piece = chunk.get(statement.start..end).unwrap_or_default();
            let offset = self.characters_before(start + statement.start);
            let is_write = matches!(
                statement.node,
                Node::InsertStmt(_)
                    | Node::UpdateStmt(_)
                    | Node::MergeStmt(_)
                    | Node::DeleteStmt(_)
                    | Node::CreateStmt(_)
                    | Node::DropStmt(_)
            );
            self.pieces.push(Piece { text: piece.to_owned(), offset, is_write });
        }
        Ok(self.start < self.text.len())
    }

    /// The statements of the chunks so far.
    pub fn finish(self) -> Vec<Piece> {
        self.pieces
    }

    /// The number of characters before a byte offset. Counting resumes from the previous call,
    /// since it would otherwise be quadratic in the number of statements.
    fn characters_before(&mut self, at: usize) -> u32 {
        let (counted, characters) = self.counted;
        assert!(counted <= at, "statements are in text order");
        let characters =
            characters + self.text.get(counted..at).unwrap_or_default().chars().count();
        self.counted = (at, characters);
        u32::try_from(characters).unwrap_or(u32::MAX)
    }
}

/// Splits a text into its statements.
///
/// # Errors
/// A syntax error anywhere in the text.
pub fn split(text: &str) -> Result<Vec<Piece>> {
    let mut splitter = Splitter::new(Arc::from(text));
    while splitter.step()? {}
    Ok(splitter.finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_insert_is_one_statement() {
        let text = format!("INSERT INTO t VALUES {}", vec!["(1, 'x')"; 1_000].join(","));
        for behind in ["", ";", " ; "] {
            let pieces = split(&format!("{text}{behind}")).expect("valid");
            let text = format!("{text}{}", behind.strip_suffix("; ").unwrap_or_default());
            assert_eq!(pieces, [Piece { text, offset: 0, is_write: true }]);
        }
        assert_eq!(split(&format!("{text}; SELECT 1")).expect("valid").len(), 2);
    }

    #[test]
    fn each_of_many_statements_knows_how_many_characters_stand_before_it() {
        const MANY: usize = 200_000;
        let pieces = split(&"select 'é';".repeat(MANY)).expect("valid");
        assert_eq!(pieces.len(), MANY);
        for (at, piece) in pieces.iter().enumerate() {
            assert_eq!((piece.text.as_str(), piece.offset as usize), ("select 'é'", 11 * at));
        }
    }

    #[test]
    fn an_error_in_a_late_chunk_keeps_its_place_in_the_text() {
        let error = split(&format!("{}selec 1;", "select 'é';".repeat(20_000))).expect_err("wrong");
        assert_eq!(error.position, 220_001);
    }
}
