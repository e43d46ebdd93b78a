//! The checker of transactions over lists: could a single database have returned these results at
//! their isolation level?
//!
//! Every element is appended once. So a list that was read reveals the order of its appends, and a
//! read of the list or a prefix reveals the reader's position among them (Kingsbury and Alvaro,
//! Elle: Inferring Isolation Anomalies from Experimental Observations, 2020). `graph` builds the
//! dependencies and looks for cycles; this module finds the anomalies that need no cycle.
//!
//! - A transaction without an answer has an unknown outcome, unless one of its appends was read:
//!   then all of it has committed.
//! - An acknowledged append that was never read follows all appends that were read.
//! - A read that begins after another transaction has ended sees that transaction, at every level.
//! - At READ COMMITTED each reading statement has its own point in time, and is checked like a
//!   transaction. The lists that it has locked stay unchanged until its transaction ends.
//!
//! The checker knows no database nodes and no SQL. Anomalies are named as in Adya's Weak
//! Consistency (1999).

mod graph;
mod tests;

use phantom_base::{Map, Set};

use graph::{Graph, Node, Rule, Seen};

pub type List = Vec<u64>;

/// The isolation level of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

/// How closely commits follow real time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// A transaction follows all transactions that had ended when it began.
    #[default]
    Total,
    /// At READ COMMITTED a statement on one shard takes its leader's timestamp. It still sees all that had ended, but
    /// a concurrent snapshot may see its commit without an earlier one in another shard. Higher levels are as `Total`.
    Sharded,
}

/// The operation of one statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Appends an element to a list, and optionally returns the whole list.
    Append(u64, u64, Option<List>),
    /// Reads lists at one point in time. A missing list reads as empty.
    Read(Map<u64, List>),
    /// Like `Read`, and locks the lists that exist.
    Lock(Map<u64, List>),
}

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The commit was reported to the client at this time.
    Committed(u64),
    Undone,
    Unknown,
}

/// A transaction. Times are any increasing numbers. Its reads count only if it has committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    pub began: u64,
    pub fate: Fate,
    pub steps: Vec<Step>,
}

/// The kinds of anomalies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An element is read that was never appended.
    FromNowhere,
    /// An element is in a list twice.
    Twice,
    /// Two reads see a list in different orders.
    Disordered,
    /// A transaction does not see its own append.
    OwnUnseen,
    /// Aborted read: an append that was rolled back is read.
    G1a,
    /// Intermediate read: a list is read in a state from the middle of a transaction.
    G1b,
    /// A cycle of write dependencies.
    G0,
    /// Circular information flow: transactions see each other in a cycle.
    G1c,
    /// A transaction misses one that precedes it: read skew, a lost update, or a stale read.
    GSingle,
    /// Two transactions see two others in different orders: a long fork.
    GNonadjacent,
    /// A cycle of transactions that each miss the next: write skew.
    G2,
}

/// A result that no database may return at the given level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    pub kind: Kind,
    /// Whether it is an anomaly only because one transaction had ended when another began.
    pub is_of_time: bool,
    /// A description of the transactions involved.
    pub shown: String,
}

impl Anomaly {
    fn at_once(kind: Kind, shown: String) -> Self {
        Self { kind, is_of_time: false, shown }
    }
}

/// The combined contents of all lists.
#[derive(Default)]
struct Lists {
    /// The transaction that appends each element, by list and element.
    writers: Map<(u64, u64), usize>,
    /// The longest version of each list that was read.
    read: Map<u64, List>,
    /// The elements of committed transactions that were never read.
    unread: Map<u64, List>,
}

/// The first anomaly in a history, if any.
pub fn first_wrong(level: Level, order: Order, history: &[Transaction]) -> Option<Anomaly> {
    let lists = match Lists::of(history) {
        Ok(lists) => lists,
        Err(anomaly) => return Some(anomaly),
    };
    let nodes = match nodes(level, history, &lists) {
        Ok(nodes) => nodes,
        Err(anomaly) => return Some(anomaly),
    };
    let rule = if level == Level::RepeatableRead { Rule::Nonadjacent } else { Rule::Any };
    let order = if level == Level::ReadCommitted { order } else { Order::Total };
    let graph = Graph::new(nodes, &lists, order);
    graph.has_cycle(rule).then(|| graph.explain(rule, history))
}

/// The lists that were returned to a transaction, each with its key.
fn returned_lists(transaction: &Transaction) -> impl Iterator<Item = (u64, &List)> {
    let is_known = matches!(transaction.fate, Fate::Committed(_));
    let steps = transaction.steps.iter().filter(move |_| is_known);
    steps.flat_map(|step| -> Vec<(u64, &List)> {
        match step {
            Step::Append(key, _, list) => list.iter().map(|list| (*key, list)).collect(),
            Step::Read(lists) | Step::Lock(lists) => {
                lists.iter().map(|(key, list)| (*key, list)).collect()
            }
        }
    })
}

/// The elements that a transaction appends to a list, in their order.
fn appended(transaction: &Transaction, to: u64) -> List {
    let element = |step: &Step| match step {
        Step::Append(key, element, _) if *key == to => Some(*element),
        _ => None,
    };
    transaction.steps.iter().filter_map(element).collect()
}

impl Lists {
    fn of(history: &[Transaction]) -> Result<Self, Anomaly> {
        let mut lists = Self::default();
        for (at, transaction) in history.iter().enumerate() {
            for step in &transaction.steps {
                if let Step::Append(key, element, _) = step {
                    let other = lists.writers.insert((*key, *element), at);
                    assert_eq!(other, None, "an element is appended once");
                }
            }
        }
        for transaction in history {
            for (key, list) in returned_lists(transaction) {
                lists.add(key, list, history)?;
            }
        }
        for ((key, element), writer) in &lists.writers {
            let is_read = lists.read.get(key).is_some_and(|list| list.contains(element));
            if !is_read && lists.has_happened(*writer, history) {
                lists.unread.entry(*key).or_default().push(*element);
            }
        }
        Ok(lists)
    }

    /// Whether a transaction has committed, as far as the history shows.
    fn has_happened(&self, at: usize, history: &[Transaction]) -> bool {
        let is_read = |step: &Step| match step {
            Step::Append(key, element, _) => {
                self.read.get(key).is_some_and(|list| list.contains(element))
            }
            Step::Read(_) | Step::Lock(_) => false,
        };
        match history[at].fate {
            Fate::Committed(_) => true,
            Fate::Undone => false,
            Fate::Unknown => history[at].steps.iter().any(is_read),
        }
    }

    fn add(&mut self, key: u64, list: &List, history: &[Transaction]) -> Result<(), Anomaly> {
        let found: Set<u64> = list.iter().copied().collect();
        let anomaly = |kind| Err(Anomaly::at_once(kind, format!("list {key} is {list:?}")));
        if found.len() < list.len() {
            return anomaly(Kind::Twice);
        }
        for element in list {
            match self.writers.get(&(key, *element)) {
                None => return anomaly(Kind::FromNowhere),
                Some(writer) if history[*writer].fate == Fate::Undone => {
                    let shown = format!("list {key} is {list:?}, and {element} was undone");
                    return Err(Anomaly::at_once(Kind::G1a, shown));
                }
                Some(_) => {}
            }
        }
        let longest = self.read.entry(key).or_default();
        let common = longest.len().min(list.len());
        if longest[..common] != list[..common] {
            let shown = format!("list {key} is {longest:?} and {list:?}");
            return Err(Anomaly::at_once(Kind::Disordered, shown));
        }
        if list.len() > longest.len() {
            longest.clone_from(list);
        }
        Ok(())
    }
}

/// The length of a list that a transaction read, without its own appends. Fails if the read shows
/// an intermediate state of another transaction.
fn length_before(
    key: u64,
    list: &List,
    own: &[u64],
    (lists, history): (&Lists, &[Transaction]),
) -> Result<usize, Anomaly> {
    if !list.ends_with(own) {
        let shown = format!("list {key} is {list:?} for who has appended {own:?}");
        return Err(Anomaly::at_once(Kind::OwnUnseen, shown));
    }
    let length = list.len() - own.len();
    if let Some(last) = list[..length].last() {
        let writer = &history[lists.writers[&(key, *last)]];
        if appended(writer, key).last() != Some(last) {
            let shown =
                format!("list {key} is {list:?}, and {last} was not the last of {writer:?}");
            return Err(Anomaly::at_once(Kind::G1b, shown));
        }
    }
    Ok(length)
}

/// The units with their own point in time: transactions, and at READ COMMITTED their statements
/// too.
fn nodes(level: Level, history: &[Transaction], lists: &Lists) -> Result<Vec<Node>, Anomaly> {
    let mut nodes = Vec::new();
    let mut statements = Vec::new();
    for (at, transaction) in history.iter().enumerate() {
        let ended = match transaction.fate {
            Fate::Committed(moment) => Some(moment),
            _ => None,
        };
        let mut own: Map<u64, List> = Map::new();
        let mut all = Vec::new();
        for step in &transaction.steps {
            if let Step::Append(key, element, _) = step {
                own.entry(*key).or_default().push(*element);
            }
            let seen = |key: u64, list: &List, counts: bool| {
                let own = own.get(&key).map_or(&[][..], |own| own);
                let length = length_before(key, list, own, (lists, history))?;
                Ok(Seen { key, length, counts })
            };
            // At READ COMMITTED a transaction may miss earlier appends, except in the lists that it
            // has locked.
            let is_all = level > Level::ReadCommitted;
            let is_lock = matches!(step, Step::Lock(_));
            match step {
                // The reads of a transaction that has not committed are unknown.
                _ if ended.is_none() => {}
                Step::Append(key, _, Some(list)) => all.push(seen(*key, list, is_all)?),
                Step::Append(_, _, None) => {}
                Step::Read(read) | Step::Lock(read) => {
                    for (key, list) in read {
                        all.push(seen(*key, list, is_all || is_lock && !list.is_empty())?);
                    }
                    let reads = read.iter().map(|(key, list)| seen(*key, list, true));
                    let reads = reads.collect::<Result<_, _>>()?;
                    statements.push(Node {
                        transaction: at,
                        began: transaction.began,
                        ended,
                        reads,
                    });
                }
            }
        }
        nodes.push(Node { transaction: at, began: transaction.began, ended, reads: all });
    }
    if level == Level::ReadCommitted {
        nodes.extend(statements);
    }
    Ok(nodes)
}
