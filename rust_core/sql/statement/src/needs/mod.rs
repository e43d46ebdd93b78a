//! The privileges that a statement needs on each table, sequence and routine.
//!
//! They are derived before simplification, so parts that are optimised away still need them. A plan
//! is shared by all roles that send the same text, so it records the requirements and never the
//! result of a check.

mod columns;

pub use columns::ColumnUses;
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_catalog::{
    CatalogSnapshot, ColumnDefault, Identity, LAST_VALUE, NEXTVAL, SETVAL, STATE,
};
use phantom_ir::bound::{Command, Expr, ExprKind, JoinTree, Query};
use phantom_types::{CatalogView, Datum, Right, Securable};

/// The privileges that a statement requires on a table, sequence or routine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Need {
    /// The OID of the table, sequence or routine.
    pub object: u32,
    /// The required privileges, as a bitmask of `Right`.
    pub rights: u16,
    /// Whether any one of `rights` is enough.
    pub any: bool,
    /// The role to check: the owner of the view that makes the access, or `None` for the current
    /// role.
    pub by: Option<u32>,
    /// Whether the statement looks the relation up by name, which requires USAGE on its schema.
    pub is_named: bool,
    /// The part of a table on which it is enough to have the privileges.
    pub extent: Extent,
}

/// A part of a table that has privileges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// The whole object.
    Whole,
    /// Any column, as for `count(*)`.
    AnyColumn,
    /// The column with this number.
    Column(u16),
}

impl Need {
    /// The privileges for `nextval`.
    pub fn for_nextval(sequence: u32) -> Self {
        Self {
            object: sequence,
            rights: Right::Usage as u16 | Right::Update as u16,
            any: true,
            by: None,
            is_named: true,
            extent: Extent::Whole,
        }
    }

    /// The privileges for `currval` and `lastval`.
    pub fn for_currval(sequence: u32) -> Self {
        Self { rights: Right::Usage as u16 | Right::Select as u16, ..Self::for_nextval(sequence) }
    }

    /// EXECUTE on a routine. As in PostgreSQL, the current role needs it even for a call in a view.
    pub fn execute(routine: u32) -> Self {
        Self {
            object: routine,
            rights: Right::Execute as u16,
            any: false,
            by: None,
            is_named: true,
            extent: Extent::Whole,
        }
    }
}

/// The schemas that binding has consulted for a role, and whether it had USAGE on each.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchemaUsage {
    role: String,
    schemas: Vec<(String, bool)>,
}

impl SchemaUsage {
    /// Whether a role has USAGE on a schema. Records the answer.
    pub fn ask(&mut self, catalog: &CatalogSnapshot, role: &str, schema: &str) -> bool {
        let has = has_usage(catalog, role, schema);
        if self.schemas.iter().all(|(known, _)| known != schema) {
            role.clone_into(&mut self.role);
            self.schemas.push((schema.to_owned(), has));
        }
        has
    }

    /// Whether all answers are still the same.
    pub fn is_current(&self, catalog: &CatalogSnapshot) -> bool {
        self.schemas.iter().all(|(schema, had)| has_usage(catalog, &self.role, schema) == *had)
    }
}

fn has_usage(catalog: &CatalogSnapshot, role: &str, schema: &str) -> bool {
    let role = catalog.role(role).map_or(u32::MAX, |role| role.oid);
    catalog.rights_of(role, &catalog.access_of_schema(schema), Right::OF_SCHEMAS)
        & Right::Usage as u16
        != 0
}

/// Facts for privilege checks that the binder knows and the bound tree does not record.
#[derive(Debug, Default)]
pub struct PrivilegeFacts {
    /// The written relations whose rows are compared with new ones, as ON CONFLICT does.
    pub compared: Vec<u16>,
    /// The written relations whose rows only the conditions of views or the join of MERGE read.
    pub unread: Set<u16>,
    /// The relations that views read, each with the view's owner.
    pub owners: Map<u16, u32>,
    /// The requirements on the views themselves.
    pub views: Vec<Need>,
    /// The requirements of parts that the bound tree lacks.
    pub others: Vec<Need>,
    /// The OIDs of the routines that the statement calls.
    pub routines: Set<u32>,
    /// For each derived relation that is a view, its index in `views`.
    pub view_places: Map<u16, usize>,
    /// The columns that the statement uses.
    pub columns: ColumnUses,
}

impl PrivilegeFacts {
    /// Records a call that the statement spells out. Unlike a default, such a call needs the privilege on an
    /// identity column's sequence.
    pub fn note_call(&mut self, call: &Expr) {
        let need = sequence_of(call).filter(|need| !self.others.contains(need));
        self.others.extend(need);
    }

    /// Requires UPDATE on a derived relation whose rows are locked, if it is a view.
    pub fn lock_view(&mut self, relation: u16) {
        if let Some(need) = self.view_places.get(&relation).and_then(|at| self.views.get_mut(*at)) {
            need.rights |= Right::Update as u16;
        }
    }
}

/// Checks that the role of `names` has the privileges that a statement requires.
///
/// # Errors
/// `42501` if not.
pub fn check(needs: &[Need], names: &CatalogView) -> Result<()> {
    let denied = |kind: &str, name: &str| {
        let message = format!("permission denied for {kind} {name}");
        Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message))
    };
    for Need { object: of, rights, any, by, is_named, extent } in needs {
        if *rights == Right::Execute as u16 {
            let is_held = |(held, _)| held & rights != 0;
            match names.user_routine(*of) {
                Some(routine)
                    if !names.rights(*by, Securable::Routine(*of)).is_some_and(is_held) =>
                {
                    return denied(routine.kind, &routine.name);
                }
                _ => continue,
            }
        }
        // A dropped relation is reported when the statement looks it up.
        let Some((schema, name)) = names.schema_and_name(*of) else { continue };
        let of_schema = Securable::Schema(names.schema(&schema).unwrap_or_default());
        let usage = names.rights(*by, of_schema).map_or(0, |(held, _)| held & Right::Usage as u16);
        if *is_named && usage == 0 {
            return denied("schema", &schema);
        }
        let object = match extent {
            Extent::Whole => Securable::Relation(*of),
            Extent::AnyColumn => Securable::AnyColumn(*of),
            Extent::Column(number) => Securable::Column(*of, *number),
        };
        let (held, _) = names.rights(*by, object).unwrap_or_default();
        if held & rights != *rights && !(*any && held & rights != 0) {
            return denied(names.kind(*of), &name);
        }
    }
    Ok(())
}

/// The privileges that a query requires.
pub fn of(query: &Query, mut seen: PrivilegeFacts, catalog: &CatalogSnapshot) -> Vec<Need> {
    let compared = seen.compared.iter().map(|relation| (*relation, Right::Select as u16));
    let mut tables: Map<u16, u16> = compared.collect();
    let mut needs: Vec<Need> = Vec::new();
    add(query, &mut tables, &mut needs);
    for relation in &seen.unread {
        tables.entry(*relation).and_modify(|rights| *rights &= !(Right::Select as u16));
    }
    // Writers of a table take values for its identity columns without a privilege on the sequences.
    let writes = Right::Insert as u16 | Right::Update as u16;
    let is_plain_values = |table: u32| {
        let mut targets = tables.iter().filter(|(_, rights)| **rights & writes != 0);
        query.is_write() && targets.any(|(at, _)| query.relations[usize::from(*at)].table == table)
    };
    needs.retain(|need| {
        *need != Need::for_nextval(need.object)
            || !table_of_identity(catalog, need.object).is_some_and(is_plain_values)
    });
    needs.extend(seen.others);
    seen.columns.complete(query, catalog);
    for (place, need) in seen.views.iter().enumerate() {
        let relations = seen
            .view_places
            .iter()
            .filter(|(_, view_place)| **view_place == place)
            .map(|(relation, _)| *relation);
        seen.columns.add_needs(*need, relations, catalog, &mut needs);
    }
    needs.extend(seen.routines.into_iter().map(Need::execute));
    for (at, rights) in tables {
        let relation = query.relations.get(usize::from(at)).expect("the relation is in the query");
        let by = seen.owners.get(&at).copied();
        let need = Need {
            object: relation.table,
            rights,
            any: false,
            by,
            is_named: true,
            extent: Extent::Whole,
        };
        seen.columns.add_needs(need, [at], catalog, &mut needs);
    }
    needs
}

/// Whether a write reads the rows of its target, other than through constraints and generated columns.
pub fn reads_target(write: &Query) -> bool {
    let mut read = 0;
    write.for_each_expr(&mut |expr| read += columns_of(write.target, expr));
    let rules = write.checks.iter().map(|check| &check.condition);
    let rules = rules.chain(write.generated.iter().map(|(_, value)| value));
    read > rules.map(|rule| columns_of(write.target, rule)).sum()
}

fn add(query: &Query, tables: &mut Map<u16, u16>, sequences: &mut Vec<Need>) {
    let mut need = |relation: u16, right: Right| {
        *tables.entry(relation).or_default() |= right as u16;
    };
    let writes = match &query.command {
        // Constraints are checked regardless of the writer's privileges.
        Command::Select | Command::Settle(_) | Command::Analyze(_) => None,
        Command::Insert(_) => Some(Right::Insert),
        Command::Update { .. } | Command::Enforce(_) => Some(Right::Update),
        Command::Delete => Some(Right::Delete),
    };
    let target = query.target;

    // Scanned tables need SELECT, and locked ones UPDATE.
    let mut pending: Vec<&JoinTree> = query.from.iter().collect();
    while let Some(tree) = pending.pop() {
        match tree {
            JoinTree::Relation(relation) if writes.is_some() && *relation == target => {}
            JoinTree::Relation(relation) => need(*relation, Right::Select),
            JoinTree::Join { left, right, .. } => pending.extend([&**left, &**right]),
            JoinTree::Derived(_) => {}
        }
    }
    for lock in query.locks.iter().filter(|_| !query.is_merge()) {
        need(lock.relation, Right::Update);
    }

    // The target needs SELECT only if the statement reads it.
    if let Some(right) = writes {
        need(target, right);
        if matches!(&query.command, Command::Insert(insert) if insert.update.is_some()) {
            need(target, Right::Update);
        }
        if reads_target(query) {
            need(target, Right::Select);
        }
    }

    // Add the needs of sequence calls and subqueries.
    query.for_each_expr(&mut |expr| {
        expr.any(&mut |expr| {
            sequences.extend(sequence_of(expr).filter(|need| !sequences.contains(need)));
            false
        });
    });
    query.for_each_query(&mut |inside| add(inside, tables, sequences));
}

/// The privileges that a query requires on sequences, other than the `exempt` ones.
pub fn of_sequences(query: &Query, exempt: &Set<u32>) -> Vec<Need> {
    let mut needs = Vec::new();
    add(query, &mut Map::new(), &mut needs);
    needs.retain(|need| *need != Need::for_nextval(need.object) || !exempt.contains(&need.object));
    needs
}

/// The table whose identity column has this sequence, if one has.
fn table_of_identity(catalog: &CatalogSnapshot, sequence: u32) -> Option<u32> {
    let owner = catalog.table_by_oid(sequence).and_then(|table| table.sequence?.owner);
    let column = owner.and_then(|(table, attnum)| catalog.table_by_oid(table)?.column(attnum));
    let default = column.and_then(|column| column.default.as_ref());
    matches!(default, Some(ColumnDefault::Sequence(_, Identity::ByDefault | Identity::Always)))
        .then_some(owner?.0)
}

fn columns_of(target: u16, expr: &Expr) -> usize {
    let mut count = 0;
    expr.any(&mut |expr| {
        count += usize::from(
            matches!(expr.kind, ExprKind::Column { relation, .. } if relation == target),
        );
        false
    });
    count
}

/// The privileges that a call requires on a sequence.
pub(crate) fn sequence_of(expr: &Expr) -> Option<Need> {
    let ExprKind::Call(oid, arguments) = &expr.kind else { return None };
    let (rights, any) = match *oid {
        NEXTVAL => (Right::Usage as u16 | Right::Update as u16, true),
        LAST_VALUE => (Right::Usage as u16 | Right::Select as u16, true),
        oid if SETVAL.contains(&oid) => (Right::Update as u16, false),
        oid if STATE.contains(&oid) => (Right::Select as u16, false),
        _ => return None,
    };
    match arguments.first().map(|argument| &argument.kind) {
        Some(ExprKind::Const(Datum::Registered(_, of))) => Some(Need {
            object: *of,
            rights,
            any,
            by: None,
            is_named: *oid != LAST_VALUE,
            extent: Extent::Whole,
        }),
        _ => None,
    }
}
