//! The mapping from a batch's columns to the query's values.

use phantom_base::{Error, Map, Result, Set};
use phantom_types::TypeId;

use crate::bound::{Expr, ExprKind, ROW_KEY};

/// The value that a column of a batch holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// A column of a relation, by its 1-based number.
    Column(u16, u16),
    /// The encoded keys of a table's rows, for a write.
    Key(u16),
    /// The versions of a table's rows, for a write.
    Version(u16),
    /// The relation of the partition that holds each row, under the number of the first partition.
    Partition(u16),
    /// A key of the grouping.
    GroupKey(u16),
    /// An aggregate of the grouping.
    Aggregate(u16),
    /// The value of a query in an expression, by its number.
    Subquery(u16),
    /// The number of the error that such a subquery raised instead of a value.
    Failure(u16),
}

impl Source {
    /// The source that an expression reads directly.
    pub fn of(expr: &Expr) -> Option<Self> {
        match &expr.kind {
            ExprKind::Column { relation, attnum: ROW_KEY } => Some(Self::Key(*relation)),
            ExprKind::Column { relation, attnum } => Some(Self::Column(*relation, *attnum)),
            ExprKind::GroupKey(at) => Some(Self::GroupKey(*at)),
            ExprKind::AggregateRef(at) => Some(Self::Aggregate(*at)),
            ExprKind::Subquery(subquery) => Some(Self::Subquery(subquery.number)),
            _ => None,
        }
    }

    /// All sources that some expressions read.
    pub fn of_all<'e>(exprs: impl IntoIterator<Item = &'e Expr>) -> Set<Self> {
        let mut sources = Set::new();
        for expr in exprs {
            Self::collect(expr, &mut sources);
        }
        sources
    }

    fn collect(expr: &Expr, into: &mut Set<Self>) {
        if let Some(source) = Self::of(expr) {
            into.insert(source);
            if let Self::Subquery(number) = source {
                into.insert(Self::Failure(number));
            }
        }
        expr.for_each_operand(&mut |operand| Self::collect(operand, into));
    }
}

/// The columns of a batch, in order.
#[derive(Clone, Debug, Default)]
pub struct Shape {
    types: Vec<TypeId>,
    places: Map<Source, usize>,
}

impl Shape {
    /// Appends a column.
    pub fn push(&mut self, source: Source, ty: TypeId) {
        let known = self.places.insert(source, self.types.len());
        assert!(known.is_none(), "{source:?} is in the shape twice");
        self.types.push(ty);
    }

    /// Appends the columns of another shape.
    pub fn append(&mut self, other: &Self) {
        for (source, ty) in other.columns() {
            self.push(source, ty);
        }
    }

    /// The columns, in order.
    pub fn columns(&self) -> impl Iterator<Item = (Source, TypeId)> {
        let mut sources: Vec<_> = self.places.iter().map(|(source, at)| (*at, *source)).collect();
        sources.sort_unstable();
        sources.into_iter().map(|(at, source)| (source, self.types[at]))
    }

    /// The columns' types.
    pub fn types(&self) -> &[TypeId] {
        &self.types
    }

    /// The position and type of a source.
    ///
    /// # Errors
    /// `XX000` if it is missing, because the query names a column that its FROM lacks.
    pub fn find(&self, source: Source) -> Result<(usize, TypeId)> {
        let at = self.places.get(&source).copied();
        at.and_then(|at| Some((at, *self.types.get(at)?)))
            .ok_or_else(|| Error::internal(format!("{source:?} is not in the input")))
    }
}
