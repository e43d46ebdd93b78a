//! The writes of a statement: its own, and those in its WITH. Only the outermost query can have
//! them.

use phantom_base::Set;
use phantom_base::sync::Arc;

use super::{Command, Query, Rows};
use phantom_catalog::Table;

/// The name of the check that marks a MERGE and its actions.
const MERGE: &str = "MERGE";

impl super::Cte {
    /// Numbers from here on belong to the writes into partitions. The rest of the number is the relation of the
    /// partitioned table, whose write runs them.
    pub const FIRST_OF_PARTITIONS: u16 = 0x8000;

    /// Whether it is an action of MERGE, and not its copy for a partition.
    pub fn is_merge_action(&self) -> bool {
        self.query.is_merge() && self.query.is_write() && self.number < Self::FIRST_OF_PARTITIONS
    }
}

impl Query {
    /// Marks a SELECT as a MERGE, or a query in its WITH as its join or one of its actions.
    pub fn mark_as_merge(&mut self) {
        let condition = super::Expr::truth(true).or_fail(
            phantom_base::sqlstate::CARDINALITY_VIOLATION,
            "",
            None,
        );
        self.checks.push(super::Checked { name: MERGE.to_owned(), condition });
    }

    /// Whether the query has the mark of `mark_as_merge`. The actions of a MERGE add to the statement's row
    /// count, and may change a row only once.
    pub fn is_merge(&self) -> bool {
        self.checks.iter().any(|check| check.is_of_statement() && check.name == MERGE)
    }

    /// The join of a MERGE. Its first column is the number of the action for the row, and its named columns are
    /// those of the target.
    pub fn merge_join(&self) -> Option<&super::Cte> {
        self.with.iter().find(|cte| cte.query.is_merge() && !cte.query.is_write())
    }

    /// The OIDs of the tables that the statement names as targets of INSERT, UPDATE and DELETE.
    pub fn target_tables(&self) -> impl Iterator<Item = u32> {
        let named = self.with.iter().filter(|cte| cte.number < super::Cte::FIRST_OF_PARTITIONS);
        named
            .map(|cte| &cte.query)
            .chain([self])
            .filter(|query| {
                matches!(
                    query.command,
                    Command::Insert(_) | Command::Update { .. } | Command::Delete
                )
            })
            .filter_map(|write| Some(self.relations.get(usize::from(write.target))?.table))
    }

    /// Whether the statement's changes leave referencing rows alone, as in the replica role.
    pub fn ignores_children(&self) -> bool {
        self.relations.iter().any(|relation| self.switched.contains(&relation.table))
    }

    /// Whether its WITH has an INSERT, UPDATE or DELETE.
    pub fn has_writes_in_with(&self) -> bool {
        self.with.iter().any(|common| !matches!(common.query.command, Command::Select))
    }

    /// The queries that write: those of its WITH, then itself.
    pub fn writes(&self) -> impl Iterator<Item = &Query> {
        let all = self.with.iter().map(|common| &common.query).chain([self]);
        all.filter(|query| !matches!(query.command, Command::Select))
    }

    /// The number of row ids that this write needs. `tables` are those of the statement.
    pub fn row_ids_wanted(&self, tables: &[Arc<Table>]) -> usize {
        match (&self.command, tables.get(usize::from(self.target))) {
            (Command::Insert(insert), Some(table)) if table.primary_key.is_empty() => {
                insert.rows.len()
            }
            _ => 0,
        }
    }

    /// The order in which its writes run: positions in its WITH, and `None` for the query itself.
    ///
    /// A write runs before the queries that read its rows. As in PostgreSQL, those that the query
    /// itself does not need run after it, the last one first.
    pub fn write_order(&self) -> Vec<Option<usize>> {
        if !(0..self.with.len()).any(|at| self.is_write_at(at)) {
            return vec![None];
        }
        let mut order = Vec::new();
        for next in [None].into_iter().chain((0..self.with.len()).rev().map(Some)) {
            if order.contains(&next) || next.is_some_and(|at| !self.is_write_at(at)) {
                continue;
            }
            let needed = self.needed_by(next).into_iter().filter(|at| self.is_write_at(*at));
            let needed: Vec<_> = needed.map(Some).filter(|step| !order.contains(step)).collect();
            order.extend(needed);
            order.push(next);
        }
        order
    }

    fn is_write_at(&self, at: usize) -> bool {
        let is_run_by_another = |cte: &super::Cte| {
            cte.number >= super::Cte::FIRST_OF_PARTITIONS
                || cte.is_merge_action() && self.merge_join().is_some()
        };
        self.with.get(at).is_some_and(|cte| cte.query.is_write() && !is_run_by_another(cte))
    }

    /// The positions of the WITH queries that `reader` reads, directly or indirectly. `None` is the
    /// query itself.
    fn needed_by(&self, reader: Option<usize>) -> Set<usize> {
        let mut numbers = Set::new();
        match reader.and_then(|at| self.with.get(at)) {
            Some(common) => common.query.add_read(&mut numbers),
            None => Self { with: Vec::new(), ..self.clone() }.add_read(&mut numbers),
        }
        let mut needed = Set::new();
        for (at, common) in self.with.iter().enumerate().rev() {
            if numbers.contains(&common.number)
                || reader.is_none() && common.query.is_merge() && self.merge_join().is_some()
            {
                needed.insert(at);
                common.query.add_read(&mut numbers);
                common
                    .recursion
                    .iter()
                    .for_each(|recursion| recursion.query.add_read(&mut numbers));
            }
        }
        needed
    }

    /// Collects the numbers of the WITH queries that it references, at any depth.
    fn add_read(&self, numbers: &mut Set<u16>) {
        numbers.extend(self.derived().filter_map(|derived| match derived.rows {
            Rows::Cte(number) => Some(number),
            _ => None,
        }));
        self.for_each_query(&mut |inside| inside.add_read(numbers));
    }
}

impl super::Upsert {
    /// Whether the update leaves the conflicting row under its primary key.
    pub fn keeps_key(&self, table: &phantom_catalog::Table) -> bool {
        let mut of_key =
            self.assignments.iter().filter(|(attnum, _)| table.primary_key.contains(attnum));
        of_key.all(|(column, value)| {
            matches!(value.kind, super::ExprKind::Column { attnum, .. } if attnum == *column)
        })
    }
}
