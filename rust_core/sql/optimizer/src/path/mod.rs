//! Access paths: which keys a scan reads, of its table or of an index, and in which order.
//!
//! ```text
//! span         sets of keys, and of a column's values    restriction  the keys that conditions allow
//! order        the rows that a query needs first         cost         what a path is expected to cost
//! choose       compares the paths of a table             nearest      orders that `hnsw` serves
//! inverted     searches of inverted indexes
//! ```
//!
//! Estimates can be wrong, so the choice is a list of paths. A scan switches to the next path once it has
//! spent that path's expected cost. The conditions are evaluated on every row, whatever the path.

mod choose;
mod cost;
mod inverted;
mod nearest;
mod order;
mod restriction;
mod span;
pub(crate) mod tids;

pub use choose::{Finder, LOOKED_UP_MAX};
pub use cost::GET;
pub(crate) use cost::{SEEK, SORT};
pub use inverted::write_item_prefix;
pub use nearest::CANDIDATE_COST;
pub(crate) use nearest::Nearest;
pub use order::{Presorted, RowGoal};
use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_functions::catalog::CIDR_TO_INET;
use phantom_functions::inverted::Search;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_text::collator::Collator;
use phantom_types::{BATCH_ROWS, TypeId, codec};
pub use span::{Place, Span};

/// The order in which the keys of each span are read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Only one row of each span, whichever is found first.
    AnyOne,
    /// The cheapest order.
    Any,
    /// In ascending order of keys.
    Forward,
    /// In descending order of keys.
    Backward,
    /// Keys with equal leading columns, which have the types `group`, form a group. The groups come
    /// in one direction, and the keys of each in the other.
    Mixed {
        /// Whether the groups come in descending order.
        is_backward: bool,
        /// The types of the leading columns.
        group: Arc<[TypeId]>,
    },
}

/// Parts of a table or of one of its indexes.
#[derive(Clone, Debug)]
pub struct Ranges {
    /// The table, or the relation of the index.
    pub relation: Arc<Table>,
    /// Whether `relation` is an index.
    pub is_index: bool,
    /// Disjoint, in the order of reading.
    pub places: Vec<Place>,
    /// The order in which keys are read.
    pub direction: Direction,
    /// The search of an inverted index. `places` then has one span, of the rows' keys.
    pub search: Option<Arc<Search>>,
}

/// One way to find the rows of a scan.
#[derive(Clone, Debug)]
pub struct Path {
    /// The ranges to read. Several form a union, which returns each row once.
    pub ranges: Vec<Ranges>,
    /// The number of leading sort keys by which its rows are ordered.
    pub presorted: usize,
    /// The number of rows after which the scan switches to the next path.
    pub rows_max: usize,
    /// The columns that it confines to listed values.
    pub columns: Vec<u16>,
}

/// The paths of a scan, in the order in which they are tried. The last reads the table to the end.
#[derive(Clone, Debug)]
pub struct Access {
    /// The scan returns the rows that any of these paths finds.
    pub paths: Vec<Path>,
    /// The expected cost; 1 is the time to scan one row.
    pub cost: f64,
    /// The expected rows of the narrowest path, if statistics or complete keys give them.
    pub rows: f64,
    /// The size of the first batch, which a LIMIT above may keep small.
    pub first_rows: usize,
}

impl Ranges {
    /// Parts of a table, in any order within each.
    pub fn of_table(table: &Arc<Table>, places: Vec<Place>) -> Self {
        let (relation, direction) = (Arc::clone(table), Direction::Any);
        Self { relation, is_index: false, places, direction, search: None }
    }

    /// The rows with these keys, in this order.
    pub fn of_keys(table: &Arc<Table>, keys: Vec<Vec<u8>>) -> Self {
        Self::of_table(table, keys.into_iter().map(Place::Key).collect())
    }

    /// Whether it has all keys of its relation.
    pub fn is_whole(&self) -> bool {
        matches!(self.places.as_slice(), [Place::Span(span)] if span.is_whole())
    }
}

impl Path {
    /// A path without an order or a limit.
    pub fn of(ranges: Ranges) -> Self {
        Self { ranges: vec![ranges], presorted: 0, rows_max: usize::MAX, columns: Vec::new() }
    }

    /// Its parts of the table, if it reads the rows directly.
    pub fn of_table(&self) -> Option<&Ranges> {
        match self.ranges.as_slice() {
            [ranges] if !ranges.is_index => Some(ranges),
            _ => None,
        }
    }

    /// Whether it only looks rows up by their whole primary key.
    pub fn is_by_key(&self) -> bool {
        let is_key = |place: &Place| matches!(place, Place::Key(_));
        self.of_table().is_some_and(|ranges| ranges.places.iter().all(is_key))
    }
}

impl Access {
    /// Reads all rows of these ranges.
    pub fn only(ranges: Ranges) -> Self {
        Self {
            paths: vec![Path::of(ranges)],
            cost: 0.0,
            rows: f64::INFINITY,
            first_rows: BATCH_ROWS,
        }
    }

    /// The path that is tried first.
    pub fn first(&self) -> &Path {
        self.paths.first().expect("the table itself is always a path")
    }
}

/// The leading columns of a key, which have these types; `None` if the key ends before they do.
pub fn leading<'k>(types: &[TypeId], key: &'k [u8]) -> Option<&'k [u8]> {
    let column =
        |end: usize, ty: &TypeId| Some(end + codec::key::column_len(*ty, key.get(end..)?)?);
    key.get(..types.iter().try_fold(0, column)?)
}

/// A part of a key: a column or an expression.
#[derive(Clone, Copy, PartialEq)]
enum Part<'a> {
    Column(u16),
    Formula(&'a Expr),
    /// The sort key of one of the others.
    Collated(&'a Self, &'static Collator),
}

impl Part<'_> {
    /// Whether an expression equals this part, ignoring casts that only relabel it.
    fn is(self, expr: &Expr, relation: u16) -> bool {
        match (&expr.kind, self) {
            (_, Self::Formula(formula)) if expr == formula => true,
            (_, Self::Collated(plain, collator)) => {
                expr.as_sort_key().is_some_and(|(value, rules)| {
                    rules == collator.rules() && plain.is(value, relation)
                })
            }
            (ExprKind::Relabel(of), _) => self.is(of, relation),
            (ExprKind::Call(CIDR_TO_INET, of), _) => self.is(&of[0], relation),
            (ExprKind::Column { relation: of, attnum }, Self::Column(wanted)) => {
                (*of, *attnum) == (relation, wanted)
            }
            _ => false,
        }
    }

    fn column(self) -> Option<u16> {
        match self {
            Self::Column(attnum) => Some(attnum),
            Self::Formula(_) => None,
            Self::Collated(plain, _) => plain.column(),
        }
    }

    fn ty(self, table: &Table) -> Option<TypeId> {
        match self {
            Self::Column(attnum) => table.column(attnum).map(|column| column.ty),
            Self::Formula(formula) => Some(formula.ty),
            Self::Collated(plain, _) => plain.ty(table),
        }
    }

    /// Whether it may be NULL.
    fn is_nullable(self, table: &Table) -> bool {
        self.column().is_none_or(|attnum| {
            let is_declared = table.column(attnum).is_some_and(|column| column.not_null);
            !is_declared && !table.primary_key.contains(&attnum)
        })
    }
}
