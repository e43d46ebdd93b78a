//! The run-time choice of a statement's partitions.
//!
//! If parameters or stable functions such as `now()` decide which partitions a statement needs, its plan keeps
//! one relation for each partitioned table. Each execution selects partitions, and runs a plan for just those, which
//! is bound on first use. Locks, schema checks and messages then concern no other partition, and a statement on
//! one partition can run by key.

use phantom_base::panics::contain;
use phantom_base::sync::{Arc, AtomicU64, Mutex, Ordering};
use phantom_base::{Map, Set};
use phantom_ir::bound::Expr;
use phantom_ir::partition_map::pruning::Selector;
use phantom_ir::scalar::Scope;
use phantom_memory::Meter;
use phantom_types::{Datum, EvalContext};

use super::Prepared;

/// The most plans of a statement. Further selections share the plan for all partitions.
const PLANS_MAX: usize = 2_048;
/// The most plans with several partitions of a table, whose combinations may never repeat.
const COMBINATIONS_MAX: usize = 32;

/// A use of a partitioned table, with its relation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PartitionUse {
    /// The statement reads, updates or deletes its rows.
    Scan(u16),
    /// The statement inserts or moves rows into it.
    Receive(u16),
}

/// The OIDs of the partitions that an execution needs. A use without an entry may need all.
pub type Selection = Map<PartitionUse, Set<u32>>;

/// The numbers of relations and CTEs that a query has before its partitions are added.
#[derive(Clone, Copy, Debug)]
pub struct QueryCounts {
    /// Its tables.
    pub relations: usize,
    /// Its derived relations.
    pub derived: u16,
    /// Its queries of WITH.
    pub ctes: u16,
}

/// The selectors of a statement, and its plans so far. All sessions share them.
#[derive(Debug)]
pub struct PartitionChoice {
    /// A use has several selectors if its subquery was copied.
    selectors: Map<PartitionUse, Vec<Selector>>,
    /// The numbers from which binding continues.
    pub counts: QueryCounts,
    /// The last version of the catalog that had all of the statement's tables.
    checked_version: AtomicU64,
    plans: Mutex<Plans>,
}

#[derive(Debug, Default)]
struct Plans {
    by_selection: Map<Selection, Arc<Prepared>>,
    combinations: usize,
    /// Whether a bulk load waits for the plan for all partitions.
    is_whole_needed: bool,
}

fn is_combination(selection: &Selection) -> bool {
    selection.values().any(|partitions| partitions.len() > 1)
}

impl PartitionChoice {
    /// A choice without plans.
    pub fn new(selectors: Map<PartitionUse, Vec<Selector>>, counts: QueryCounts) -> Self {
        Self {
            selectors,
            counts,
            checked_version: AtomicU64::new(u64::MAX),
            plans: Mutex::default(),
        }
    }

    /// The partitions for these parameters. A value that fails or takes long rules nothing out.
    pub fn select(&self, parameters: &[Datum], eval: &EvalContext) -> Selection {
        let eval = EvalContext { meter: Meter::brief(), ..eval.clone() };
        let evaluate = |expr: &Expr| {
            contain("pruning", || Scope::new(parameters, &eval).value::<[Datum]>(expr, &[])).ok()
        };
        let select = |(usage, selectors): (&PartitionUse, &Vec<Selector>)| {
            let each: Option<Vec<_>> =
                selectors.iter().map(|selector| selector.select(&evaluate)).collect();
            Some((*usage, each?.into_iter().flatten().collect()))
        };
        self.selectors.iter().filter_map(select).collect()
    }

    /// The plan for a selection, if it is bound. Past the limits, `selection` is widened to all partitions.
    pub fn plan_for(&self, selection: &mut Selection) -> Option<Arc<Prepared>> {
        let mut plans = self.plans.lock();
        let is_full = plans.by_selection.len() >= PLANS_MAX
            || plans.combinations >= COMBINATIONS_MAX && is_combination(selection);
        if std::mem::take(&mut plans.is_whole_needed)
            || is_full && !plans.by_selection.contains_key(selection)
        {
            selection.clear();
        }
        plans.by_selection.get(selection).cloned()
    }

    /// The plan for all partitions. If there is none that `is_current`, the next execution binds it.
    pub fn request_whole(&self, is_current: impl Fn(&Prepared) -> bool) -> Option<Arc<Prepared>> {
        let mut plans = self.plans.lock();
        let whole =
            plans.by_selection.get(&Selection::new()).filter(|plan| is_current(plan)).cloned();
        plans.is_whole_needed = whole.is_none();
        whole
    }

    /// Keeps the plan for a selection.
    pub fn keep(&self, selection: Selection, plan: Arc<Prepared>) {
        let mut plans = self.plans.lock();
        let combinations = usize::from(is_combination(&selection));
        if plans.by_selection.insert(selection, plan).is_none() {
            plans.combinations += combinations;
        }
    }

    /// The result of `check`, which tests the statement's tables. It runs once for each version of the catalog.
    pub fn check_tables(&self, version: u64, check: impl FnOnce() -> bool) -> bool {
        if self.checked_version.load(Ordering::Relaxed) == version {
            return true;
        }
        let is_current = check();
        if is_current {
            self.checked_version.store(version, Ordering::Relaxed);
        }
        is_current
    }
}
