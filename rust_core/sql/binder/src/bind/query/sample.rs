//! TABLESAMPLE, as a subquery that filters the table's rows. There are no pages, so SYSTEM picks single rows as
//! BERNOULLI does.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_catalog::NO_COLOCATION;
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind, JoinTree, Nested, Query, ROW_KEY, Rows, Target};
use phantom_types::postgres::CastContext;
use phantom_types::{NO_TYPMOD, TypeId};

use crate::bind::calls::builtin::call_by_name;
use crate::bind::expr::coerce::can_coerce;
use crate::bind::expr::location_of;
use crate::bind::scope::{RangeColumn, Scope};
use crate::bind::{Binder, NO_LOCATION, node_of, strings_of};

const INVALID_ARGUMENT: SqlState = SqlState(*b"2202H");

impl Binder<'_> {
    /// Samples a FROM item that has been bound.
    pub(super) fn sampled(
        &mut self,
        sample: &protobuf::RangeTableSample,
        (tree, scope): (JoinTree, Scope),
    ) -> Result<(JoinTree, Scope)> {
        let item = scope.items.first().expect("a relation is one item");
        let table = item.table.as_ref().filter(|table| table.colocation != NO_COLOCATION);
        let (&JoinTree::Relation(relation), Some(table)) = (&tree, table) else {
            let message = "TABLESAMPLE clause can only be applied to tables and materialized views";
            let location = match node_of(sample.relation.as_deref()) {
                Some(Node::RangeVar(range)) => range.location,
                _ => sample.location,
            };
            return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, location, message));
        };
        let mut arguments = self.sample_arguments(sample)?;
        let range = &self.range_table.entries[&relation];
        // A row is identified by its primary key, or else by its row ID.
        if sample.repeatable.is_some() && table.primary_key.is_empty() {
            arguments.push(Expr::column(relation, ROW_KEY, TypeId::BYTEA));
        }
        // Inside a view, the whole row also has the columns that were added later.
        let current = self.table_of(relation);
        let (mut targets, mut columns) = (Vec::new(), Vec::<RangeColumn>::new());
        for ((attnum, column), _) in
            (1..).zip(&range.columns).zip(&current.columns).filter(|(_, column)| !column.is_dropped)
        {
            let expr = range.column(relation, attnum);
            if sample.repeatable.is_some() && table.primary_key.contains(&attnum) {
                arguments.push(expr.clone());
            }
            targets.push(Target {
                expr,
                name: column.name.clone(),
                hidden: false,
                origin: column.origin,
            });
            columns.push(column.clone());
        }
        arguments.push(Expr::null(TypeId::INT4));
        self.note_for_printing(|notes| {
            notes.fixed_names.extend(item.columns.iter().map(|column| column.name.clone()));
        });
        let filter = Some(Expr::condition(ExprKind::Call(catalog::IS_SAMPLED, arguments)));
        let numbers = (1..).zip(&current.columns).filter(|(_, column)| !column.is_dropped);
        let query = Query { filter, ..Query::select(vec![tree], targets) };
        let derived = self.derived(&item.name, Rows::Query(Box::new(Nested::of(query))), columns);
        for (shown, (attnum, _)) in (1..).zip(numbers) {
            self.seen.columns.sampled.insert((derived.relation, shown), (relation, attnum));
        }
        let range = &self.range_table.entries[&derived.relation];
        let mut sampled = Scope::of(derived.relation, range, item.aliased);
        sampled.set_row_type(table.oid, item.columns.len());
        sampled.items.iter_mut().for_each(|other| other.schema.clone_from(&item.schema));
        Ok((JoinTree::Derived(Box::new(derived)), sampled))
    }

    /// The percentage and the seed. Without REPEATABLE, each row gets a random seed.
    fn sample_arguments(&mut self, sample: &protobuf::RangeTableSample) -> Result<Vec<Expr>> {
        let words = strings_of(&sample.method);
        let (["system" | "bernoulli"] | ["pg_catalog", "system" | "bernoulli"]) = words[..] else {
            let message = format!("tablesample method {} does not exist", words.join("."));
            return Err(self.error(sqlstate::UNDEFINED_OBJECT, sample.location, message));
        };
        let [percent] = sample.args.as_slice() else {
            let (method, count) = (words.join("."), sample.args.len());
            let message = format!("tablesample method {method} requires 1 argument, not {count}");
            return Err(self.error(INVALID_ARGUMENT, sample.location, message));
        };
        let percent = self.sample_argument(percent, TypeId::FLOAT4, "TABLESAMPLE")?;
        let seed = match sample.repeatable.as_deref() {
            Some(seed) => self.sample_argument(seed, TypeId::FLOAT8, "REPEATABLE")?,
            None => call_by_name(self, "random", Vec::new(), sample.location)?,
        };
        Ok(vec![percent, seed])
    }

    fn sample_argument(&mut self, node: &protobuf::Node, ty: TypeId, clause: &str) -> Result<Expr> {
        let location = node_of(Some(node)).map_or(NO_LOCATION, location_of);
        let outer_clause = self.level.no_aggregates_in.replace("functions in FROM");
        let value = self.bind_operand(Some(node));
        self.level.no_aggregates_in = outer_clause;
        let value = value?;
        if !can_coerce(value.ty, ty, CastContext::Assignment) {
            let (wanted, found) = (self.type_name(ty), self.type_name(value.ty));
            let message = format!("argument of {clause} must be type {wanted}, not type {found}");
            return Err(self.error(sqlstate::DATATYPE_MISMATCH, location, message));
        }
        if value.may_be_volatile() {
            return Err(self.context.located(
                location,
                Error::unsupported(format!("a volatile function in {clause}")),
            ));
        }
        self.coerce(value.expr, ty, NO_TYPMOD, CastContext::Assignment, location)
    }
}
