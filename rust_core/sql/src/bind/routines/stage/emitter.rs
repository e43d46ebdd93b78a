//! Writes the operations of a staged plan, and turns queries without calls into its parts.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_query::bound::{
    Command, DERIVED, Derived, Expr, ExprKind, JoinTree, Nested, PARAMETERS_MAX, Query, Relation,
    Rows, Target,
};
use phantom_query::catalog::Table;
use phantom_types::codec::row::COLUMNS_MAX;
use phantom_types::{NO_TYPMOD, TypeId};

use super::{compact_parameters, for_all_nodes, query_has_call};
use crate::bind::Binder;
use crate::bind::query::rows::column;
use crate::bind::rewrite::policies::is_session_check;
use crate::bind::routines::for_all_queries;
use crate::bind::routines::variables::packed_rows;
use crate::routine::Callee;
use crate::routine::staged::{Buffer, Op, Part, Reduction, Slot, Staged, Verb, Watched, When};
use crate::statement::{Body, Prepared};

/// The code that is emitted for each row of a loop, given the row's values.
pub(super) type Each<'x> = &'x mut dyn FnMut(&mut Emitter<'_, '_>, Vec<Expr>) -> Result<()>;

/// The position of a jump whose destination is not known yet.
#[must_use]
pub(super) struct Jump(usize);

/// A staged plan under construction. An expression reads a slot as the parameter of the same number.
pub(super) struct Emitter<'b, 'a> {
    pub binder: &'b mut Binder<'a>,
    /// The tables of the whole statement.
    relations: Vec<Relation>,
    /// The type of each slot.
    slots: Vec<TypeId>,
    /// The first slot of the outermost loop that is being emitted. Earlier slots do not change in that loop.
    pub first_loop_slot: Option<Slot>,
    buffers: usize,
    ops: Vec<Op>,
    pub watched: Vec<Watched>,
    /// The OIDs of the tables whose changed rows the parts report.
    pub reported: Vec<u32>,
    /// Whether the write that is being emitted is the statement's own, and not one of its WITH.
    pub counts: bool,
    /// Whether writes only read their input rows, into `prefetched`. The actions of a MERGE all read before any writes.
    pub is_prefetching: bool,
    /// The input rows of the next writes.
    pub prefetched: std::collections::VecDeque<Buffer>,
}

/// A visible target without a name.
pub(super) fn target(expr: Expr) -> Target {
    Target { expr, name: String::new(), hidden: false, origin: (0, 0) }
}

/// A query of these values over FROM items.
pub(super) fn select(from: Vec<JoinTree>, values: Vec<Expr>) -> Query {
    Query::select(from, values.into_iter().map(target).collect())
}

/// A reference to the column at a 0-based position.
pub(super) fn column_at(relation: u16, at: usize, ty: TypeId) -> Expr {
    Expr { kind: ExprKind::Column { relation, attnum: at as u16 + 1 }, ty, typmod: NO_TYPMOD }
}

/// The value of a slot.
pub(super) fn read(slot: Slot, ty: TypeId) -> Expr {
    Expr { kind: ExprKind::Param(slot), ty, typmod: NO_TYPMOD }
}

/// The slot that an expression from `Emitter::compute` reads.
pub(super) fn slot_of(value: &Expr) -> Slot {
    let ExprKind::Param(slot) = value.kind else { unreachable!("a computed value is in a slot") };
    slot
}

/// The error for a call in a place that cannot be cut out of its query.
pub(super) fn misplaced() -> Error {
    Error::unsupported("a call of a routine in this part of a query")
        .with_hint("Call it in a select list, in WHERE or in FROM.")
}

impl<'b, 'a> Emitter<'b, 'a> {
    /// Begins the plan of a statement, and takes over its tables and parameters.
    pub fn new(binder: &'b mut Binder<'a>, query: &mut Query, watched: Vec<Watched>) -> Self {
        let (relations, slots) =
            (std::mem::take(&mut query.relations), std::mem::take(&mut query.parameters));
        let mut reported: Vec<u32> =
            watched.iter().filter(|it| it.needs_events()).map(|it| it.table.oid).collect();
        reported.dedup();
        Self {
            binder,
            relations,
            first_loop_slot: None,
            slots,
            buffers: 1,
            ops: Vec::new(),
            watched,
            reported,
            counts: false,
            is_prefetching: false,
            prefetched: [].into(),
        }
    }

    pub fn finish(self, verb: Verb) -> Staged {
        let Self { slots, buffers, ops, watched, .. } = self;
        Staged { slots: slots.len(), buffers, watched, ..Staged::of(verb, ops) }
    }

    /// The table of a relation.
    pub fn table(&self, relation: u16) -> Arc<Table> {
        let table =
            self.binder.context.catalog.table_by_oid(self.relations[usize::from(relation)].table);
        Arc::clone(table.expect("a bound table is in the catalog snapshot"))
    }

    /// The callee of a function number, unless the function is built in.
    pub fn callee(&self, number: u32) -> Option<Arc<Callee>> {
        self.binder.routines.callee(number).cloned()
    }

    /// Allocates consecutive slots. Returns the first, and their values.
    pub fn slots(&mut self, types: &[TypeId]) -> Result<(Slot, Vec<Expr>)> {
        let first = self.slots.len();
        if first + types.len() > PARAMETERS_MAX {
            let message = "the statement has too many calls of routines";
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        self.slots.extend(types);
        Ok((
            first as Slot,
            (first as Slot..).zip(types).map(|(slot, ty)| read(slot, *ty)).collect(),
        ))
    }

    /// Allocates a buffer, which is empty whenever the next operation begins.
    pub fn buffer(&mut self) -> Buffer {
        self.ops.push(Op::Clear(self.buffers));
        self.buffers += 1;
        self.buffers - 1
    }

    pub fn push(&mut self, op: Op) {
        self.ops.push(op);
    }

    /// The position of the next operation.
    pub fn here(&self) -> usize {
        self.ops.len()
    }

    /// Adds an operation that jumps forward.
    pub fn forward(&mut self, op: Op) -> Jump {
        self.ops.push(op);
        Jump(self.ops.len() - 1)
    }

    pub fn jump(&mut self, when: When) -> Jump {
        self.forward(Op::Jump { when, to: 0 })
    }

    /// Makes jumps continue at the next operation.
    pub fn land(&mut self, jumps: impl IntoIterator<Item = Jump>) {
        let here = self.here();
        for Jump(at) in jumps {
            let (Op::Jump { to, .. } | Op::Next { to, .. } | Op::Before { to, .. }) =
                &mut self.ops[at]
            else {
                unreachable!("only these operations jump");
            };
            *to = here;
        }
    }

    /// Runs a query without calls, and appends its rows to a buffer.
    pub fn run(&mut self, query: Query, into: Buffer) -> Result<()> {
        self.run_part(query, into, true)
    }

    /// Like `run`, but on the newest rows instead of the statement's view.
    pub fn run_on_newest(&mut self, query: Query, into: Buffer) -> Result<()> {
        self.run_part(query, into, false)
    }

    fn run_part(&mut self, query: Query, into: Buffer, is_at_view: bool) -> Result<()> {
        let counts = self.counts && (query.command != Command::Select || query.is_merge());
        let part = self.part(query, is_at_view)?;
        self.push(Op::Run { part, into, counts });
        Ok(())
    }

    /// Computes expressions without calls into new, consecutive slots, and returns the values of those.
    pub fn compute(&mut self, exprs: Vec<Expr>) -> Result<Vec<Expr>> {
        let (first, values) = self.slots(&exprs.iter().map(|it| it.ty).collect::<Vec<_>>())?;
        if !exprs.is_empty() {
            self.assign(first, exprs)?;
        }
        Ok(values)
    }

    /// Computes expressions without calls into the slots from `first` on.
    pub fn assign(&mut self, first: Slot, exprs: Vec<Expr>) -> Result<()> {
        let part = self.part(select(Vec::new(), exprs), true)?;
        self.push(Op::Compute { part, first });
        Ok(())
    }

    /// Empties a buffer into a new slot, and returns its value.
    pub fn reduce(&mut self, from: Buffer, how: Reduction, ty: TypeId) -> Result<Expr> {
        let (slot, _) = self.slots(&[ty])?;
        self.push(Op::Reduce { from, how, slot });
        Ok(read(slot, ty))
    }

    /// Empties a buffer into rows that a later part can read. With `counted`, a last column numbers them.
    pub fn pack(&mut self, from: Buffer, types: &[TypeId], counted: bool) -> Result<Rows> {
        if types.len() > COLUMNS_MAX {
            let message =
                format!("a query that calls routines can use at most {COLUMNS_MAX} columns");
            return Err(Error::new(sqlstate::TOO_MANY_COLUMNS, message));
        }
        if types.is_empty() {
            return Err(Error::unsupported(
                "a query without columns in a statement that calls routines",
            ));
        }
        let packed = self.reduce(from, Reduction::Packed(types.to_vec()), TypeId::BYTEA)?;
        Ok(packed_rows(packed, types.to_vec(), counted))
    }

    /// Registers a derived relation. Its rows may be set later.
    pub fn derived(&mut self, types: &[TypeId], rows: Rows) -> Derived {
        self.binder.derived("", rows, types.iter().map(|ty| column("", *ty, NO_TYPMOD)).collect())
    }

    /// Emits a loop over the rows of a buffer.
    pub fn for_each(&mut self, from: Buffer, types: &[TypeId], each: Each<'_>) -> Result<()> {
        let (first, values) = self.slots(types)?;
        let top = self.here();
        let exit = self.forward(Op::Next { from, first, to: 0 });
        let outer = self.first_loop_slot;
        self.first_loop_slot = outer.or(Some(first));
        each(self, values)?;
        self.first_loop_slot = outer;
        self.push(Op::Jump { when: When::Always, to: top });
        self.land([exit]);
        Ok(())
    }

    /// Makes an ordinary statement of a query, with its own numbers for tables and parameters.
    fn part(&mut self, mut query: Query, is_at_view: bool) -> Result<Part> {
        query.checks.retain(|it| !is_session_check(it));
        if query_has_call(&query) {
            return Err(misplaced());
        }
        let inputs = compact_parameters(&mut query);
        query.parameters = inputs.iter().map(|slot| self.slots[usize::from(*slot)]).collect();
        let used =
            renumber(&mut query, &mut || self.derived(&[], Rows::Values(Vec::new())).relation)?;
        self.binder.relations =
            used.iter().map(|at| self.relations[usize::from(*at)].clone()).collect();
        self.binder.connect(&query);
        let reads_view = is_at_view && !query.scanned().is_empty();
        if reads_view && self.first_loop_slot.is_none() {
            // A snapshot is checked against the statement's SQL views too.
            let catalog = self.binder.context.catalog;
            let is_view = |it: &&Relation| {
                catalog.table_by_oid(it.table).is_some_and(|table| table.is_view())
            };
            self.binder.relations.extend(self.relations.iter().filter(is_view).cloned());
        }
        query.relations = std::mem::take(&mut self.binder.relations);
        if query.is_write() {
            query.watched.clone_from(&self.reported);
            let writes = query.with.iter_mut().filter(|it| it.query.is_write());
            writes.for_each(|it| it.query.watched.clone_from(&self.reported));
        }
        let parameters = query.parameters.clone();
        let column = |it: &Target| crate::routine::field(&it.name, it.expr.ty, it.expr.typmod);
        let columns = query.visible_targets().map(column).collect();
        let (planned, plan_error) = self.binder.planned(query)?;
        let body = Body::Query(Arc::new(planned));
        crate::bind::names::refuse_system_writes(&body)?;
        crate::bind::temporary::refuse_others(&body, self.binder.context)?;
        let statement = Prepared::new(self.binder.text, body, parameters, columns);
        let exemptions = self.binder.exemptions.clone();
        let statement =
            Prepared { plan_error, exemptions, nested: Some(Arc::default()), ..statement };
        Ok(Part {
            is_inline: statement.is_inline(),
            statement: Arc::new(statement),
            inputs,
            reads_view,
        })
    }
}

/// Numbers the tables that a query uses from 0 on, its own target first. Returns their former numbers.
///
/// A subquery may still name its outer values after a table that an earlier part has read. That table gets a
/// number from `unused`.
fn renumber(query: &mut Query, unused: &mut dyn FnMut() -> u16) -> Result<Vec<u16>> {
    let own = (query.command != Command::Select).then_some(query.target);
    let mut used: Vec<u16> = own.into_iter().collect();
    let others: Vec<u16> = query.writes().map(|it| it.target).chain(query.scanned()).collect();
    for relation in others {
        if !used.contains(&relation) {
            used.push(relation);
        }
    }
    let mut numbers: Map<u16, u16> = used.iter().copied().zip(0..).collect();
    for_all_nodes(query, &mut |expr| {
        let ExprKind::Subquery(subquery) = &expr.kind else { return };
        for it in subquery.nested.outer.iter().filter(|it| it.relation < DERIVED) {
            if it.value.kind != (ExprKind::Column { relation: it.relation, attnum: it.attnum }) {
                numbers.entry(it.relation).or_insert_with(&mut *unused);
            }
        }
    });
    let is_complete = std::cell::Cell::new(true);
    let renumber = |relation: &mut u16| match numbers.get(relation) {
        Some(number) => *relation = *number,
        None => is_complete.set(is_complete.get() && *relation >= DERIVED),
    };
    let of_nested =
        |nested: &mut Nested| nested.outer.iter_mut().for_each(|it| renumber(&mut it.relation));
    // Constraints and generated columns read the new row as relation 0, whatever the target's number.
    let mut rules = std::collections::VecDeque::new();
    for_all_queries(query, &mut |it| {
        rules.push_back((std::mem::take(&mut it.checks), std::mem::take(&mut it.generated)));
    });
    for_all_nodes(query, &mut |expr| match &mut expr.kind {
        ExprKind::Column { relation, .. } => renumber(relation),
        ExprKind::Subquery(subquery) => of_nested(&mut subquery.nested),
        _ => {}
    });
    for_all_queries(query, &mut |query| {
        (query.checks, query.generated) = rules.pop_front().expect("the same queries are visited");
        if query.command != Command::Select {
            renumber(&mut query.target);
        }
        query.locks.iter_mut().for_each(|lock| renumber(&mut lock.relation));
        let mut pending: Vec<&mut JoinTree> = query.from.iter_mut().collect();
        while let Some(tree) = pending.pop() {
            match tree {
                JoinTree::Relation(relation) => renumber(relation),
                JoinTree::Join { left, right, .. } => pending.extend([left.as_mut(), right]),
                JoinTree::Derived(derived) => {
                    if let Rows::Query(nested) = &mut derived.rows {
                        of_nested(nested);
                    }
                }
            }
        }
    });
    if is_complete.get() { Ok(used) } else { Err(misplaced()) }
}
