//! Replaces `*` in a RETURN or BEGIN ATOMIC body with its columns, so that it takes in no later ones.

use phantom_base::{Map, Result};
use phantom_ir::bound::Target;
use phantom_parser::editor::{CLAUSES, Editor};
use phantom_types::always_quoted;

use super::bound_names::is_recording;
use crate::bind::Binder;

/// The columns of each `*`, `t.*` and `(value).*` in a select list, by the location of its target.
pub(crate) type Stars = Map<i32, Vec<StarColumn>>;

/// A column that `*` stands for.
#[derive(Clone)]
pub struct StarColumn {
    /// The name of its FROM item, if that can qualify it.
    item: Option<String>,
    name: String,
}

/// Records the targets that a star has expanded to.
pub(crate) fn note(binder: &mut Binder<'_>, location: i32, targets: &[Target]) {
    if is_recording(binder) && !targets.is_empty() {
        let column = |target: &Target| StarColumn {
            item: binder.reference(&target.name, &target.expr).item,
            name: target.name.clone(),
        };
        let columns = targets.iter().map(column).collect();
        binder.routines.stars.insert(location, columns);
    }
}

/// A statement with columns in place of its stars.
pub fn expand(text: &str, stars: &Stars) -> Result<String> {
    let mut editor = Editor::new(text)?;
    for (location, columns) in stars {
        let Some(tokens) = editor.target_at(*location) else { continue };
        let last = tokens.end - 1;
        if editor.word(last) != "*" {
            continue;
        }

        let written = editor.text_of(tokens.start..last);
        let reference = |column: &StarColumn| match (written, &column.item) {
            ("", Some(item)) => format!("{}.{}", always_quoted(item), always_quoted(&column.name)),
            _ => format!("{written}{}", always_quoted(&column.name)),
        };
        let references: Vec<String> = columns.iter().map(reference).collect();
        editor.replace(tokens, references.join(", "));
    }
    Ok(editor.finish())
}

/// Whether a statement uses columns that it does not name, through NATURAL or a remaining star.
pub(super) fn has_unnamed_columns(editor: &Editor<'_>) -> bool {
    let is_star = |token: usize| {
        let before = |distance| token.checked_sub(distance).map_or("", |at| editor.word(at));
        let next = editor.word(token + 1);
        let is_operator = !matches!(next, "" | "," | ")" | "AS") && !CLAUSES.contains(&next);
        // Neither `count(*)` nor the whole row in `to_json(t.*)` is expanded.
        let is_argument = before(1) == "("
            || before(1) == "." && before(3) == "(" && before(4).starts_with(char::is_lowercase);
        editor.word(token) == "*" && !is_operator && !is_argument
    };
    editor.has_word("NATURAL") || (0..editor.token_count()).any(is_star)
}
