//! EXPLAIN ANALYZE: the options and relation names for a query's report.

use minicbor::{Decode, Encode};
use phantom_base::Map;
use phantom_types::{TypeId, quoted};

use super::Query;

/// The options of EXPLAIN, for a query that returns its plan instead of its rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
pub struct Analysis {
    /// The names of the query's relations.
    pub names: RelationNames,
    /// FORMAT JSON.
    pub is_json: bool,
    /// TIMING: how long each step took.
    pub has_times: bool,
    /// SUMMARY: the total planning and execution times.
    pub has_summary: bool,
    /// COSTS: how many rows were expected.
    pub has_costs: bool,
    /// Whether the query runs, and what it returns.
    pub mode: AnalysisMode,
}

/// The mode of a query with an `Analysis`. The discriminants are part of the encoding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum AnalysisMode {
    /// The query runs, and returns its plan with measurements.
    #[default]
    #[n(0)]
    Run = 0,
    /// The query returns its plan without running.
    #[n(1)]
    PlanOnly = 1,
    /// The query is a task of a fragment: it returns its rows, and hands its plan to the exchange.
    #[n(2)]
    Task = 2,
}

/// The alias and the column names of each relation in a statement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RelationNames(pub Map<u16, (String, Vec<String>)>);

impl RelationNames {
    /// The alias of a relation, or its name.
    pub fn relation(&self, relation: u16) -> String {
        self.0.get(&relation).map_or_default(|(name, _)| name.clone())
    }

    /// The name of a relation's column.
    pub fn column(&self, relation: u16, attnum: u16) -> String {
        let Some((name, columns)) = self.0.get(&relation) else { return format!("${attnum}") };
        let column = columns.get(usize::from(attnum).wrapping_sub(1));
        let column = quoted(column.map_or("?column?", String::as_str));
        let is_alone = self.0.len() == 1 || name.is_empty();
        if is_alone { column } else { format!("{}.{column}", quoted(name)) }
    }
}

impl Analysis {
    /// The type of the only column.
    pub fn ty(&self) -> TypeId {
        if self.is_json { TypeId::JSON } else { TypeId::TEXT }
    }
}

impl Query {
    /// The column types of the query's result.
    pub fn returned_types(&self) -> Vec<TypeId> {
        match &self.analysis {
            Some(analysis) if analysis.mode != AnalysisMode::Task => vec![analysis.ty()],
            _ => self.visible_targets().map(|target| target.expr.ty).collect(),
        }
    }

    /// Assigns a distinct number to this query and to each query inside it.
    pub fn give_numbers(&mut self) {
        fn number(query: &mut Query, next: &mut u32) {
            query.number = *next;
            *next += 1;
            query.for_each_query_mut(&mut |inside| number(inside, next));
        }
        number(self, &mut 1);
    }
}
