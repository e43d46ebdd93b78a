//! Breaks a view's query into lines: one for each result column, clause and join of the outermost level.
//!
//! Only the space between tokens changes.

use phantom_base::Result;

use crate::parse::editor::Editor;

const JOIN_WORDS: [&str; 6] = ["NATURAL", "CROSS", "LEFT", "RIGHT", "FULL", "JOIN"];

/// The space before a keyword that begins a clause.
fn before_clause(previous: &str, word: &str) -> Option<&'static str> {
    Some(match (previous, word) {
        ("DISTINCT" | "ROWS", "FROM") | ("WITHIN", "GROUP") => return None,
        (_, "FROM") => "\n   ",
        (_, "WHERE" | "GROUP" | "ORDER" | "WINDOW") => "\n  ",
        (_, "SELECT" | "HAVING" | "LIMIT" | "OFFSET" | "FETCH") => "\n ",
        (_, "UNION" | "INTERSECT" | "EXCEPT") => "\n",
        _ => return None,
    })
}

/// Lays out a text that the deparser has written.
pub(super) fn in_lines(text: &str) -> Result<String> {
    let editor = Editor::new(text)?;
    let mut out = editor.word(0).to_owned();
    let mut clause = editor.word(0);
    // The first word inside each open bracket.
    let mut open: Vec<&str> = Vec::new();
    for token in 1..editor.token_count() {
        let (previous, word) = (editor.word(token - 1), editor.word(token));
        match previous {
            "(" | "[" => open.push(word),
            ")" | "]" => drop(open.pop()),
            _ => {}
        }

        let is_join = JOIN_WORDS.contains(&word) && !JOIN_WORDS.contains(&previous);
        let space = match (previous, word, open.as_slice()) {
            (_, _, []) if let Some(space) = before_clause(previous, word) => {
                clause = word;
                space
            }
            (",", _, []) if matches!(clause, "SELECT" | "FROM") => "\n    ",
            _ if is_join && !open.contains(&"SELECT") => "\n     ",
            ("(", "SELECT" | "VALUES", _) => " ",
            (_, ")" | ",", _) | (",", _, [.., "VALUES", _]) | ("ROLLUP" | "CUBE", "(", _) => "",
            _ => {
                let pair = editor.text_of(token - 1..token + 1);
                &pair[previous.len()..pair.len() - word.len()]
            }
        };
        out.extend([space, word]);
    }
    Ok(out)
}
