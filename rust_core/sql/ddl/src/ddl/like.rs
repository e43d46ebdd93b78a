//! `CREATE TABLE (LIKE source ..)`: copies columns, and on request their defaults, constraints and indexes.

use pg_query::protobuf;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_binder::bind::access::check_usage;
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::stored::type_usage::check_copy;
use phantom_binder::bind::{BindContext, Binder};
use phantom_catalog::system::numbers::{CLASSES, CONSTRAINTS, index_of};
use phantom_catalog::{
    Column, ColumnDefault, Comment, Hint, Identity, Index, KeyExpression, REGCLASS_CAST, Sequence,
    StatisticsObject, Table,
};
use phantom_statement::schema::{CreateTable, NewIndex, NewIndexKey};

use super::column::{Constraints, KeyConstraint};
use super::table::add_column;

/// The bits of PostgreSQL's `TableLikeOption` that have a meaning here.
#[derive(Clone, Copy)]
enum Including {
    Comments = 1,
    Compression = 1 << 1,
    Constraints = 1 << 2,
    Defaults = 1 << 3,
    Generated = 1 << 4,
    Identity = 1 << 5,
    Indexes = 1 << 6,
    Statistics = 1 << 7,
    Storage = 1 << 8,
}

/// The clause that copies the columns and CHECK constraints of its parent to a new partition.
pub(super) fn of_parent(parent: &protobuf::RangeVar) -> protobuf::Node {
    let options = Including::Constraints as u32
        | Including::Defaults as u32
        | Including::Generated as u32
        | Including::Storage as u32
        | Including::Compression as u32;
    let clause =
        protobuf::TableLikeClause { relation: Some(parent.clone()), options, ..Default::default() };
    protobuf::Node { node: Some(protobuf::node::Node::TableLikeClause(clause)) }
}

/// Whether a name is that of a composite type. Without a schema, it is found along the search path.
pub(super) fn is_composite_type(resolver: Resolver<'_>, schema: &str, name: &str) -> bool {
    let ty = match schema {
        "" => resolver.user_type_on_path(name),
        schema => resolver.context.user_type_in(schema, name),
    };
    ty.is_some_and(phantom_types::TypeId::is_composite)
}

/// A LIKE clause.
pub(crate) struct LikeClause {
    source: Arc<Table>,
    options: u32,
    /// The number of each of its columns in the new table.
    numbers: Map<u16, u16>,
}

/// Copies the columns and the primary key. The rest follows the table's own constraints (`LikeClause::add_rules`).
pub(crate) fn like(
    binder: &mut Binder<'_>,
    clause: &protobuf::TableLikeClause,
    table: &mut CreateTable,
    constraints: &mut Constraints,
) -> Result<LikeClause> {
    let range = clause.relation.as_ref().expect("LIKE names a table");

    // The source may be a view, but not a sequence.
    let source = match binder.resolver().relation(&range.schemaname, &range.relname) {
        Some(other) if other.kind() != "table" => other,
        None if is_composite_type(binder.resolver(), &range.schemaname, &range.relname) => {
            return Err(binder.unsupported(range.location, "LIKE of a composite type"));
        }
        _ => binder.resolver().look_up(range)?,
    };
    binder.at(range.location, check_usage(binder.resolver(), &source.schema))?;
    if source.sequence.is_some() {
        let message = format!("relation \"{}\" is invalid in LIKE clause", source.name);
        return Err(binder
            .error(sqlstate::WRONG_OBJECT_TYPE, range.location, message)
            .with_detail("This operation is not supported for sequences."));
    }

    // Append its columns, with the properties that INCLUDING selects.
    binder.dependencies.relations.push(Arc::clone(&source));
    table.like.push((source.schema.clone(), source.name.clone()));
    let like = LikeClause {
        numbers: new_numbers(&source, &table.described()),
        source,
        options: clause.options,
    };
    for (attnum, column) in (1..).zip(&like.source.columns).filter(|(_, column)| !column.is_dropped)
    {
        let identity =
            identity_of(&binder.context, column).filter(|_| like.has(Including::Identity));
        add_column(table, like.column(column), identity)?;
        table.comments.extend(like.comment((CLASSES, like.source.oid, attnum), 0));
    }
    table.hints.extend(like.column_hints());
    for original in like.source.statistics.iter().filter(|_| like.has(Including::Statistics)) {
        binder.dependencies.is_single_use = true;
        let copy = super::statistics::copied(&binder.context, original, table, &|attnum| {
            like.numbers[&attnum]
        });
        table.statistics.push(copy);
        table.comments.extend(
            like.comment((StatisticsObject::CLASS, original.oid, 0), table.statistics.len()),
        );
    }

    if like.has(Including::Indexes) && !like.source.primary_key.is_empty() {
        let columns = like.source.primary_key.iter().map(|at| like.name(*at)).collect();
        let parameters = like.parameters(Hint::PRIMARY_KEY);
        // Position 0 stands for the primary key.
        table.comments.extend(like.comment((CLASSES, index_of(like.source.oid), 0), 0));
        constraints.keys.push(KeyConstraint {
            included: like.source.included_in_key().map(|at| like.name(at)).collect(),
            columns,
            parameters,
            location: -1,
            is_primary: true,
            ..KeyConstraint::default()
        });
    }
    Ok(like)
}

/// The numbers that the columns of `source` get in `table`. They follow its columns, unless they merge with inherited ones.
fn new_numbers(source: &Table, table: &Table) -> Map<u16, u16> {
    let mut free = (1..).skip(table.columns.len());
    let columns = (1..).zip(&source.columns).filter(|(_, column)| !column.is_dropped);
    columns
        .filter_map(|(attnum, column)| {
            Some((attnum, table.attnum(&column.name).or_else(|| free.next())?))
        })
        .collect()
}

/// The default of a column's copy. The copy of a `serial` column shares the original's sequence.
pub(super) fn copied_default(column: &Column) -> Option<ColumnDefault> {
    match column.default.as_ref()? {
        ColumnDefault::Sequence(oid, Identity::Serial) => {
            Some(ColumnDefault::Expression(format!("nextval('{oid}'{REGCLASS_CAST})")))
        }
        ColumnDefault::Sequence(..) => None,
        expression @ ColumnDefault::Expression(_) => Some(expression.clone()),
    }
}

/// A new sequence with the same options as the sequence of an identity column.
fn identity_of(context: &BindContext<'_>, column: &Column) -> Option<(Identity, Sequence)> {
    let Some(ColumnDefault::Sequence(oid, identity)) = column.default else { return None };
    let sequence = context.catalog.table_by_oid(oid)?.sequence?;
    (identity != Identity::Serial)
        .then_some((identity, Sequence { restart: None, owner: None, ..sequence }))
}

impl LikeClause {
    fn has(&self, option: Including) -> bool {
        self.options & option as u32 != 0
    }

    /// The name of a column of the source; empty for 0, which stands for an expression.
    fn name(&self, attnum: u16) -> String {
        self.source.column(attnum).map_or_else(String::new, |column| column.name.clone())
    }

    /// The number that a source column has in the new table.
    fn number(&self, attnum: u16) -> u16 {
        self.numbers[&attnum]
    }

    fn column(&self, column: &Column) -> Column {
        let default = copied_default(column).filter(|_| self.has(Including::Defaults));
        let generated = column.generated.as_ref().filter(|_| self.has(Including::Generated));
        let generated = generated.map(|formula| formula.renumbered(&|at| self.number(at)));
        Column { default, generated, missing: None, ..column.clone() }
    }

    /// The storage modes and compression methods of the new columns.
    fn column_hints(&self) -> impl Iterator<Item = Hint> {
        let is_copied = |hint: &&Hint| match hint.name.as_str() {
            Hint::STORAGE => self.has(Including::Storage),
            Hint::COMPRESSION => self.has(Including::Compression),
            _ => false,
        };
        let copied = self.source.hints.iter().filter(is_copied);
        copied.map(|hint| Hint { column: self.number(hint.column), ..hint.clone() })
    }

    /// The storage parameters of an index of the source.
    fn parameters(&self, index: u32) -> Vec<(String, String)> {
        self.source
            .parameters(index, 0)
            .map(|hint| (hint.name.clone(), hint.value.clone()))
            .collect()
    }

    fn index(&self, index: &Index) -> NewIndex {
        let number = |attnum| self.number(attnum);
        let keys = index.keys.iter().map(|key| NewIndexKey {
            column: self.name(key.column),
            descending: key.descending,
            nulls_first: key.nulls_first,
            pattern_class: key.pattern_class,
            collation: key.collation.map(phantom_catalog::Collation::stored),
        });
        let expressions = index.expressions.iter().map(|expression| KeyExpression {
            formula: expression.formula.renumbered(&number),
            ..expression.clone()
        });
        NewIndex {
            parameters: self.parameters(index.oid),
            name: String::new(),
            keys: keys.collect(),
            is_unique: index.is_unique,
            is_constraint: index.is_constraint,
            deferrable: index.deferrable,
            exclusion: index.exclusion.clone(),
            nulls_are_equal: index.nulls_are_equal,
            expressions: expressions.collect(),
            condition: index.condition.as_ref().map(|condition| condition.renumbered(&number)),
            method: index.method.clone(),
            included: index.included.iter().map(|attnum| self.name(*attnum)).collect(),
        }
    }

    /// The copy of a comment on a part of the source, for the new part at `position`. `of` is the comment's
    /// class, OID and column.
    fn comment(&self, of: (u32, u32, u16), position: usize) -> Option<Comment> {
        let mut comments = self.source.comments.iter().filter(|_| self.has(Including::Comments));
        let comment =
            comments.find(|comment| (comment.class, comment.oid, comment.column) == of)?;
        let column = if comment.column == 0 { 0 } else { self.number(comment.column) };
        Some(Comment { oid: u32::try_from(position).ok()?, column, ..comment.clone() })
    }

    /// Checks USAGE on the types that the copied expressions name.
    pub(super) fn check_types(&self, binder: &mut Binder<'_>) -> Result<()> {
        let source = &self.source;
        let mut texts: Vec<&String> = Vec::new();
        for column in source.columns.iter().filter(|column| !column.is_dropped) {
            if let Some(ColumnDefault::Expression(text)) = &column.default {
                texts.extend(self.has(Including::Defaults).then_some(text));
            }
            let generated = column.generated.iter().filter(|_| self.has(Including::Generated));
            texts.extend(generated.map(|formula| &formula.text));
        }
        let checks = source.checks.iter().filter(|_| self.has(Including::Constraints));
        texts.extend(checks.map(|check| &check.condition));
        for index in source.indexes.iter().filter(|_| self.has(Including::Indexes)) {
            texts.extend(index.expressions.iter().map(|key| &key.formula.text));
            texts.extend(index.condition.iter().map(|formula| &formula.text));
        }
        for statistics in source.statistics.iter().filter(|_| self.has(Including::Statistics)) {
            texts.extend(statistics.expressions.iter().map(|key| &key.formula.text));
        }
        texts.into_iter().try_for_each(|text| check_copy(binder, text))
    }

    /// Copies CHECK constraints and indexes, as far as the clause asks for them.
    ///
    /// # Errors
    /// `42710` if the name of a constraint is taken.
    pub(super) fn add_rules(&self, table: &mut CreateTable, is_partition: bool) -> Result<()> {
        for check in self.source.checks.iter().filter(|_| self.has(Including::Constraints)) {
            let copy = check.renumbered(&|attnum| self.number(attnum));
            if let Some(existing) = table.checks.iter().find(|other| other.name == check.name) {
                if is_partition && existing.condition == copy.condition && !existing.is_no_inherit {
                    continue;
                }
                let message = format!(
                    "constraint \"{}\" for relation \"{}\" already exists",
                    check.name, table.name.1
                );
                return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message));
            }
            table.checks.push(copy);
            table.comments.extend(self.comment((CONSTRAINTS, check.oid, 0), table.checks.len()));
        }
        for index in self.source.indexes.iter().filter(|_| self.has(Including::Indexes)) {
            table.indexes.push(self.index(index));
            table.comments.extend(self.comment((CLASSES, index.oid, 0), table.indexes.len()));
        }
        Ok(())
    }
}
