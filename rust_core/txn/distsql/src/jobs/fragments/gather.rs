//! The tasks of one run of a statement: starts them, meters their rows, and replaces lost ones.
//!
//! A task whose node is lost before it has delivered a row starts again on another replica. After
//! that its rows cannot be distinguished from the others, so the fragment fails, and the statement
//! runs again unless its client has received rows. Dropping a `Gather` stops all of its tasks.

use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{
    Error, GroupId, LogIndex, Map, Nanos, NodeId, Set, Timestamp, mark, mutant, sqlstate,
};
use phantom_catalog::{Table, only_home};
use phantom_executor::{FragmentInput, NodeMeasurements, NodeReport, PlanReport};
use phantom_gateway::{Owner, TaskId};
use phantom_groups::frame::Section;
use phantom_ir::bound::{self, AnalysisMode};
use phantom_leader::catalog::number_key;
use phantom_leader::wire::encode_values;
use phantom_leader::work::Rows;
use phantom_leader::{CREDIT_BYTES, Progress, Running, Stepped};
use phantom_memory::Meter;
use phantom_mvcc::key::{RelationId, set_of_group};
use phantom_runtime::Mailbox;
use phantom_types::{Datum, EvalContext};

use super::inbox::{Inbox, Parcel};
use super::placing::{SILENCE_NS, assign, deal, key_ranges};
use super::plan::{FragmentPlan, Plan};
use super::storage::{KeyRange, TaskStorage};
use super::wire::{Order, Reply, Request};
use super::{Outgoing, Pushdown, TaskEvent, is_about_node, report};
use crate::jobs::storage::ShardedStorage;
use crate::jobs::{Flows, Query};

/// A statement with more bytes of parameters keeps its tasks on the gateway.
const PARAMETER_BYTES_MAX: usize = 1 << 20;

/// One fragment's work on one peer, or on one worker of this node.
struct Task {
    fragment: usize,
    node: NodeId,
    /// The shards of the driving table that it reads.
    sets: Vec<u32>,
    has_rows: bool,
    /// For a local task: the bytes that it may still deliver. At zero it waits in `parked`.
    credit: i64,
    parked: Option<Box<Running>>,
    shards: Option<Arc<ShardedStorage>>,
}

/// The tasks of one run of a statement, as tracked by its gateway.
pub struct Gather {
    job: u64,
    here: NodeId,
    plan: Arc<Plan>,
    /// The input of the gateway's query, from which those of the tasks are derived.
    input: FragmentInput,
    shards: Arc<ShardedStorage>,
    inbox: Arc<Inbox>,
    read_ts: Timestamp,
    /// The answers to the statement's fences.
    fenced: Vec<(GroupId, LogIndex)>,
    /// For a peer's fragment: the number of its shards on all nodes.
    served_shards: Option<usize>,
    /// Whether tasks may leave this node, and the nodes that they must avoid.
    may_leave: bool,
    lost: Set<NodeId>,
    has_lost_rows: bool,
    tasks: Map<u64, Task>,
    /// The tasks that have reported a wait for admission on their nodes.
    queued: Set<u64>,
    began: Nanos,
    is_stopped: Arc<AtomicBool>,
    outbox: Mailbox<Outgoing>,
}

impl Drop for Gather {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::Relaxed);
        for (number, task) in self.tasks.iter().filter(|(_, task)| task.node != self.here) {
            self.send(task.node, *number, &Request::Cancel);
        }
    }
}

/// The reason, if any, why no task of a statement can run on another node.
fn reason_to_stay(query: &Query, plan: &Plan) -> Option<&'static str> {
    let parameter_bytes: usize = query.parameters.iter().map(Datum::heap_bytes).sum();
    if plan.has_fragments() && needs_own_writes(query, plan) && !mutant!("tasks_miss_own_writes") {
        Some("the transaction has uncommitted writes")
    } else if !query.changed_tables.is_empty() {
        Some("a table was altered after the transaction's snapshot")
    } else {
        (parameter_bytes > PARAMETER_BYTES_MAX).then_some("the parameters are too large to send")
    }
}

/// Whether a fragment may read rows or descriptors that its transaction has written, which no peer can see.
fn needs_own_writes(query: &Query, plan: &Plan) -> bool {
    let planned = &query.planned;
    let scanned = plan.fragments.iter().flat_map(|fragment| fragment.query.scanned());
    let scanned: Vec<_> =
        scanned.filter_map(|relation| planned.tables.get(usize::from(relation))).collect();
    let target = planned.written_tables().next().filter(|target| {
        planned.tables.iter().filter(|table| table.oid == target.oid).count() == 1
    });
    let target =
        target.filter(|_| !plan.fragments.iter().any(|fragment| resolves_names(&fragment.query)));
    let target_key = target.map(|table| RelationId::TABLES.key(&number_key(table.oid)));

    let view_groups = query.view.iter().flat_map(|view| &view.groups);
    query
        .caller
        .transaction
        .iter()
        .flat_map(|transaction| &transaction.groups)
        .chain(view_groups)
        .any(|(group, written)| {
            let has_key_in = |relation: RelationId| {
                written
                    .overlay
                    .span(&relation.prefix(), &relation.end())
                    .any(|(key, _)| Some(key) != target_key.as_ref())
            };
            let set = set_of_group(*group);
            !written.intents.is_empty()
                || has_key_in(RelationId::TABLES)
                || scanned
                    .iter()
                    .any(|table| has_key_in(RelationId { set, number: table.storage_id }))
        })
}

/// Whether a query has a value such as a `regclass`, whose text depends on the catalog.
fn resolves_names(query: &bound::Query) -> bool {
    let mut found = false;
    query.for_each_expr(&mut |expr| {
        found |=
            expr.any(&mut |operand| operand.ty.element().unwrap_or(operand.ty).is_registered());
    });
    query.for_each_query(&mut |inner| found |= resolves_names(inner));
    found
}

impl Gather {
    /// Starts the tasks of a query over an open snapshot. Returns the storage for the gateway's query.
    pub fn start(
        (query, pushdown): (&Query, &Pushdown),
        input: &FragmentInput,
        (shards, read_ts, fenced): (&Arc<ShardedStorage>, Timestamp, Vec<(GroupId, LogIndex)>),
        flows: &mut Flows<'_, '_>,
    ) -> (Self, Arc<TaskStorage>) {
        let Pushdown { plan, served, lost } = pushdown;
        let staying = reason_to_stay(query, plan);
        let is_explained = input.query.analysis.is_some()
            || plan.fragments.iter().any(|fragment| fragment.query.analysis.is_some());
        let report = if is_explained {
            report::describe(plan, &query.planned, staying)
        } else {
            PlanReport::default()
        };

        let mut gather = Self {
            job: flows.id,
            here: flows.context.cluster.node(),
            plan: Arc::clone(plan),
            input: input.clone(),
            shards: Arc::clone(shards),
            inbox: Arc::new(Inbox::new(plan.fragments.len(), report)),
            read_ts,
            fenced,
            served_shards: served.as_ref().map(|served| served.shard_count),
            may_leave: served.is_none() && staying.is_none(),
            lost: lost.clone(),
            has_lost_rows: false,
            tasks: Map::new(),
            queued: Set::new(),
            began: flows.context.now,
            is_stopped: Arc::default(),
            outbox: flows.queues.fragments.outbox.clone(),
        };

        // Start each fragment's tasks: by shard, or by key range for a local table and within one home.
        for (at, fragment) in plan.fragments.iter().enumerate() {
            let driver = gather.table(fragment.driver);
            if driver.is_distributed() && only_home(&gather.input.tables).is_none() {
                let most = if fragment.split.is_empty() { 1 } else { usize::MAX };
                gather.place(at, &driver.read_sets().take(most).collect::<Vec<_>>(), flows);
            } else {
                gather.start_ranges(at, flows);
            }
            gather.complete_if_done(at);
        }
        let storage = gather.storage(None, Vec::new(), KeyRange::default());
        (gather, storage)
    }

    /// Whether the gateway's query waits for rows.
    pub fn is_starved(&self) -> bool {
        self.inbox.is_starved()
    }

    /// Whether a task waits for admission on another node.
    pub fn has_queued_task(&self) -> bool {
        self.queued.iter().any(|number| self.tasks.contains_key(number))
    }

    /// If a fragment has failed only because a node was lost: has the next run avoid that node.
    pub fn prepare_retry(&self, pushdown: &mut Pushdown) -> bool {
        pushdown.lost.extend(&self.lost);
        self.has_lost_rows
    }

    /// Lets tasks go on whose rows the gateway's query has taken.
    pub fn return_credit(&mut self, flows: &mut Flows<'_, '_>) {
        let mut credits: Map<u64, usize> = Map::new();
        for (number, bytes) in self.inbox.take_credit() {
            *credits.entry(number).or_default() += bytes;
        }
        for (number, bytes) in credits {
            let Some(task) = self.tasks.get_mut(&number) else { continue };
            let node = task.node;
            if node == self.here {
                task.credit = task.credit.saturating_add_unsigned(bytes as u64);
                self.resume(number, flows);
            } else {
                self.send(node, number, &Request::Credit(bytes));
            }
        }
    }

    /// The statement has finished. A peer's gateway gets the measurements for EXPLAIN ANALYZE.
    pub fn finish(&self, owner: Owner) {
        let report = self.inbox.report.lock();
        if let (Owner::Peer(peer, id), Some(fragment)) = (owner, report.fragments.first()) {
            let measured = fragment.placement.nodes.iter().filter_map(|node| node.actual);
            let workers = measured.map(|actual| actual.workers).sum();
            let summary = Reply::Summary { workers, task_plan: fragment.task_plan.clone() };
            self.outbox.post((peer, Section::Replies, summary.encode(id)));
        }
    }

    /// Handles an event of its tasks.
    pub fn on_event(&mut self, event: TaskEvent, flows: &mut Flows<'_, '_>) {
        match event {
            TaskEvent::Stepped(number, stepped) => self.on_stepped(number, stepped, flows),
            TaskEvent::Replied(number, reply) => self.on_reply(number, reply, flows),
            TaskEvent::PeerGone(peer) => {
                self.lose_node(peer, "The connection to it was lost.", flows);
            }
            TaskEvent::Admission => {
                for number in self.tasks.keys().copied().collect::<Vec<_>>() {
                    self.resume(number, flows);
                }
            }
            TaskEvent::Check => {
                let nodes = self.tasks.values().map(|task| task.node);
                let is_silent = |node: &NodeId| {
                    *node != self.here && !flows.context.cluster.hears(*node, SILENCE_NS)
                };
                for node in nodes.filter(is_silent).collect::<Set<_>>() {
                    self.lose_node(node, "It has stopped responding.", flows);
                }
            }
        }
    }

    fn fragment(&self, at: usize) -> &FragmentPlan {
        self.plan.fragments.get(at).expect("a task belongs to a fragment")
    }

    fn table(&self, relation: u16) -> Arc<Table> {
        Arc::clone(self.input.tables.get(usize::from(relation)).expect("checked with the plan"))
    }

    fn is_plan_only(&self) -> bool {
        self.input
            .query
            .analysis
            .as_ref()
            .is_some_and(|analysis| analysis.mode == AnalysisMode::PlanOnly)
    }

    fn storage(
        &self,
        fragment: Option<usize>,
        ranged: Vec<Arc<Table>>,
        range: KeyRange,
    ) -> Arc<TaskStorage> {
        let shards = if fragment.is_some() { self.shards.fork() } else { Arc::clone(&self.shards) };
        let inbox = Arc::clone(&self.inbox);
        Arc::new(TaskStorage { shards, inbox, fragment, ranged, range })
    }

    fn send(&self, node: NodeId, number: u64, request: &Request) {
        let message = request.encode(TaskId { job: self.job, number });
        self.outbox.post((node, Section::Requests, message));
    }

    fn note(&self, fragment: usize, node: NodeId, change: impl FnOnce(&mut NodeReport)) {
        report::note(&mut self.inbox.report.lock(), (fragment, node), change);
    }

    /// Changes a node's measurements, and notes that it has worked until now.
    fn measure(&self, task: &Task, now: Nanos, change: impl FnOnce(&mut NodeMeasurements)) {
        let end_ns = now.saturating_sub(self.began);
        self.note(task.fragment, task.node, |node| {
            let first = NodeMeasurements { start_ns: end_ns, ..NodeMeasurements::default() };
            let actual = node.actual.get_or_insert(first);
            actual.end_ns = end_ns;
            change(actual);
        });
    }

    /// Starts a fragment over these shards of its driving table.
    fn place(&mut self, at: usize, sets: &[u32], flows: &mut Flows<'_, '_>) {
        let FragmentPlan { tasks_max, workers_max, .. } = *self.fragment(at);
        let shares = if self.may_leave {
            assign(sets, tasks_max, &self.lost, flows.context.cluster)
        } else {
            Map::from([(self.here, sets.to_vec())])
        };
        let workers_max = (tasks_max / shares.len()).clamp(1, workers_max);
        for (node, sets) in shares {
            self.note(at, node, |node| node.task_count += sets.len());
            if self.is_plan_only() {
                continue;
            }
            if node == self.here {
                for sets in deal(&sets, workers_max.min(self.local_tasks_max(flows))) {
                    self.start_shards(at, sets, flows);
                }
            } else {
                let order = self.order(at, &sets, workers_max, flows);
                let number = self.add_task(at, node, sets, flows);
                flows.queues.fragments.watched.insert(self.job);
                self.send(node, number, &Request::Run(Box::new(order)));
            }
        }
    }

    /// The most tasks of one fragment that this node has workers and memory for.
    fn local_tasks_max(&self, flows: &Flows<'_, '_>) -> usize {
        flows.context.node.runtime.sql_workers().min(self.input.memory.tasks_max())
    }

    /// The number of a fragment's shards on all nodes.
    fn shard_count(&self, at: usize) -> usize {
        self.served_shards
            .unwrap_or_else(|| self.table(self.fragment(at).driver).read_sets().count())
    }

    fn order(&self, at: usize, sets: &[u32], workers_max: usize, flows: &Flows<'_, '_>) -> Order {
        let FragmentPlan { query, encoded, split, driver, .. } = self.fragment(at);
        let read = query.scanned();
        let sets_of = |(relation, table): (u16, &Arc<Table>)| {
            if split.contains(&relation) {
                sets.to_vec()
            } else {
                table.read_sets().filter(|_| read.contains(&relation)).collect()
            }
        };

        // Leave out the settings of vector searches if no index uses them.
        let mut eval =
            phantom_leader::wire::for_peer(&self.input.eval, &self.input.tables).into_owned();
        if !self.input.tables.iter().any(|table| table.has_hnsw()) {
            Arc::make_mut(&mut eval.format).hnsw = phantom_types::vector::SearchSettings::default();
        }

        Order {
            records_reads: self.shards.reads.is_some(),
            fenced: self.fenced.clone(),
            catalog_version: flows.context.node.catalog.version(),
            read_ts: self.read_ts,
            query: encoded.clone(),
            parameters: encode_values(&self.input.parameters),
            eval,
            sets: (0..=u16::MAX).zip(&self.input.tables).map(sets_of).collect(),
            split: split.clone(),
            driver: *driver,
            shard_count: self.shard_count(at),
            workers_max,
        }
    }

    fn add_task(
        &mut self,
        fragment: usize,
        node: NodeId,
        sets: Vec<u32>,
        flows: &mut Flows<'_, '_>,
    ) -> u64 {
        flows.queues.fragments.next_task += 1;
        let number = flows.queues.fragments.next_task;
        let (has_rows, credit) = (false, CREDIT_BYTES);
        let task = Task { fragment, node, sets, has_rows, credit, parked: None, shards: None };
        let workers = usize::from(node == self.here);
        self.measure(&task, flows.context.now, |actual| actual.workers += workers);
        self.tasks.insert(number, task);
        number
    }

    /// Starts a local task over some shards.
    fn start_shards(&mut self, at: usize, sets: Vec<u32>, flows: &mut Flows<'_, '_>) {
        let share = (sets.len(), self.shard_count(at));
        let input = self.task_input(at, share, |table| table.narrowed(|set| sets.contains(&set)));
        let storage = self.storage(Some(at), Vec::new(), KeyRange::default());
        let number = self.add_task(at, self.here, sets, flows);
        self.run(number, input, storage, flows);
    }

    /// Starts a fragment whose driving table is local, with a task for each range of its keys.
    fn start_ranges(&mut self, at: usize, flows: &mut Flows<'_, '_>) {
        let FragmentPlan { driver, tasks_max, workers_max, .. } = *self.fragment(at);
        let split = self.fragment(at).split.clone();
        let node = &flows.context.node;
        let workers = tasks_max.min(workers_max).min(self.local_tasks_max(flows));
        let pieces = if split.is_empty() { 1 } else { workers };
        let ranges = key_ranges(&self.table(driver), pieces, &node.engine);
        let count = ranges.len();
        self.note(at, self.here, |node| node.task_count += count);
        if self.is_plan_only() {
            return;
        }
        for range in ranges {
            let input = self.task_input(at, (1, count), Table::clone);
            let tables = split
                .iter()
                .filter_map(|relation| input.tables.get(usize::from(*relation)).cloned());
            let storage = self.storage(Some(at), tables.collect(), range);
            let number = self.add_task(at, self.here, Vec::new(), flows);
            self.run(number, input, storage, flows);
        }
    }

    /// The input of a task that reads `part` of `whole` of the split tables.
    #[expect(clippy::cast_precision_loss, reason = "there are at most a few hundred parts")]
    fn task_input(
        &self,
        at: usize,
        (part, whole): (usize, usize),
        narrow: impl Fn(&Table) -> Table,
    ) -> FragmentInput {
        let fragment = self.fragment(at);
        let mut input = FragmentInput { query: Arc::clone(&fragment.query), ..self.input.clone() };
        let meter = Meter::of_query(&input.memory, Arc::clone(&self.is_stopped));
        input.eval = EvalContext { meter, ..input.eval };
        for relation in fragment.split.iter().map(|relation| usize::from(*relation)) {
            if let Some(table) = input.tables.get_mut(relation) {
                *table = Arc::new(narrow(table));
            }
            if let Some(Some(statistics)) = input.known.get_mut(relation) {
                statistics.rows *= part as f64 / whole.max(1) as f64;
            }
        }
        input
    }

    fn run(
        &mut self,
        number: u64,
        input: FragmentInput,
        storage: Arc<TaskStorage>,
        flows: &mut Flows<'_, '_>,
    ) {
        let task = self.tasks.get_mut(&number).expect("the task exists");
        task.shards = Some(Arc::clone(&storage.shards));
        task.parked = Some(Running::spanning(
            input,
            storage,
            None,
            0,
            Arc::clone(&self.is_stopped),
            flows.ticket(),
        ));
        self.resume(number, flows);
    }

    /// Gives a parked local task to the workers, if it has credit and is not queued.
    fn resume(&mut self, number: u64, flows: &mut Flows<'_, '_>) {
        let Some(task) = self.tasks.get_mut(&number).filter(|task| task.credit > 0) else { return };
        let Some(running) = task.parked.take_if(|_| !flows.is_queued()) else { return };
        let shards = task.shards.as_ref().expect("a local task has its storage");
        let id = TaskId { job: self.job, number };
        shards.run(&flows.context.node.runtime, running, &flows.queues.fragments.stepped, id);
    }

    fn on_stepped(&mut self, number: u64, stepped: Stepped, flows: &mut Flows<'_, '_>) {
        let Some(task) = self.tasks.get_mut(&number) else { return };
        flows.report_rows_read(stepped.rows_read());
        if let (Owner::Peer(peer, id), Some(reads)) = (flows.job.owner, &self.shards.reads)
            && let spans = reads.take_new(&[])
            && !spans.is_empty()
        {
            self.outbox.post((peer, Section::Replies, Reply::Reads(spans).encode(id)));
        }
        match stepped.result {
            Ok(Progress::Rows(all)) => {
                task.parked = Some(stepped.running);
                for rows in all {
                    let credit = rows.size_bytes();
                    self.deliver(number, rows, credit, flows);
                }
                self.resume(number, flows);
            }
            Ok(Progress::Done(_)) => self.end_task(number, None, flows),
            Ok(Progress::Writes(_) | Progress::Run(_) | Progress::Paused(_)) => {
                self.end_task(number, Some(Error::internal("fragment attempted a write")), flows);
            }
            Err(error) => self.end_task(number, Some(error), flows),
        }
    }

    fn on_reply(&mut self, number: u64, reply: Reply, flows: &mut Flows<'_, '_>) {
        let Some(task) = self.tasks.get(&number).filter(|task| task.node != self.here) else {
            return;
        };
        match reply {
            Reply::Rows { count: 0, .. } | Reply::Fenced(_) => {}
            Reply::Rows { count, credit, bytes } => {
                self.deliver(number, Rows::Remote { count, bytes }, credit, flows);
            }
            Reply::Summary { workers, task_plan } => {
                self.measure(task, flows.context.now, |actual| actual.workers += workers);
                report::keep_task_plan(&mut self.inbox.report.lock(), task.fragment, task_plan);
            }
            Reply::Queued(true) => _ = self.queued.insert(number),
            Reply::Queued(false) => _ = self.queued.remove(&number),
            Reply::RowsRead(count) => flows.report_rows_read(Some(count)),
            Reply::Reads(spans) => _ = self.shards.reads.as_ref().inspect(|reads| reads.add(spans)),
            Reply::Done => self.end_task(number, None, flows),
            Reply::Failed(error) if is_about_node(&error) => {
                self.lose_task(number, &format!("It answered: {}.", error.message), flows);
            }
            Reply::Failed(error) => self.end_task(number, Some(error), flows),
        }
    }

    fn deliver(&mut self, number: u64, rows: Rows, credit: usize, flows: &Flows<'_, '_>) {
        let task = self.tasks.get_mut(&number).expect("the task exists");
        task.has_rows = true;
        task.credit = task.credit.saturating_sub_unsigned(credit as u64);
        let count = match &rows {
            Rows::Local(batch) => batch.rows() as u64,
            Rows::Remote { count, .. } => *count,
        };
        let task = self.tasks.get(&number).expect("the task exists");
        self.measure(task, flows.context.now, |actual| actual.rows += count);
        // Credit bounds these rows, so they are counted but never refused.
        let mut memory = flows.context.node.memory.share();
        memory.count(rows.size_bytes());
        self.inbox.push(task.fragment, Parcel { task: number, rows, credit, memory });
    }

    fn end_task(&mut self, number: u64, error: Option<Error>, flows: &Flows<'_, '_>) {
        let Some(task) = self.tasks.remove(&number) else { return };
        self.measure(&task, flows.context.now, |_| {});
        match error {
            Some(error) => self.inbox.fail(task.fragment, error),
            None => self.complete_if_done(task.fragment),
        }
    }

    fn complete_if_done(&self, fragment: usize) {
        if self.tasks.values().all(|task| task.fragment != fragment) {
            self.inbox.complete(fragment);
        }
    }

    fn lose_node(&mut self, node: NodeId, why: &str, flows: &mut Flows<'_, '_>) {
        let there = self.tasks.iter().filter(|(_, task)| task.node == node);
        for number in there.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.lose_task(number, why, flows);
        }
    }

    fn lose_task(&mut self, number: u64, why: &str, flows: &mut Flows<'_, '_>) {
        let Some(task) = self.tasks.remove(&number) else { return };
        mark!("a_task_of_a_fragment_was_lost");
        // The node may only be paused.
        self.send(task.node, number, &Request::Cancel);
        self.lost.insert(task.node);
        flows.queues.fragments.retries += 1;
        if task.has_rows && !mutant!("lost_task_repeats_its_rows") {
            self.has_lost_rows = true;
            let table = self.table(self.fragment(task.fragment).driver);
            self.inbox.fail(task.fragment, lost_rows(&table, &task, why));
        } else {
            self.note(task.fragment, task.node, |node| node.task_count -= task.sets.len());
            self.place(task.fragment, &task.sets, flows);
        }
    }
}

fn lost_rows(table: &Table, task: &Task, why: &str) -> Error {
    let shards = task.sets.iter().map(|set| table.shard_number(*set).to_string());
    let noun = if task.sets.len() == 1 { "shard" } else { "shards" };
    let message = format!(
        "node {} was lost while it sent the rows of {noun} {} of table \"{}\"",
        task.node.0,
        shards.collect::<Vec<_>>().join(", "),
        table.name
    );
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
        .with_detail(format!("{why} A part of the result had already been sent."))
        .with_hint("Nothing was changed; run the query again.")
}
