//! The range of primary keys to which a filter confines a query of one table.
//!
//! Leaders use it before the query is planned: the query waits only for commits in that range, and a
//! serializable transaction conflicts only with writes in it. The range need not be the one that is scanned.

use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_catalog::equality::has_several_keys;
use phantom_ir::bound::{Command, Expr, ExprKind, JoinTree, Query};
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_types::{Datum, codec};

use super::KEYS_MAX;
use super::classify::{equal_to, written_indexes};
use crate::foreign::ForeignKeyChecks;

/// The values of leading key columns, for each alternative of a filter. No prefix is empty.
#[derive(Clone, Debug)]
pub struct KeyPrefixes(Vec<Vec<Expr>>);

impl KeyPrefixes {
    /// `None` if the query may depend on other rows, as through a subquery or a constraint.
    pub fn of(query: &Query, tables: &[Arc<Table>]) -> Option<Self> {
        let ([JoinTree::Relation(0)], Some(table)) = (query.from.as_slice(), tables.first()) else {
            return None;
        };

        // Rule out statements that read other rows, as a uniqueness check does.
        let checks_other_rows = match &query.command {
            Command::Select | Command::Delete => false,
            Command::Update { assignments } => {
                assignments.iter().any(|(attnum, _)| table.primary_key.contains(attnum))
                    || written_indexes(query, table)
                        .iter()
                        .any(|maintained| maintained.index.is_unique)
            }
            _ => true,
        };
        let has_other_rows = checks_other_rows
            || query.is_nested()
            || !query.with.is_empty()
            || ForeignKeyChecks::of(table, &query.command).any();
        if has_other_rows {
            return None;
        }

        // A prefix holds the values that equalities give to the leading key columns.
        let all = query.filter.as_ref()?.conjuncts();
        let prefix = |arm: &[Expr]| -> Vec<Expr> {
            let value = |attnum: &u16| {
                let mut values =
                    all.iter().chain(arm).filter_map(|conjunct| equal_to(table, *attnum, conjunct));
                values.find(|value| !value.may_be_volatile() && !has_several_keys(value.ty))
            };
            table.primary_key.iter().map_while(value).collect()
        };

        // An OR yields a prefix per arm. Choose the list whose shortest prefix is longest.
        let lists = all.iter().filter_map(|conjunct| match &conjunct.kind {
            ExprKind::Or(arms) if arms.len() <= KEYS_MAX => {
                Some(arms.iter().map(|arm| prefix(arm.conjuncts())).collect())
            }
            _ => None,
        });
        let shortest = |list: &Vec<Vec<Expr>>| list.iter().map(Vec::len).min().unwrap_or(0);
        let longest = lists.chain([vec![prefix(&[])]]).max_by_key(shortest)?;
        (shortest(&longest) > 0).then_some(Self(longest))
    }

    /// One range of encoded keys over all prefixes, with an exclusive end. `None` if a value fails.
    pub fn range(&self, scope: &Scope<'_>) -> Option<(Vec<u8>, Vec<u8>)> {
        let range = |prefix: &Vec<Expr>| {
            let values = prefix.iter().map(|value| scope.value(value, &NoColumns).ok());
            let start = codec::key::lookup(&values.collect::<Option<Vec<_>>>()?)?;
            codec::key::after_prefix(&start).map(|end| (start, end))
        };
        let ranges = self.0.iter().map(range).collect::<Option<Vec<_>>>()?;
        ranges.into_iter().reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))
    }
}

/// The primary key to which a query or a subquery confines relation 0, which is `table`, by constants and parameters.
pub fn only_key(query: &Query, table: &Table, parameters: &[Datum]) -> Option<Vec<u8>> {
    if query.only_table() != Some(0) {
        let mut found = None;
        query.for_each_query(&mut |inside| {
            found = found.take().or_else(|| only_key(inside, table, parameters));
        });
        return found;
    }
    let conjuncts = query.filter.as_ref()?.conjuncts();
    let value = |attnum: &u16| {
        let values = conjuncts.iter().filter_map(|conjunct| equal_to(table, *attnum, conjunct));
        let mut values = values.filter(|value| !has_several_keys(value.ty));
        values.find_map(|value| value.known_value(parameters).cloned())
    };
    let values: Vec<Datum> = table.primary_key.iter().map(value).collect::<Option<_>>()?;
    codec::key::lookup(&values).filter(|_| !values.is_empty())
}
