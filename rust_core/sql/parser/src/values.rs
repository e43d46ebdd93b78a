//! Leaves the rows of a long `INSERT .. VALUES` as text, so that its whole syntax tree never exists at once.
//!
//! All rows after the first are cut from the text before the grammar reads it. If text follows them, they are replaced
//! by blanks to preserve error positions. In the tree, a string constant in the place of a row then holds a *batch* of
//! rows. The binder gets them from `for_each_row`, which parses one batch at a time.
//!
//! Only a text's first statement qualifies, and a short one only if `constants` can read all its rows.

use std::ops::Range;

use pg_query::protobuf::{self, AConst, Node, SelectStmt, a_const, node};
use phantom_base::{Error, Result};

use super::chunk::CHUNK_BYTES;
use super::position::position_of;
use super::tokens::{Token, Tokens};
use super::{budget, constants, ffi};

/// The minimum length of a text whose rows are cut out, in bytes.
const TEXT_BYTES_MIN: usize = 2 << 10;
/// The minimum number of such rows.
const ROWS_MIN: usize = 16;
/// The minimum length of a batch in bytes, except for the last.
const BATCH_BYTES_MIN: usize = 4 << 10;
/// The most batches of a statement. To report correct locations, the grammar skips as many blanks as the
/// batch's offset, for each batch.
const BATCHES_MAX: usize = 32;

/// A text with all rows after the first removed, and those rows.
#[derive(Debug)]
pub struct Shortened<'t> {
    pub text: String,
    whole: &'t str,
    found: RemainingRows,
}

/// The rows after the first.
#[derive(Debug)]
struct RemainingRows {
    /// The byte range of each batch.
    batches: Vec<Range<usize>>,
    /// The byte range from the end of the first row to that of the last.
    range: Range<usize>,
    /// The statement's end offset, if at most a semicolon follows the rows.
    end: Option<usize>,
}

/// Whether a text is one long INSERT and nothing else; it may have a semicolon.
pub fn is_alone(text: &str) -> bool {
    find(text).is_some_and(|found| found.end.is_some())
}

fn find(text: &str) -> Option<RemainingRows> {
    if text.len() < TEXT_BYTES_MIN {
        return None;
    }
    let mut tokens = Tokens::new(text.as_bytes());
    skip_head(&mut tokens)?;
    let first_ends = next_row(&mut tokens)?.end;

    // Group the other rows into batches.
    let batch_bytes = BATCH_BYTES_MIN.max(text.len() / BATCHES_MAX);
    let mut batches: Vec<Range<usize>> = Vec::new();
    let mut count = 0;
    while tokens.next().is_some() && tokens.last_text() == b"," {
        let row = next_row(&mut tokens)?;
        match batches.last_mut().filter(|batch| batch.len() < batch_bytes) {
            Some(batch) => batch.end = row.end,
            None => batches.push(row),
        }
        count += 1;
    }
    let is_plain = |batch: &Range<usize>| constants::rows(&text[batch.clone()], 0).is_some();
    if count < ROWS_MIN || text.len() <= CHUNK_BYTES && !batches.iter().all(is_plain) {
        return None;
    }

    // The statement's end is known only if at most a semicolon follows the rows.
    let ends = batches.last()?.end;
    let suffix = text.get(ends..)?;
    let blank = |byte: char| byte.is_ascii_whitespace();
    let end = match suffix.find(|byte| !blank(byte)) {
        None => Some(text.len()),
        Some(at) if suffix.get(at..)?.trim_matches(blank) == ";" => Some(ends + at),
        Some(_) => None,
    };
    Some(RemainingRows { batches, range: first_ends..ends, end })
}

/// Consumes `INSERT INTO name (columns) VALUES`.
fn skip_head(tokens: &mut Tokens<'_>) -> Option<()> {
    for word in ["insert", "into"] {
        tokens.next()?;
        tokens.last_text().eq_ignore_ascii_case(word.as_bytes()).then_some(())?;
    }
    loop {
        let token = tokens.next()?;
        let is = |word: &str| tokens.last_text().eq_ignore_ascii_case(word.as_bytes());
        if is("values") {
            return Some(());
        } else if token == Token::End || is("select") {
            return None;
        } else if is("(") {
            skip_brackets(tokens)?;
        }
    }
}

/// Consumes a row in parentheses, and returns its byte range.
fn next_row(tokens: &mut Tokens<'_>) -> Option<Range<usize>> {
    tokens.next().filter(|_| tokens.last_text() == b"(")?;
    let start = tokens.start();
    skip_brackets(tokens)?;
    Some(start..tokens.at())
}

/// Consumes the tokens up to the parenthesis that closes the last one.
fn skip_brackets(tokens: &mut Tokens<'_>) -> Option<()> {
    let mut open = 1_usize;
    while open > 0 {
        tokens.next().filter(|token| *token != Token::End)?;
        match tokens.last_text() {
            b"(" => open += 1,
            b")" => open -= 1,
            _ => {}
        }
    }
    Some(())
}

/// Takes the rows out of a text, if it begins with a long INSERT.
pub fn shorten(whole: &str) -> Option<Shortened<'_>> {
    let found = find(whole)?;
    let (before, behind) = (whole.get(..found.range.start)?, whole.get(found.range.end..)?);
    let text = match found.end {
        Some(_) => before.to_owned(),
        None => [before, &" ".repeat(found.range.len()), behind].concat(),
    };
    Some(Shortened { text, whole, found })
}

/// The source of a tree's first statement, if that is an INSERT.
fn values_of(tree: &mut protobuf::ParseResult) -> Option<&mut SelectStmt> {
    let node::Node::InsertStmt(insert) = tree.stmts.first_mut()?.stmt.as_mut()?.node.as_mut()?
    else {
        return None;
    };
    match insert.select_stmt.as_mut()?.node.as_mut()? {
        node::Node::SelectStmt(select) => Some(select),
        _ => None,
    }
}

/// Adds the batches to the shortened text's tree. Returns false if the tree is not an INSERT of nothing but that list.
pub fn restore(tree: &mut protobuf::ParseResult, shortened: &Shortened<'_>) -> bool {
    let Shortened { whole, found, .. } = shortened;
    let Some(select) = values_of(tree) else { return false };
    if select.values_lists.len() != 1
        || select.with_clause.is_some()
        || !select.sort_clause.is_empty()
        || select.limit_count.is_some()
        || select.limit_offset.is_some()
    {
        return false;
    }
    select.values_lists.extend(found.batches.iter().map(|batch| {
        let rows = protobuf::String { sval: whole[batch.clone()].to_owned() };
        let location = i32::try_from(batch.start).unwrap_or(i32::MAX);
        let batch = AConst { isnull: false, location, val: Some(a_const::Val::Sval(rows)) };
        Node { node: Some(node::Node::AConst(batch)) }
    }));
    if let (Some(end), Some(raw)) = (found.end, tree.stmts.first_mut()) {
        // The parser reports length 0 for a statement that extends to the end of the text.
        let is_cut = end < whole.len();
        let start = usize::try_from(raw.stmt_location).unwrap_or(0);
        raw.stmt_len = if is_cut { i32::try_from(end - start).unwrap_or(0) } else { 0 };
    }
    true
}

/// The text and the offset of a batch; `None` for an ordinary row.
fn batch_of(item: &Node) -> Option<(&str, usize)> {
    match item.node.as_ref()? {
        node::Node::AConst(AConst { val: Some(a_const::Val::Sval(rows)), location, .. }) => {
            Some((&rows.sval, usize::try_from(*location).ok()?))
        }
        _ => None,
    }
}

/// The number of rows in the VALUES of an INSERT.
pub fn row_count(values: &[Node]) -> usize {
    let count = |item: &Node| {
        let Some((rows, _)) = batch_of(item) else { return 1 };
        let mut tokens = Tokens::new(rows.as_bytes());
        let mut count = 0;
        while next_row(&mut tokens).is_some() {
            count += 1;
            tokens.next();
        }
        count
    };
    values.iter().map(count).sum()
}

/// Calls `visit` for each row in the VALUES of an INSERT, which was parsed from `text`.
///
/// # Errors
/// Syntax errors, `53200`, and those of `visit`.
pub fn for_each_row(
    values: &[Node],
    text: &str,
    visit: &mut dyn FnMut(&Node) -> Result<()>,
) -> Result<()> {
    for item in values {
        let Some((rows, offset)) = batch_of(item) else {
            visit(item)?;
            continue;
        };
        let Some(plain) = constants::rows(rows, offset) else {
            budget::charged(|| parse_batch(rows, offset, text)?.iter().try_for_each(&mut *visit))?;
            continue;
        };
        for row in plain {
            let item = |constant| Node { node: Some(node::Node::AConst(constant)) };
            let items = row.into_iter().map(item).collect();
            visit(&Node { node: Some(node::Node::List(protobuf::List { items })) })?;
        }
    }
    Ok(())
}

/// Parses a batch with the grammar, at its offset in `text`.
fn parse_batch(rows: &str, offset: usize, text: &str) -> Result<Vec<Node>> {
    const HEAD: &str = "VALUES";
    let padded = [HEAD, &" ".repeat(offset.saturating_sub(HEAD.len())), rows].concat();
    let tree = ffi::parse(&padded).map_err(|error| {
        // Positions count characters, and the blanks stand for bytes.
        let start = i32::try_from(offset).unwrap_or(0);
        match error.position.checked_sub(start.unsigned_abs() + 1) {
            Some(within) => error.with_position(position_of(text, start) + within),
            None => error,
        }
    })?;
    match tree.stmts.into_iter().next().and_then(|raw| raw.stmt?.node) {
        Some(node::Node::SelectStmt(select)) => Ok(select.values_lists),
        _ => Err(Error::internal("a batch of rows is no VALUES list")),
    }
}

/// Checks the syntax of the rows that a statement of `text` has left as text.
pub(super) fn check(statement: &node::Node, text: &str) -> Result<()> {
    let node::Node::InsertStmt(insert) = statement else { return Ok(()) };
    match insert.select_stmt.as_ref().and_then(|source| source.node.as_ref()) {
        Some(node::Node::SelectStmt(select)) => {
            for_each_row(&select.values_lists, text, &mut |_| Ok(()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::{Random, SeededRandom};

    use super::*;

    /// Checks that both paths give the same tree. Returns whether rows were cut out.
    fn compare(text: &str) -> bool {
        let whole = ffi::parse(text).expect("the grammar takes it");
        let Some(shortened) = shorten(text) else { return false };
        let mut tree = ffi::parse(&shortened.text).expect("and without its rows");
        assert!(restore(&mut tree, &shortened), "{text}");
        let select = values_of(&mut tree).expect("it is an INSERT");
        let mut rows = Vec::new();
        let mut add = |row: &Node| {
            rows.push(row.clone());
            Ok(())
        };
        for_each_row(&select.values_lists, text, &mut add).expect("the rows are valid");
        assert_eq!(row_count(&select.values_lists), rows.len());
        select.values_lists = rows;
        assert_eq!(tree, whole, "{text}");
        true
    }

    fn insert(rows: usize, row: &str) -> String {
        format!("INSERT INTO t VALUES {}", vec![row; rows].join(", "))
    }

    #[test]
    fn constants_are_what_the_grammar_makes_of_them() {
        for row in [
            "(1)",
            "(0, -1, 2147483647, -2147483647, 2147483648, -2147483648, 9223372036854775808)",
            "(00012, 1.5, -1.50, 0.0, 123456789012345678901234567890)",
            "('', 'a', 'it''s', '''', '\\n', 'é€', '-- no comment', '/* nor */ this')",
            "(NULL, null, Null, true, FALSE)",
            "( 1 ,\n\t'two' , NULL\r\n)",
        ] {
            assert!(compare(&insert(2_000, row)), "{row}");
        }
    }

    #[test]
    fn text_around_the_rows_keeps_its_position() {
        let rows = vec!["(1, 'x')"; 500].join(",");
        for text in [
            format!("insert into \"A b\".\"c\" (k, \"V\") values {rows} on conflict do nothing"),
            format!("  INSERT\nINTO s.t(k,v)VALUES{rows}RETURNING k, v AS w"),
            format!("INSERT INTO t VALUES {rows};"),
            format!("INSERT INTO t VALUES {rows} \n"),
            format!("\n INSERT INTO t VALUES {rows} ; \n"),
            format!("INSERT INTO t VALUES {rows};;"),
            format!("INSERT INTO t VALUES {rows}; SELECT 1; INSERT INTO t VALUES (2)"),
        ] {
            assert!(compare(&text), "{text}");
        }
        let broken = format!("INSERT INTO t VALUES {rows} RETURNIN k");
        let shortened = shorten(&broken).expect("its rows are plain");
        assert_eq!(
            ffi::parse(&shortened.text).expect_err("it is no statement"),
            ffi::parse(&broken).expect_err("nor is this")
        );
    }

    #[test]
    fn a_single_statement_is_distinguished_from_several() {
        let one = insert(2_000, "(1)");
        for behind in ["", ";", " ;\n", "\n"] {
            assert!(is_alone(&format!("{one}{behind}")), "{behind:?}");
        }
        for behind in [";;", "; SELECT 1", " RETURNING 1", " -- ;", "x"] {
            assert!(!is_alone(&format!("{one}{behind}")), "{behind:?}");
        }
    }

    #[test]
    fn a_short_list_of_other_values_is_left_to_the_grammar() {
        for row in [
            "(1e5)",
            "(1.)",
            "(.5)",
            "(+1)",
            "(- 1)",
            "(--1\n1)",
            "(0x1f)",
            "(1_000)",
            "(1.5.2)",
            "(E'a')",
            "(U&'a')",
            "('a' 'b')",
            "('a'\n'b')",
            "('a'::text)",
            "(nullif(1, 2))",
            "(DEFAULT)",
            "($1)",
            "(1 + 1)",
            "()",
            "(1,)",
            "((1))",
            "(date '2020-01-01')",
            "('open",
        ] {
            assert!(shorten(&insert(2_000, row)).is_none(), "{row}");
        }
        for head in ["SELECT 1 VALUES", "INSERT INTO t SELECT * FROM (VALUES"] {
            assert!(shorten(&format!("{head} {}", vec!["(1)"; 2_000].join(","))).is_none());
        }
        assert!(shorten(&insert(ROWS_MIN, &format!("('{}')", "x".repeat(1_000)))).is_none());
        assert!(shorten(&insert(30, "(1)")).is_none(), "it is short");
    }

    #[test]
    fn a_very_long_list_is_cut_whatever_its_rows_hold() {
        let row =
            "(now(), 'é'::text, E'\\'', DEFAULT, ARRAY[1, 2], CASE WHEN true THEN 1 END /* ) */)";
        assert!(compare(&format!("/* a */ {} RETURNING k", insert(2_000, row))));
    }

    #[test]
    fn an_error_in_a_late_row_keeps_its_position() {
        let text = format!("{}, (1 2)", insert(20_000, "('é')"));
        let statement = crate::parse(&text).expect("the rows are not read yet").remove(0);
        let error = check(&statement.node, &text).expect_err("the last row is wrong");
        assert_eq!(error, ffi::parse(&text).expect_err("for the grammar too"));
    }

    #[test]
    fn drawn_lists_are_what_the_grammar_makes_of_them() {
        let mut random = SeededRandom::new(7);
        let pieces = ["1", "-20", "3.25", "-0.5", "'a'", "'b''c'", "NULL", "99999999999", "''"];
        let blanks = ["", " ", "\n", "  \t"];
        let mut short = 0;
        for _ in 0..200 {
            let mut draw = |of: &[&'static str]| of[random.below(of.len() as u64) as usize];
            let mut rows = Vec::new();
            for _ in 0..300 {
                let items: Vec<String> = (0..3)
                    .map(|_| format!("{}{}{}", draw(&blanks), draw(&pieces), draw(&blanks)))
                    .collect();
                rows.push(format!("{}({})", draw(&blanks), items.join(",")));
            }
            short += usize::from(compare(&format!("INSERT INTO t VALUES {}", rows.join(","))));
        }
        assert_eq!(short, 200);
    }
}
