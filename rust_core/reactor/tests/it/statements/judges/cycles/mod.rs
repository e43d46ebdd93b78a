//! The judge of transactions over lists: could one database have told them this, at their isolation level?
//!
//! Every element is appended once. So a list that somebody has read says in which order its elements came,
//! and who read it, or a part of it, says where among them that was (Kingsbury and Alvaro, Elle: Inferring
//! Isolation Anomalies from Experimental Observations, 2020). `graph` has what follows from what, and looks
//! for cycles; here is what is wrong without any.
//!
//! - Of a transaction without an end nobody knows whether it happened, unless somebody has read what it
//!   appended: then all of it has.
//! - What was acknowledged and nobody reads comes after all that was read.
//! - A read that begins when another transaction had ended sees it, at every level.
//! - At READ COMMITTED each statement that reads has a moment of its own: it is judged as a transaction.
//!   What it has locked stays as it is until the end of its transaction.
//!
//! It knows no node and no statement. Kinds of anomalies are called as in Adya's Weak Consistency (1999).

mod graph;
mod tests;

use phantom_base::{Map, Set};

use graph::{Graph, Node, Rule, Seen};

pub type List = Vec<u64>;

/// What a transaction was promised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

/// How far commits follow real time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// A transaction comes after all that had ended when it began.
    #[default]
    Total,
    /// At READ COMMITTED a statement on one shard takes its leader's timestamp. It still sees all that had ended, but
    /// a concurrent snapshot may see its commit without an earlier one in another shard. Higher levels are as `Total`.
    Sharded,
}

/// What a statement does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Appends an element to a list, and perhaps tells the whole list then.
    Append(u64, u64, Option<List>),
    /// Reads lists at one moment; one that is not there is empty.
    Read(Map<u64, List>),
    /// The same, and locks those that are there.
    Lock(Map<u64, List>),
}

/// What became of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// Its client was told at this moment.
    Committed(u64),
    Undone,
    Unknown,
}

/// A transaction; moments are any numbers that grow. What it read counts if it has committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    pub began: u64,
    pub fate: Fate,
    pub steps: Vec<Step>,
}

/// What can be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An element is read that nobody has appended.
    FromNowhere,
    /// An element is in a list twice.
    Twice,
    /// Two read a list in different orders.
    Disordered,
    /// A transaction does not see what it has appended itself.
    OwnUnseen,
    /// What was undone is read.
    G1a,
    /// A list is read as a transaction had it in between.
    G1b,
    /// Transactions write in a circle.
    G0,
    /// They see each other, in a circle.
    G1c,
    /// One does not see another that comes before it: read skew, a lost update, a stale read.
    GSingle,
    /// Two see two others in different orders: a long fork.
    GNonadjacent,
    /// A circle of those that do not see the next: write skew.
    G2,
}

/// What no database of a level tells.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    pub kind: Kind,
    /// Whether it is one only because a transaction had ended when another began.
    pub is_of_time: bool,
    /// Who takes part, in words.
    pub shown: String,
}

impl Anomaly {
    fn at_once(kind: Kind, shown: String) -> Self {
        Self { kind, is_of_time: false, shown }
    }
}

/// What all lists come to.
#[derive(Default)]
struct Lists {
    /// Who appends an element to a list.
    writers: Map<(u64, u64), usize>,
    /// The longest that was read of each.
    read: Map<u64, List>,
    /// Those of committed transactions that nobody has read.
    unread: Map<u64, List>,
}

/// What is wrong with a history, if anything.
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

/// The lists that a transaction was told, each with its key.
fn told(transaction: &Transaction) -> impl Iterator<Item = (u64, &List)> {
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
            for (key, list) in told(transaction) {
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

    /// Whether a transaction has committed, as far as anybody can know.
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

/// How long a list was that a transaction was told, without what it has appended itself. Whoever reads
/// what another has in between finds no such length.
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

/// Whoever has a moment of its own: transactions, and at READ COMMITTED their statements too.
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
            // At READ COMMITTED a transaction may miss what comes before it, but for what it has locked.
            let is_all = level > Level::ReadCommitted;
            let is_lock = matches!(step, Step::Lock(_));
            match step {
                // Of who has not committed nobody knows what it read.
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
