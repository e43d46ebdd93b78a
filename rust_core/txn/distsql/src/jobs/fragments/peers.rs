//! Serves the fragments of other gateways, and passes their replies to this node's statements.
//!
//! An `Order` (one node's share of a fragment) becomes a spanning statement that reads at the gateway's
//! timestamp. Its plan has that one fragment, and its own query only forwards the rows. The statement ends
//! when the gateway cancels it or the link closes.

use phantom_base::cbor::Read;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, NodeId, Result, sqlstate};
use phantom_gateway::{Delivery, EncodedBatch, FlowEvent, Gateway, Owner, TaskId};
use phantom_groups::frame::Section;
use phantom_ir::bound::{self, DERIVED, Derived, Expr, ExprKind, JoinTree, Rows, Target, codec};
use phantom_leader::catalog::Catalog;
use phantom_leader::work::Work;
use phantom_leader::{read_parameters, stale_schema, use_local_names};
use phantom_mvcc::Overlay;
use phantom_statement::Planned;

use super::plan::{FragmentPlan, Plan};
use super::wire::{Order, Reply, Request};
use super::{Outgoing, Pushdown, Served, TaskEvent};
use crate::jobs::{Caller, Event, Query, Spans};

impl Spans {
    /// Takes a peer's request about a fragment.
    ///
    /// # Errors
    /// Fails on bytes that no peer sends.
    pub fn on_fragment_request(
        &mut self,
        (peer, message): (NodeId, &[u8]),
        catalog: &Catalog,
        gateway: &mut Gateway,
        context: phantom_gateway::Context<'_>,
    ) -> Read<()> {
        let (id, request) = Request::decode(message)?;
        let owner = Owner::Peer(peer, id);
        match request {
            Request::Run(_) | Request::Fence(_) if self.by_owner.contains_key(&owner) => {}
            Request::Fence(fences) => {
                let works: Map<_, _> = fences.into_iter().collect();
                let works = works.into_iter().map(|(group, fence)| (group, Work::Shard(fence)));
                let works: Vec<_> = works.collect();
                if !works.is_empty() {
                    self.submit(
                        owner,
                        crate::jobs::Request::Each(Caller::default(), works),
                        gateway,
                    );
                }
            }
            Request::Run(order) => match serve(*order, catalog) {
                Ok(query) => {
                    self.submit(owner, crate::jobs::Request::Query(Box::new(query)), gateway);
                }
                Err(error) => self.reply_to_peer(peer, id, FlowEvent::Failed(error)),
            },
            Request::Credit(bytes) => self.add_credit(owner, bytes),
            Request::Cancel => self.cancel(owner, gateway, context),
        }
        Ok(())
    }

    /// Takes a peer's reply to a task of this node.
    ///
    /// # Errors
    /// Fails on bytes that no peer sends.
    pub fn on_fragment_reply(&mut self, content: &[u8]) -> Read<()> {
        let (id, reply) = Reply::decode(content)?;
        self.events.push_back((id.job, Event::Task(TaskEvent::Replied(id.number, reply))));
        Ok(())
    }

    /// Sends a gateway the rows or the end of its task.
    pub fn reply_to_peer(&mut self, peer: NodeId, id: TaskId, result: FlowEvent) {
        let reply = match result {
            FlowEvent::Rows(Delivery { encoded, credit, .. }) => {
                let EncodedBatch { count, bytes, .. } =
                    *encoded.expect("a worker has encoded the rows");
                if bytes.len() > phantom_gateway::MESSAGE_BYTES_MAX / 2 {
                    let message = "a row is too large to be sent between nodes";
                    Reply::Failed(Error::new(sqlstate::CANNOT_CONNECT_NOW, message))
                } else {
                    Reply::Rows { count, credit, bytes }
                }
            }
            FlowEvent::Failed(error) => Reply::Failed(error),
            FlowEvent::Queued(is_queued) => Reply::Queued(is_queued),
            FlowEvent::RowsRead(count) => Reply::RowsRead(count),
            FlowEvent::Fenced(answers) => Reply::Fenced(answers),
            FlowEvent::Finished(..) => Reply::Done,
            _ => Reply::Failed(Error::internal("fragment is not read-only")),
        };
        self.queues.fragments.outbox.post((peer, Section::Replies, reply.encode(id)));
    }

    /// The link to a peer has closed: its fragments end here, and its tasks are lost.
    pub fn peer_gone(
        &mut self,
        peer: NodeId,
        gateway: &mut Gateway,
        context: phantom_gateway::Context<'_>,
    ) {
        let belongs_to_peer =
            |owner: &&Owner| matches!(owner, Owner::Peer(node, _) if *node == peer);
        for owner in self.by_owner.keys().filter(belongs_to_peer).copied().collect::<Vec<_>>() {
            self.cancel(owner, gateway, context);
        }
        let Self { queues, events, .. } = self;
        // Replies that were meant for the old link must not reach the peer's next incarnation.
        let outbox = &queues.fragments.outbox;
        outbox
            .take()
            .into_iter()
            .filter(|(to, ..)| *to != peer)
            .for_each(|message| outbox.post(message));
        let watched = queues.fragments.watched.iter();
        events.extend(watched.map(|job| (*job, Event::Task(TaskEvent::PeerGone(peer)))));
    }

    /// Takes the messages about fragments that are to be sent.
    pub fn take_fragment_messages(&mut self) -> Vec<Outgoing> {
        self.queues.fragments.outbox.take()
    }

    /// How many fragments of other gateways run here, and how many tasks of this one were lost.
    pub fn fragment_counts(&self) -> (u64, u64) {
        let served = self.by_owner.keys().filter(|owner| matches!(owner, Owner::Peer(..)));
        (served.count() as u64, self.queues.fragments.retries)
    }
}

/// The statement that executes an order.
///
/// # Errors
/// A stale schema if this node's catalog differs from the gateway's; `XX000` for a malformed order.
fn serve(order: Order, catalog: &Catalog) -> Result<Query> {
    let Order { query: encoded, mut eval, sets, split, driver, .. } = order;

    // Validate the peer's request.
    let query = codec::decode(&encoded)?;
    let is_relation = |relation: &u16| usize::from(*relation) < sets.len();
    let is_valid = sets.len() == query.relations.len()
        && split.iter().chain([&driver]).all(is_relation)
        && !query.is_write()
        && !query.has_locks();
    if !is_valid {
        return Err(Error::internal("fragment does not match its request"));
    }

    // Resolve the tables at their bound versions, restricted to the requested shards.
    let snapshot = catalog.of_database(eval.format.names.database());
    if catalog.version() < order.catalog_version {
        return Err(stale_schema());
    }
    let mut tables = Vec::with_capacity(sets.len());
    for (relation, sets) in query.relations.iter().zip(&sets) {
        let table = snapshot.table_by_oid(relation.table);
        let table =
            table.filter(|table| table.version == relation.version).ok_or_else(stale_schema)?;
        tables.push(if table.sets().all(|set| sets.contains(&set)) {
            Arc::clone(table)
        } else {
            Arc::new(table.narrowed(|set| sets.contains(&set)))
        });
    }

    // Wrap the fragment in a query that forwards its rows.
    use_local_names(catalog, &mut eval, &Overlay::default())?;
    let planned = Arc::new(Planned::new(forwarding(&query), tables));
    let parameters = read_parameters(&planned, &order.parameters)?.into();
    let fragment = FragmentPlan {
        query: Arc::new(query),
        encoded,
        relation: DERIVED,
        driver,
        split,
        tasks_max: order.workers_max.max(1),
        workers_max: order.workers_max.max(1),
        strategy: String::new(),
        reason: String::new(),
    };
    let plan = Arc::new(Plan { fragments: vec![fragment], ..Plan::spanning("") });
    let served = Served {
        read_ts: order.read_ts,
        shard_count: order.shard_count,
        fenced: order.fenced,
        reads: order.records_reads.then(Default::default),
    };
    let pushdown = Some(Pushdown { served: Some(served), ..Pushdown::new(plan) });
    let (caller, changed_tables, values) = (Caller::default(), Vec::new(), Vec::new());
    Ok(Query {
        caller,
        planned,
        parameters,
        eval,
        defers: false,
        changed_tables,
        repeated_reads: phantom_leader::RepeatedReads::default(),
        pushdown,
        values,
        view: None,
        former_locks: None,
        first_sets: None,
        renewals: 0,
    })
}

/// The query that returns the rows of fragment 0 as they are.
fn forwarding(fragment: &bound::Query) -> bound::Query {
    let types: Vec<_> = fragment.visible_targets().map(|target| target.expr.ty).collect();
    let column = |(attnum, ty): (u16, &_)| {
        let kind = ExprKind::Column { relation: DERIVED, attnum };
        let expr = Expr { kind, ty: *ty, typmod: -1 };
        Target { expr, name: String::new(), hidden: false, origin: (0, 0) }
    };
    let targets = (1..=u16::MAX).zip(&types).map(column).collect();
    let gathered = Derived { relation: DERIVED, types, rows: Rows::Gathered(0) };
    bound::Query {
        relations: fragment.relations.clone(),
        parameters: fragment.parameters.clone(),
        ..bound::Query::select(vec![JoinTree::Derived(Box::new(gathered))], targets)
    }
}
