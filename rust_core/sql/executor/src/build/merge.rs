//! Builds the operators of MERGE.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result};
use phantom_ir::bound::{Command, Cte, Derived, Expr, Query};
use phantom_ir::program::{Program, Shape, Source};
use phantom_types::TypeId;

use super::each::push_columns;
use super::{Builder, Built, Inputs};
use crate::op::{ActionRows, Merge, MergeParts, Project, WithJoinedRow};
use crate::statement_writes::EarlierWrites;

/// The rows of the join, as its actions read them: its columns, then the key and version of the target's row.
#[derive(Clone)]
pub(crate) struct MergeInput {
    pub rows: ActionRows,
    join: Arc<Derived>,
    /// The positions of the target's columns, by name, because partitions may order them differently.
    columns: Arc<Map<String, usize>>,
}

impl MergeInput {
    /// Whether a write is an INSERT whose RETURNING reads the source.
    pub(super) fn is_returned_by(&self, write: &Query) -> bool {
        let read = Source::of_all(write.targets.iter().map(|target| &target.expr));
        matches!(write.command, Command::Insert(_))
            && read
                .iter()
                .any(|source| matches!(source, Source::Column(of, _) if *of == self.join.relation))
    }

    /// Appends the join's columns to the rows that such a write has inserted.
    pub(super) fn append_to(&self, (input, mut shape): Built) -> Built {
        push_columns(&self.join, &[], &mut shape);
        (
            Box::new(WithJoinedRow {
                input,
                rows: self.rows.clone(),
                width: self.join.types.len(),
            }),
            shape,
        )
    }

    /// The rows of the action that `builder` builds, as if it had scanned its target.
    pub(super) fn rows_of(&self, builder: &Builder<'_>) -> Result<Built> {
        let query = builder.query;

        let mut shape = Shape::default();
        push_columns(&self.join, &[], &mut shape);
        shape.push(Source::Key(query.target), TypeId::BYTEA);
        shape.push(Source::Version(query.target), TypeId::INT8);

        let mut columns = super::pipeline::all_columns(&shape);
        for (attnum, column) in (1..).zip(&builder.target()?.columns) {
            columns.push(match self.columns.get(&column.name) {
                Some(at) => Program::column(*at, column.ty),
                None => builder.compiler().compile(&Expr::null(column.ty), &shape)?,
            });
            shape.push(Source::Column(query.target, attnum), column.ty);
        }
        let rows = Box::new(Project::new(Box::new(self.rows.clone()), columns));
        builder.filtered((rows, shape), &query.filter.iter().collect::<Vec<_>>())
    }
}

/// Builds the MERGE that is `builder`'s query. `keys` are the row ids of its actions, by their targets.
pub(super) fn merge(
    builder: &Builder<'_>,
    join: &Cte,
    keys: &mut Map<u16, Vec<[u8; 12]>>,
    earlier: &EarlierWrites,
) -> Result<Merge> {
    // The join exports the identity of the target's rows, which their writers lock.
    let join_builder = Builder { query: &join.query, ..*builder };
    let identity: Vec<Source> = join_builder.identities().collect();
    let missing = || Error::internal("the join of MERGE has no target");
    let place = |source| {
        let at = identity.iter().position(|column| *column == source);
        at.map(|at| join.query.targets.len() + at).ok_or_else(missing)
    };
    let target = join_builder.locked_columns(place)?.pop().ok_or_else(missing)?;

    let rows = ActionRows::default();
    let columns =
        Arc::new(join.query.targets.iter().map(|target| target.name.clone()).zip(0..).collect());
    let with = builder.query.with.as_slice();
    let mut actions = Map::new();
    for action in with.iter().filter(|cte| cte.is_merge_action()) {
        let write = Arc::new(action.query.clone());
        let join = write
            .derived()
            .next()
            .ok_or_else(|| Error::internal("an action of MERGE has no rows"))?;
        let merge = Some(MergeInput {
            rows: rows.clone(),
            join: Arc::new(join.clone()),
            columns: Arc::clone(&columns),
        });
        let inputs = Inputs { merge, ..Builder { query: &write, ..*builder }.with_ctes()? };
        let action_builder = Builder { query: &write, inputs: &inputs, eval: builder.eval };
        let writer = action_builder.any_write(&write, keys, earlier)?;

        actions.insert(action.number.into(), writer);
    }

    let join = join_builder.subquery_rows(&identity)?;
    Ok(Merge::new(MergeParts {
        join,
        target,
        actions,
        rows,
        earlier: earlier.clone(),
        has_returning: !builder.query.targets.is_empty(),
    }))
}
