//! A *front*: sessions with their gateway, their jobs across groups and their commits.
//!
//! A front leads no group and has no link, so it can run on any thread. It talks to the core only by
//! the messages in `messages`. Every node has one front on the core's thread, which also serves the
//! control plane and peers. Each session thread has another.
//!
//! ```text
//! messages  between a front and the core      clients  the calls of connections
//! turn      the steps of a turn               keys     the Redis protocol's shortcut
//! thread    the front of a session thread     counts   metrics
//! ```

mod clients;
mod counts;
mod keys;
mod messages;
mod thread;
mod turn;

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_base::{Clock, GroupId, Nanos, SecureRandom};
use phantom_distsql::{RemoteReads, Resources, Spans};
use phantom_gateway::Gateway;
use phantom_gateway::cluster::{Cluster, ClusterView};
use phantom_gateway::commit::Commits;
use phantom_gateway::front::FrontId;
use phantom_groups::Replication;
use phantom_leader::{LeaseReads, Shared};
use phantom_runtime::Runtime;
use phantom_session::health::EPOCH_US;
use phantom_session::{Sessions, TxnServices};

pub(crate) use self::counts::Counts;
pub use self::keys::{KeyAccess, KeyStore};
pub(crate) use self::messages::{Inbound, Outbound, Watch};
pub use self::thread::ThreadFront;
pub(crate) use self::thread::{Mailboxes, WATCH_EVERY_NS};
pub(crate) use self::turn::Step;
use crate::leaders::Leaders;

/// How long the core's front may cache whether this node is the primary. Statements arrive a hundred
/// times as often.
const ROLE_STALE_NS: Nanos = 1_000_000;

/// The state of one front.
pub(crate) struct FrontState {
    pub id: FrontId,
    pub sessions: Sessions,
    pub gateway: Gateway,
    pub spans: Spans,
    pub commits: Commits,
    pub resources: Resources,
    remote_reads: RemoteReads,
    /// Messages for the core, other than the gateway's.
    pub outbox: VecDeque<Outbound>,
    /// When the core's front next checks whether this node is the primary.
    role_until: Nanos,
    pub is_standby: bool,
    /// The reads that were answered without the core.
    lease_reads: u64,
    lease_queries: phantom_leader::QueryCounts,
}

impl FrontState {
    /// A front for `sessions`, over the engine, the catalog and the limits of the node's leaders.
    pub fn new(
        (id, mut sessions): (FrontId, Sessions),
        leaders: &mut Shared,
        runtime: &Arc<Runtime>,
        clock: &Arc<dyn Clock>,
    ) -> Self {
        sessions.heavy.clone_from(&leaders.heavy);
        sessions.horizon.clone_from(&leaders.horizon);
        sessions.set_random_source(SecureRandom::seeded_from(&mut leaders.random));
        let remote_reads = RemoteReads::new(runtime, leaders.memory.clone());
        Self {
            id,
            sessions,
            gateway: Gateway::new(leaders.node(), id, leaders.memory.clone()),
            spans: Spans::new(id, runtime, leaders.intents_from_bytes),
            commits: Commits::new(id, leaders.records.clone(), leaders.announces_commits),
            resources: Resources::beside(leaders, runtime, clock, remote_reads.fetchers()),
            remote_reads,
            outbox: VecDeque::new(),
            role_until: 0,
            is_standby: false,
            lease_reads: 0,
            lease_queries: phantom_leader::QueryCounts::default(),
        }
    }

    /// Whether a step has work ready.
    pub fn has_work(&self) -> bool {
        self.gateway.has_effects()
            || self.sessions.has_ready()
            || self.spans.has_work()
            || self.commits.has_answers()
            || !self.outbox.is_empty()
    }

    /// The earliest timer.
    pub fn next_deadline(&self) -> Option<Nanos> {
        let deadlines = [
            self.gateway.next_look(),
            self.sessions.next_deadline(),
            self.spans.next_deadline(),
            self.commits.next_deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }
}

/// The source of a front's knowledge of the cluster, and of the rows that it reads at once.
pub(crate) enum Host<'a> {
    Core(&'a mut Replication, &'a Leaders),
    Thread(&'a mut ClusterView, &'a mut LeaseReads),
}

impl Host<'_> {
    #[inline]
    fn cluster(&mut self) -> &mut dyn Cluster {
        match self {
            Self::Core(replication, _) => *replication,
            Self::Thread(view, _) => *view,
        }
    }

    fn is_installing_catalog(&self) -> bool {
        match self {
            Self::Core(replication, _) => replication.is_installing_catalog(),
            Self::Thread(view, _) => view.is_installing_catalog(),
        }
    }
}

/// A front, borrowed on its thread. Its calls queue work, so the owner must poll soon after.
pub struct Front<'a> {
    pub(crate) state: &'a mut FrontState,
    pub(crate) host: Host<'a>,
}

impl Front<'_> {
    #[inline]
    fn now(&self) -> Nanos {
        self.state.resources.clock.monotonic_ns()
    }

    /// The sessions, and the services that they use at this time.
    pub(crate) fn split(&mut self, now: Nanos) -> (&mut Sessions, TxnServices<'_>) {
        let state = &mut *self.state;
        match &mut self.host {
            Host::Core(replication, _) if now >= state.role_until => {
                state.role_until = now + ROLE_STALE_NS;
                state.is_standby = replication.leased_timestamp(GroupId::SYSTEM).is_none();
            }
            Host::Core(..) => {}
            Host::Thread(view, _) => state.is_standby = view.is_standby(),
        }
        let leaders = self.host.cluster();
        state.sessions.set_standby(state.is_standby);
        state.sessions.clock_ms = leaders.wall_ms(leaders.hlc());
        let wall_ns = state.resources.clock.wall_ns();
        let services = TxnServices {
            gateway: &mut state.gateway,
            spans: &mut state.spans,
            commits: &mut state.commits,
            leaders,
            now,
            wall_us: i64::try_from(wall_ns / 1_000).unwrap_or(i64::MAX) - EPOCH_US,
        };
        (&mut state.sessions, services)
    }
}
