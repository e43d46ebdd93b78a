//! Prints a view's query so that it means, in today's catalog, what it meant when the view was created.
//!
//! - Stars are expanded and columns are qualified, so columns that were added later change nothing.
//! - Tables, columns, types and labels get their current names. Result columns keep theirs through AS.
//! - Where a name cannot change, as in USING, a list of column aliases restores the old one.
//! - Printing a view that was created from the printed text gives that text again.

use pg_query::DeparseOptions;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{ResTarget, SelectStmt};
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set};
use phantom_binder::bind::view::bind_with_notes;
use phantom_binder::bind::view::joins::{self, ColumnOrigin, free_name};
use phantom_binder::bind::view::notes::{ColumnReference, FromSource, ViewLiteral, ViewNotes};
use phantom_binder::bind::{node_of, strings_of};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_functions::catalog::default_format;
use phantom_parser::editor::Editor;
use phantom_types::{
    Array, CatalogView, Column, Datum, STORED_ROUTINE_SCHEMA, TypeId, always_quoted, format,
    quoted, with_routine_names,
};

/// The query of a view, as `pg_get_viewdef` returns it; `None` for other relations. Without the `reader`'s search path,
/// it is one line in which all tables are qualified. `width` is as for `in_lines`.
pub fn view_definition(
    catalog: &CatalogSnapshot,
    view: &Arc<Table>,
    reader: Option<&CatalogView>,
    width: i32,
) -> Option<String> {
    let (stored, schemas) = (&view.view.as_ref()?.text, catalog);
    if view.oid < phantom_types::FIRST_USER_OID {
        return Some(format!(" {stored};"));
    }
    let tables = view
        .view
        .iter()
        .flat_map(|view| &view.tables)
        .filter_map(|table| catalog.table_by_oid(table.oid));
    let visible: Set<u32> = tables
        .filter(|table| {
            reader.and_then(|view| view.relation_name(table.oid)) == Some(quoted(&table.name))
        })
        .map(|table| table.oid)
        .collect();
    let has_lines = reader.is_some();

    let (catalog, view) = (catalog.clone(), Arc::clone(view));
    let printed = phantom_parser::on_parser_thread(move || {
        let (query, names, notes) = bind_with_notes(&catalog, &view)?;
        let Node::SelectStmt(query) = &query else {
            return Err(Error::internal("a view has no query"));
        };
        let text = Printer::new(&catalog, &view, &notes, visible)?.print(query, &names)?;
        if has_lines { super::layout::in_lines(&text, width) } else { Ok(text) }
    });
    // If a view no longer binds, show its stored text, from which its owner can repair it.
    let schema = |oid| schemas.routine(oid).map(|routine| quoted(&routine.schema));
    Some(format!(" {};", with_routine_names(printed.as_ref().unwrap_or(stored), &schema)))
}

/// The current names of a table in FROM.
struct CurrentNames {
    /// The name that qualifies its columns.
    item: String,
    /// Its columns, by number.
    columns: Map<u16, String>,
}

/// The state for printing one view.
struct Printer<'a> {
    catalog: &'a CatalogSnapshot,
    view: &'a Table,
    notes: &'a ViewNotes,
    editor: Editor<'a>,
    renamed: Map<u16, CurrentNames>,
    /// See `joins::names_apart`.
    apart: Map<ColumnOrigin, String>,
    /// The OIDs of the relations that the search path finds.
    visible: Set<u32>,
}

impl<'a> Printer<'a> {
    fn new(
        catalog: &'a CatalogSnapshot,
        view: &'a Table,
        notes: &'a ViewNotes,
        visible: Set<u32>,
    ) -> Result<Self> {
        let editor = Editor::new(view.view.as_ref().map_or("", |view| &view.text))?;
        Ok(Self {
            catalog,
            view,
            notes,
            editor,
            renamed: Map::new(),
            apart: joins::names_apart(notes),
            visible,
        })
    }

    /// Prints the query. `names` are the names that its result columns have without aliases.
    fn print(mut self, query: &SelectStmt, names: &[String]) -> Result<String> {
        self.print_sources();
        joins::print_merged(&mut self.editor, self.notes, &self.apart);
        joins::print_aliases(&mut self.editor, self.notes, |relation| {
            Some(&self.renamed.get(&relation)?.columns)
        });
        self.print_references();
        self.print_catalog_names();
        self.print_casts();
        self.print_function_columns();
        let has_names = self.name_results(query, names);
        let mut text = self.editor.finish();
        if !has_names {
            let names: Vec<String> =
                self.view.columns.iter().map(|column| quoted(&column.name)).collect();
            text = format!("SELECT v.{} FROM ({text}) v({})", names.join(", v."), names.join(", "));
        }
        let statement = phantom_parser::parse(&text)?
            .pop()
            .ok_or_else(|| Error::internal("view text is empty"))?;
        let text = statement.node.deparse(DeparseOptions::default());
        text.map_err(|error| Error::internal(format!("cannot deparse a view: {error}")))
    }

    /// Rewrites each table in FROM, and chooses the names of its columns.
    fn print_sources(&mut self) {
        let notes = self.notes;
        let references = notes.columns.values().map(|(_, reference)| reference);
        let references = references.chain(notes.stars.values().flat_map(|(_, all)| all));
        let bare = references
            .filter(|reference| reference.item.is_none())
            .map(|reference| &reference.name);
        let fixed: Set<String> = bare.chain(&notes.fixed_names).cloned().collect();
        // A new name must not make a new pair of columns for a join that stays NATURAL.
        let is_natural =
            self.natural_words(self.editor.token_count()).count() > notes.natural_joins.len();
        let mut taken = if is_natural { notes.column_names.clone() } else { fixed.clone() };
        taken.extend(self.apart.values().cloned());
        let mut item_names = notes.item_names.clone();
        // FOR UPDATE OF names items too.
        let keeps_items = self.editor.has_word("OF");
        for (relation, source) in &notes.sources {
            let Some(table) = self.catalog.table_by_oid(source.oid) else { continue };
            let item = match &source.range.alias {
                Some(alias) => &alias.aliasname,
                None if !keeps_items && item_names.insert(table.name.clone()) => &table.name,
                None => &source.range.relname,
            };
            let mut columns = column_names(source, table, &fixed, &taken);
            let apart = self.apart.iter().filter(|((of, _), _)| of == relation);
            columns.extend(apart.map(|((_, attnum), name)| (*attnum, name.clone())));
            if is_natural {
                taken.extend(columns.values().cloned());
            }
            let renamed = CurrentNames { item: item.clone(), columns };
            self.print_source(source, table, &renamed);
            self.renamed.insert(*relation, renamed);
        }
    }

    fn print_source(&mut self, source: &FromSource, table: &Table, renamed: &CurrentNames) {
        let parts = if source.range.catalogname.is_empty() { 2 } else { 3 };
        let Some(mut tokens) = self.editor.name_at(source.range.location, parts) else { return };
        if let Some(alias) = &source.range.alias {
            tokens.end += 1 + usize::from(self.editor.word(tokens.end) == "AS");
            tokens.end += if alias.colnames.is_empty() { 0 } else { 2 * alias.colnames.len() + 1 };
        }
        let differs = |(attnum, name): &(&u16, &String)| {
            table.column(**attnum).is_some_and(|column| column.name != **name)
        };
        let has_aliases = renamed.columns.iter().any(|column| differs(&column));
        let aliases: Vec<String> =
            renamed.columns.values().filter(|_| has_aliases).map(|name| quoted(name)).collect();
        let is_visible =
            self.visible.contains(&table.oid) && !self.notes.cte_names.contains(&table.name);
        let schema = if is_visible { String::new() } else { quoted(&table.schema) + "." };
        let mut words = vec![schema + &quoted(&table.name)];
        if renamed.item != table.name || !aliases.is_empty() {
            words.push(quoted(&renamed.item));
        }
        if !aliases.is_empty() {
            words.push(format!("({})", aliases.join(", ")));
        }
        if let Some(merged) = self.notes.natural_joins.get(&source.range.location) {
            let word = self.natural_words(tokens.start).next().expect("the join is NATURAL");
            self.editor.replace(word..word + 1, String::new());
            let merged: Vec<_> = merged.iter().map(|name| quoted(name)).collect();
            words.push(format!("USING ({})", merged.join(", ")));
        }
        self.editor.replace(tokens, words.join(" "));
    }

    /// The NATURAL tokens before token `end`, the nearest first.
    fn natural_words(&self, end: usize) -> impl Iterator<Item = usize> {
        (0..end).rev().filter(|at| self.editor.word(*at) == "NATURAL")
    }

    /// The current text of a reference, and the name that it gives to a result column.
    fn reference(&self, reference: &ColumnReference) -> (String, String) {
        let Some(item) = &reference.item else {
            let name = reference
                .origins
                .first()
                .and_then(|origin| self.apart.get(origin))
                .unwrap_or(&reference.name);
            return (quoted(name), name.clone());
        };
        let (relation, attnum) = reference.column.unzip();
        let renamed = relation.and_then(|relation| self.renamed.get(&relation));
        let item = renamed.map_or(item, |renamed| &renamed.item);
        let name = renamed.zip(attnum).and_then(|(renamed, attnum)| renamed.columns.get(&attnum));
        let name = name.unwrap_or(&reference.name);
        (format!("{}.{}", quoted(item), quoted(name)), name.clone())
    }

    /// Gives renamed functions their current names. Returns the old ones, by their tokens.
    fn print_calls(&mut self) -> Map<usize, String> {
        let mut changed = Map::new();
        for first in 0..self.editor.token_count() {
            let oid = self.editor.word(first + 2).trim_matches('"').parse().ok();
            let oid = oid.filter(|_| self.editor.word(first) == STORED_ROUTINE_SCHEMA);
            let Some(routine) = oid.and_then(|oid| self.catalog.routine(oid)) else { continue };
            let old = self.editor.word(first + 4);
            if old == quoted(&routine.name) || old == always_quoted(&routine.name) {
                continue;
            }
            self.editor.replace(first + 4..first + 5, quoted(&routine.name));
            changed.insert(first, old.to_owned());
        }

        // In FROM, the old name stays as an alias.
        for first in self
            .notes
            .unaliased_calls
            .iter()
            .filter_map(|location| self.editor.token_at(*location))
            .collect::<Vec<_>>()
        {
            let Some(old) = changed.remove(&first) else { continue };
            let mut end = self.editor.after_brackets(first + 5);
            while matches!(self.editor.word(end), "WITH" | "ORDINALITY" | "AS") {
                end += 1;
            }
            self.editor.append(first..end, format!(" {old}"));
        }
        changed
    }

    /// Names the only column of each built-in function in FROM that has just an alias.
    fn print_function_columns(&mut self) {
        for (location, name) in &self.notes.function_columns {
            let Some(first) =
                self.editor.token_at(*location).filter(|at| self.editor.word(at + 1) == "(")
            else {
                continue;
            };
            let alias = self.editor.after_brackets(first + 1);
            if self.editor.word(alias) == quoted(name) {
                self.editor.append(first..alias + 1, format!("({})", quoted(name)));
            }
        }
    }

    fn print_references(&mut self) {
        let notes = self.notes;
        // The old names of the columns whose names have changed, by their tokens.
        let mut changed = self.print_calls();
        for (location, (parts, reference)) in &notes.columns {
            if reference.item.is_none()
                && reference.origins.iter().all(|origin| !self.apart.contains_key(origin))
            {
                continue;
            }
            let Some(tokens) = self.editor.name_at(*location, *parts) else { continue };
            // The binder also binds short texts of its own, whose locations mean nothing here.
            let written = self.editor.word(tokens.end - 1);
            if written != reference.name && written != always_quoted(&reference.name) {
                continue;
            }
            let (text, name) = self.reference(reference);
            if name != reference.name {
                changed.insert(tokens.start, quoted(&reference.name));
            }
            self.editor.replace(tokens, text);
        }
        for (location, name) in &notes.unnamed_targets {
            let Some(tokens) = self.editor.target_at(*location) else { continue };
            if changed.range(tokens.clone()).any(|(_, old)| *old == quoted(name)) {
                self.editor.append(tokens, format!(" AS {}", quoted(name)));
            }
        }
        for (location, (_, columns)) in &notes.stars {
            let names: Vec<&str> =
                columns.iter().map(|reference| reference.name.as_str()).collect();
            self.print_star(*location, &names);
        }
        let has_values = self.editor.has_word("VALUES");
        for (location, (parts, relation)) in &notes.rows {
            let tokens = self.editor.name_at(*location, *parts);
            if let Some((tokens, renamed)) = tokens.zip(self.renamed.get(relation)) {
                // VALUES would expand a star.
                let star = if *parts == 1 && has_values { "" } else { ".*" };
                self.editor.replace(tokens, format!("{}{star}", quoted(&renamed.item)));
            }
        }
    }

    /// Expands a star into result columns of these names. A subquery with two columns of one name keeps its
    /// star, whose meaning cannot change. Returns whether there is no such subquery.
    fn print_star(&mut self, location: i32, names: &[&str]) -> bool {
        let Some((parts, columns)) = self.notes.stars.get(&location) else { return false };
        // A query also keeps its star if it has a merged column that no name would identify.
        let is_hidden = |bare: &ColumnReference| {
            let name = self.reference(bare).1;
            columns.iter().filter(|reference| self.reference(reference).1 == name).count() > 1
        };
        if columns.iter().any(|reference| reference.item.is_none() && is_hidden(reference)) {
            return false;
        }
        let ambiguous = columns.iter().filter(|reference| reference.is_ambiguous);
        let whole: Set<&String> =
            ambiguous.filter_map(|reference| reference.item.as_ref()).collect();
        let (mut targets, mut printed) = (Vec::with_capacity(columns.len()), Set::new());
        for (column, wanted) in columns.iter().zip(names) {
            match (column.item.as_ref().filter(|item| whole.contains(item)), self.reference(column))
            {
                (Some(item), _) if printed.insert(item) => {
                    targets.push(format!("{}.*", quoted(item)));
                }
                (Some(_), _) => {}
                (None, (text, name)) if name == *wanted => targets.push(text),
                (None, (text, _)) => targets.push(format!("{text} AS {}", quoted(wanted))),
            }
        }
        if let Some(tokens) = self.editor.name_at(location, *parts).filter(|_| !targets.is_empty())
        {
            self.editor.replace(tokens, targets.join(", "));
        }
        whole.is_empty()
    }

    /// Rewrites the names of types, and the literals that name labels and relations.
    fn print_catalog_names(&mut self) {
        for (location, ty) in &self.notes.types {
            let found = ty.user_type().and_then(|ty| self.catalog.user_type_by_oid(ty.0));
            if let Some((tokens, of)) = self.editor.name_at(*location, 2).zip(found) {
                let brackets = if *ty == of.ty() { "" } else { "[]" };
                let name = format!("{}.{}{brackets}", quoted(&of.schema), quoted(&of.name));
                self.editor.replace(tokens, name);
            }
        }
        for (location, (parts, oid)) in &self.notes.row_types {
            let found = self.catalog.table_by_oid(*oid);
            if let Some((tokens, of)) = self.editor.name_at(*location, *parts).zip(found) {
                self.editor.replace(tokens, format!("{}.{}", quoted(&of.schema), quoted(&of.name)));
            }
        }
        for (location, literal) in &self.notes.literals {
            let text = match literal {
                ViewLiteral::Row(text) => Some(text.clone()),
                ViewLiteral::Labels(value) => self.labels(value),
                ViewLiteral::Relation(name) => self.relation(name),
            };
            if let Some((tokens, text)) = self.editor.name_at(*location, 1).zip(text) {
                self.editor.replace(tokens, format!("'{}'", text.replace('\'', "''")));
            }
        }
    }

    /// Gives constants their types, by which they are later shown in the session's format.
    fn print_casts(&mut self) {
        // A cast to a domain does not name the constant's type.
        let domains = self.notes.types.iter().filter(|(_, ty)| ty.is_domain());
        let domains: Set<usize> = domains.filter_map(|(at, _)| self.editor.token_at(*at)).collect();
        for (location, types) in &self.notes.constants {
            // A cast would rename a result column that has no alias.
            let is_target = self.notes.unnamed_targets.iter().any(|(at, _)| at == location);
            if let [ty, others @ ..] = types.as_slice()
                && others.iter().all(|other| other == ty)
                && !is_target
                && !ty.has_rows()
            {
                match self
                    .editor
                    .string_at(*location)
                    .filter(|span| domains.contains(&(span.end + 1)))
                {
                    Some(tokens) => self.editor.append(tokens, format!("::{}", ty.sql_name())),
                    None => self.editor.cast_string(*location, ty.sql_name()),
                }
            }
        }
    }

    /// The current text of a label, or of an array of labels.
    fn labels(&self, value: &Datum) -> Option<String> {
        match value {
            Datum::Registered(ty, position) => {
                let labels = &self.catalog.user_type_by_oid(ty.0)?.labels;
                labels
                    .iter()
                    .find(|label| label.position == *position)
                    .map(|label| label.text.clone())
            }
            Datum::Array(array) => {
                let labels = (0..array.len()).map(|at| self.labels(&array.elements().datum(at)));
                let labels: Vec<Datum> = labels
                    .map(|label| label.map_or(Datum::Null, |label| Datum::text(&label)))
                    .collect();
                let labels = Column::from_datums(TypeId::TEXT, &labels);
                let array =
                    Array::new(TypeId::TEXT_ARRAY, array.dimensions().to_vec(), labels).ok()?;
                let mut text = String::new();
                format::write_text(&Datum::Array(array.into()), &default_format(), &mut text);
                Some(text)
            }
            _ => None,
        }
    }

    /// The qualified name of the relation that a `regclass` literal means. Earlier releases did not record it,
    /// so their literals are looked up as with the default search path.
    fn relation(&self, literal: &str) -> Option<String> {
        let table = match self.view.view.as_ref()?.relation_of_literal(literal) {
            Some(oid) => self.catalog.table_by_oid(oid),
            None => self
                .catalog
                .tables()
                .find(|table| table.schema == "public" && quoted(&table.name) == literal),
        };
        table.map(|table| format!("{}.{}", quoted(&table.schema), quoted(&table.name)))
    }

    /// Gives the result columns the names of the view's columns. Returns false if the query has no place for them.
    fn name_results(&mut self, query: &SelectStmt, names: &[String]) -> bool {
        let wanted: Vec<&str> =
            self.view.columns.iter().map(|column| column.name.as_str()).collect();
        let is_renamed = !names.iter().eq(&wanted);
        // A name in GROUP BY would mean a table's column, once one has that name.
        for (location, (at, is_of_grouping)) in &self.notes.outputs {
            if let Some(tokens) =
                self.editor.name_at(*location, 1).filter(|_| is_renamed || *is_of_grouping)
            {
                self.editor.replace(tokens, (at + 1).to_string());
            }
        }
        let mut first = query;
        while let Some(left) = &first.larg {
            first.rarg.iter().for_each(|select| self.name_later_results(select, &wanted));
            first = left;
        }
        if !is_renamed || !first.values_lists.is_empty() {
            return !is_renamed;
        }
        let (mut at, mut has_places) = (0, true);
        for target in &first.target_list {
            let Some(Node::ResTarget(target)) = node_of(Some(target)) else { continue };
            if let Some((_, columns)) = self.notes.stars.get(&target.location) {
                has_places &=
                    self.print_star(target.location, wanted.get(at..).unwrap_or_default());
                at += columns.len();
                continue;
            }
            if let Some(name) =
                wanted.get(at).filter(|name| names.get(at).is_some_and(|own| own != *name))
            {
                self.name_target(target, name);
            }
            at += 1;
        }
        has_places
    }

    /// Repeats the view's column names in a later operand of a set operation, unless the operand's clauses
    /// may use its own names.
    fn name_later_results(&mut self, query: &SelectStmt, wanted: &[&str]) {
        let has_star = query.target_list.len() != wanted.len();
        if has_star
            || [&query.sort_clause, &query.group_clause, &query.distinct_clause]
                .iter()
                .any(|clause| !clause.is_empty())
        {
            return;
        }
        for (target, name) in query.target_list.iter().zip(wanted) {
            let Some(Node::ResTarget(target)) = node_of(Some(target)) else { continue };
            let derived = self.notes.unnamed_targets.iter().find(|(at, _)| *at == target.location);
            let current_name = derived.map_or(&target.name, |(_, name)| name);
            // A constant with a name would get a cast when it is printed again.
            if !current_name.is_empty()
                && current_name != name
                && !self.notes.constants.contains_key(&target.location)
            {
                self.name_target(target, name);
            }
        }
    }

    fn name_target(&mut self, target: &ResTarget, name: &str) {
        let Some(tokens) = self.editor.target_at(target.location) else { return };
        if target.name.is_empty() {
            self.editor.append(tokens, format!(" AS {}", quoted(name)));
        } else {
            self.editor.replace(tokens.end - 1..tokens.end, quoted(name));
        }
    }
}

/// The names under which the printed query sees a table's columns. A column keeps its old name if that is an alias
/// or among `fixed`. Any other column has its current name, with a suffix if that is new and `taken`.
fn column_names(
    source: &FromSource,
    table: &Table,
    fixed: &Set<String>,
    taken: &Set<String>,
) -> Map<u16, String> {
    let aliases = source.range.alias.as_ref().map_or_default(|alias| strings_of(&alias.colnames));
    let columns = || (1..).zip(&table.columns).filter(|(_, column)| !column.is_dropped);
    let mut names: Map<u16, String> = Map::new();
    for (attnum, column) in columns() {
        let stays = |old: &&String| {
            **old == column.name || fixed.contains(*old) || aliases.contains(&old.as_str())
        };
        names.extend(source.columns.get(&attnum).filter(stays).map(|old| (attnum, old.clone())));
    }
    for (attnum, column) in columns() {
        if names.contains_key(&attnum) {
            continue;
        }
        let is_free =
            |name: &String| !taken.contains(name) && !names.values().any(|other| other == name);
        let name = free_name(&column.name, is_free);
        names.insert(attnum, name);
    }
    names
}
