//! Breaks a view's query into lines: one for each result column, clause and join of the outermost level.
//!
//! Only the space between tokens changes.

use phantom_base::Result;

use phantom_parser::editor::Editor;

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

/// Lays out a text that the deparser has written. The items of a list share a line as long as the line stays
/// within `width`. A negative `width` means no limit.
pub(super) fn in_lines(text: &str, width: i32) -> Result<String> {
    let editor = Editor::new(text)?;
    let mut out = editor.word(0).to_owned();
    let mut clause = editor.word(0);
    let mut items = Vec::new();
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
            (",", _, []) if matches!(clause, "SELECT" | "FROM") => {
                items.push(std::mem::take(&mut out));
                ""
            }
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
    items.push(out);
    Ok(joined(&items, usize::try_from(width).unwrap_or(usize::MAX)))
}

/// Joins the parts of a query between the commas of its lists.
fn joined(items: &[String], width: usize) -> String {
    let mut out = String::new();
    // The definition begins with a space.
    let mut column = 1;
    for item in items {
        if !out.is_empty() {
            let fits = column + item.find('\n').unwrap_or(item.trim_end_matches(',').len()) < width;
            out += if fits { " " } else { "\n    " };
            column = if fits { column + 1 } else { 4 };
        }
        out += item;
        column = item.rsplit_once('\n').map_or(column + item.len(), |(_, last)| last.len());
    }
    out
}
