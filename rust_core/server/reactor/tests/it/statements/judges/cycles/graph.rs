//! The dependency graph of a history, and the search for cycles in it.

use phantom_base::Map;

use super::{Anomaly, Kind, Lists, Order, Transaction};

/// A unit with its own point in time: a transaction, or one of its statements.
#[derive(Debug)]
pub struct Node {
    pub transaction: usize,
    pub began: u64,
    /// `None` if it may still take effect.
    pub ended: Option<u64>,
    pub reads: Vec<Seen>,
}

/// A read of a list.
#[derive(Clone, Copy, Debug)]
pub struct Seen {
    pub key: u64,
    /// The list's length, without the reader's own appends.
    pub length: usize,
    /// Whether the read reflects the reader's point in time. If so, later appends follow the
    /// reader.
    pub counts: bool,
}

/// The reason why one node precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Edge {
    /// The later node appended to this list after the earlier one.
    Overwritten(u64),
    /// The later node read the earlier one's append.
    Read(u64),
    /// The earlier node did not see the later one's append.
    Missed(u64),
    /// The earlier node had ended when the later one began.
    Ended,
}

/// The forbidden cycles, by their number of `Missed` edges (anti-dependencies).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// No `Missed` edge.
    Seeing,
    /// One `Missed` edge.
    Single,
    /// Several, but never two in a row. Snapshot isolation cannot produce such a cycle (Fekete et
    /// al., Making Snapshot Isolation Serializable, 2005).
    Nonadjacent,
    Any,
}

pub struct Graph {
    nodes: Vec<Node>,
    edges: Vec<Vec<(usize, Edge)>>,
}

impl Graph {
    pub(super) fn new(nodes: Vec<Node>, lists: &Lists, order: Order) -> Self {
        let edges = nodes.iter().map(|_| Vec::new()).collect();
        let mut graph = Self { nodes, edges };
        for (key, list) in &lists.read {
            for pair in list.windows(2) {
                let [before, after] =
                    [pair[0], pair[1]].map(|element| lists.writers[&(*key, element)]);
                graph.add(before, after, Edge::Overwritten(*key));
            }
        }
        for (key, unread) in &lists.unread {
            let last = lists.read.get(key).and_then(|list| list.last());
            for element in unread.iter().filter(|_| last.is_some()) {
                let [before, after] =
                    [last.unwrap(), element].map(|appended| lists.writers[&(*key, *appended)]);
                graph.add(before, after, Edge::Overwritten(*key));
            }
        }
        (0..graph.nodes.len()).for_each(|at| graph.add_reads(at, lists));
        for at in 0..graph.nodes.len() {
            let Some(ended) = graph.nodes[at].ended else { continue };
            let later = (0..graph.nodes.len()).filter(|other| graph.nodes[*other].began > ended);
            let later = later.filter(|other| order == Order::Total || graph.is_stale(*other, at));
            for other in later.collect::<Vec<_>>() {
                graph.add(at, other, Edge::Ended);
            }
            // Order the statements of one transaction. Their nodes follow those of all
            // transactions.
            let transaction = graph.nodes[at].transaction;
            let next = graph.nodes.get(at + 1).is_some_and(|node| node.transaction == transaction);
            if at > transaction && next {
                graph.edges[at].push((at + 1, Edge::Ended));
            }
        }
        graph
    }

    /// Whether a node has missed an element that an earlier one has appended or read.
    fn is_stale(&self, node: usize, earlier: usize) -> bool {
        let is_read = |(to, edge): &(usize, Edge)| *to == earlier && matches!(edge, Edge::Read(_));
        let mut missed =
            self.edges[node].iter().filter(|(_, edge)| matches!(edge, Edge::Missed(_)));
        missed.any(|(writer, _)| *writer == earlier || self.edges[*writer].iter().any(is_read))
    }

    /// Nodes of whole transactions come first, and in their order.
    fn add(&mut self, from: usize, to: usize, edge: Edge) {
        if self.nodes[from].transaction != self.nodes[to].transaction {
            self.edges[from].push((to, edge));
        }
    }

    fn add_reads(&mut self, at: usize, lists: &Lists) {
        for Seen { key, length, counts } in self.nodes[at].reads.clone() {
            let none = Vec::new();
            let list = lists.read.get(&key).unwrap_or(&none);
            if length > 0 {
                let writer = lists.writers[&(key, list[length - 1])];
                self.add(writer, at, Edge::Read(key));
            }
            let unread = lists.unread.get(&key).unwrap_or(&none);
            let next = list.get(length).map_or(&unread[..], std::slice::from_ref);
            for element in next.iter().filter(|_| counts) {
                self.add(at, lists.writers[&(key, *element)], Edge::Missed(key));
            }
        }
    }

    /// The moves from a state. A state is a node, and whether a `Missed` edge led to it.
    fn next(&self, (at, is_missed): (usize, bool), rule: Rule) -> impl Iterator<Item = Move> {
        let may_miss = match rule {
            Rule::Seeing | Rule::Single => false,
            Rule::Nonadjacent => !is_missed,
            Rule::Any => true,
        };
        let edges = self.edges[at].iter().map(|(to, edge)| (*to, *edge));
        let moves = edges.map(|(to, edge)| ((to, matches!(edge, Edge::Missed(_))), edge));
        moves.filter(move |((_, misses), _)| may_miss || !misses)
    }

    /// Whether there is a cycle. Repeatedly removes the states that have no predecessor.
    pub fn has_cycle(&self, rule: Rule) -> bool {
        let states = || (0..self.nodes.len()).flat_map(|at| [(at, false), (at, true)]);
        let place = |(at, is_missed): State| 2 * at + usize::from(is_missed);
        let mut before = vec![0; 2 * self.nodes.len()];
        for state in states() {
            self.next(state, rule).for_each(|(to, _)| before[place(to)] += 1);
        }
        let mut free: Vec<State> = states().filter(|state| before[place(*state)] == 0).collect();
        let mut left = before.len();
        while let Some(state) = free.pop() {
            left -= 1;
            for (to, _) in self.next(state, rule) {
                before[place(to)] -= 1;
                if before[place(to)] == 0 {
                    free.push(to);
                }
            }
        }
        left > 0
    }

    /// Finds the simplest forbidden cycle, and names its anomaly.
    pub fn explain(&self, most: Rule, history: &[Transaction]) -> Anomaly {
        let rules = [Rule::Seeing, Rule::Single, Rule::Nonadjacent, Rule::Any];
        let rules = rules.into_iter().filter(|rule| most == Rule::Any || *rule != Rule::Any);
        let rules: Vec<Rule> = rules.collect();
        let without_time = rules.iter().find_map(|rule| self.shortest(*rule, false));
        let cycle =
            without_time.or_else(|| rules.iter().find_map(|rule| self.shortest(*rule, true)));
        let cycle = cycle.expect("there is one");
        let missed = cycle.iter().filter(|(_, edge)| matches!(edge, Edge::Missed(_))).count();
        let is_adjacent = (0..cycle.len()).any(|at| {
            let pair = [cycle[at].1, cycle[(at + 1) % cycle.len()].1];
            pair.iter().all(|edge| matches!(edge, Edge::Missed(_)))
        });
        let reads = cycle.iter().any(|(_, edge)| matches!(edge, Edge::Read(_)));
        let kind = match missed {
            0 if reads => Kind::G1c,
            0 => Kind::G0,
            1 => Kind::GSingle,
            _ if is_adjacent => Kind::G2,
            _ => Kind::GNonadjacent,
        };
        let who = |(at, edge): &(usize, Edge)| {
            let number = self.nodes[*at].transaction;
            format!("{number}: {:?}\n    {edge:?} by", history[number])
        };
        let shown: Vec<String> = cycle.iter().map(who).collect();
        let is_of_time = cycle.iter().any(|(_, edge)| *edge == Edge::Ended);
        Anomaly { kind, is_of_time, shown: format!("\n{} the first", shown.join("\n")) }
    }

    /// The shortest cycle of a kind: its nodes, and why each precedes the next.
    fn shortest(&self, rule: Rule, in_time: bool) -> Option<Vec<(usize, Edge)>> {
        let starts = (0..self.nodes.len()).flat_map(|from| {
            self.next((from, false), Rule::Any).map(move |(to, edge)| (from, to, edge))
        });
        // A cycle that has `Missed` edges is searched from one of them.
        let is_first = |edge: Edge| matches!(edge, Edge::Missed(_)) != (rule == Rule::Seeing);
        let is_allowed = |edge: Edge| in_time || edge != Edge::Ended;
        let starts = starts.filter(|(_, _, edge)| is_first(*edge) && is_allowed(*edge));
        let cycles = starts.filter_map(|(from, to, edge)| {
            let mut came: Map<State, (State, Edge)> = Map::new();
            let mut layer = vec![to];
            while !layer.is_empty() {
                let mut next = Vec::new();
                for state in layer {
                    for (then, edge) in self.next(state, rule).filter(|(_, edge)| is_allowed(*edge))
                    {
                        if then != to && !came.contains_key(&then) {
                            came.insert(then, (state, edge));
                            next.push(then);
                        }
                    }
                }
                layer = next;
            }
            // The cycle must not also end with a `Missed` edge if two in a row are not allowed.
            let ends = [(from, false), (from, true)];
            let may_end = |end: &State| !end.1 || rule == Rule::Any;
            let paths = ends.into_iter().filter(may_end).filter_map(|end| {
                let mut path = Vec::new();
                let mut at = end;
                while at != to {
                    let (before, edge) = *came.get(&at)?;
                    path.push((before.0, edge));
                    at = before;
                }
                path.push((from, edge));
                path.reverse();
                Some(path)
            });
            paths.min_by_key(Vec::len)
        });
        cycles.min_by_key(Vec::len)
    }
}

type State = (usize, bool);
type Move = (State, Edge);
