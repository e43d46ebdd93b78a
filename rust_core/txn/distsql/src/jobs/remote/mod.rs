//! Reads of shards that this node has no usable replica of.
//!
//! The executor reads synchronously, so a run that needs such a shard is a coroutine. When it needs a page, it queues
//! the request and pauses, which frees its worker. The node's thread sends all queued requests to the shards' leaders,
//! and gives the run back to the workers once they have answered.
//!
//! Each request names its timestamp and stands alone, so it survives a change of leader or a move of the shard.
//!
//! ```text
//! pages    fetches and caches ranges of one shard     storage  the executor's view of that shard
//! ```

mod pages;
mod storage;

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{Error, GroupId, Map, Result, Spawner};
use phantom_gateway::{FlowEvent, Gateway, Input, Owner, Start};
use phantom_leader::cancelled;
use phantom_leader::work::{ShardRead, ShardReply, ShardWork, Work};
use phantom_memory::QueryMemory;
use phantom_mvcc::ReadGuard;
use phantom_runtime::{Coroutine, Mailbox, Pauser, Runtime, Steps};

pub use self::pages::{Pages, RequestedSpans};
pub use self::storage::RemoteStorage;

/// Where the reply to a request is put.
type ReplySlot = Arc<Mutex<Option<Result<ShardReply>>>>;

/// A run that is paused until its requests are answered.
struct Paused {
    coroutine: Coroutine,
    fetcher: Arc<Fetcher>,
}

/// Creates fetchers. Cheap to clone.
#[derive(Clone)]
pub struct Fetchers {
    paused: Mailbox<Paused>,
    spawner: Arc<dyn Spawner>,
    memory: QueryMemory,
}

impl Fetchers {
    /// A fetcher for one run of a statement, which keeps its snapshot registered.
    pub fn create(&self, reading: ReadGuard) -> Arc<Fetcher> {
        let (queued, pauser) = Default::default();
        let (node, reading) = (self.clone(), Arc::new(reading));
        Arc::new(Fetcher { node, queued, pauser, reading })
    }
}

/// The remote reads of one run of a statement.
pub struct Fetcher {
    node: Fetchers,
    queued: Mutex<Vec<(GroupId, ShardRead, ReplySlot)>>,
    /// The pauser of the coroutine that is running the statement.
    pauser: Mutex<Option<Pauser>>,
    reading: Arc<ReadGuard>,
}

impl Fetcher {
    /// A fetcher for another reader of the same snapshot.
    pub fn fork(&self) -> Arc<Self> {
        let (queued, pauser) = Default::default();
        let (node, reading) = (self.node.clone(), Arc::clone(&self.reading));
        Arc::new(Self { node, queued, pauser, reading })
    }

    /// Queues a request. It is sent, with all others, when the run next waits.
    fn request(&self, group: GroupId, read: ShardRead) -> ReplySlot {
        let slot = ReplySlot::default();
        self.queued.lock().push((group, read, Arc::clone(&slot)));
        slot
    }

    /// Pauses the run until a request is answered.
    fn wait(&self, slot: &ReplySlot) -> Result<ShardReply> {
        loop {
            if let Some(reply) = slot.lock().take() {
                return reply;
            }
            let pauser = self.pauser.lock().clone();
            let outside = || Error::internal("a remote shard was read outside a coroutine");
            if !pauser.ok_or_else(outside)?.pause() {
                return Err(cancelled());
            }
        }
    }

    /// Wraps the steps of a run, so that they may wait for remote reads.
    pub fn suspendable(self: &Arc<Self>, mut steps: Steps) -> Steps {
        let fetcher = Arc::clone(self);
        let mut body = Some(move |pauser: &Pauser| {
            *fetcher.pauser.lock() = Some(pauser.clone());
            while steps() && pauser.pause() {}
        });
        let (fetcher, mut rest) = (Arc::clone(self), None::<Steps>);
        Box::new(move || {
            if let Some(body) = body.take() {
                let coroutine = Coroutine::start(&*fetcher.node.spawner, body);
                let paused = Paused { coroutine, fetcher: Arc::clone(&fetcher) };
                rest = paused.after_turn().map(Paused::into_steps);
                return rest.is_some();
            }
            rest.as_mut().is_some_and(|rest| rest())
        })
    }
}

impl Paused {
    /// Hands the run to the node's thread if it has requests. Returns it if it has only yielded.
    fn after_turn(self) -> Option<Self> {
        if self.coroutine.is_finished() {
            return None;
        }
        if self.fetcher.queued.lock().is_empty() {
            return Some(self);
        }
        self.fetcher.node.paused.clone().post(self);
        None
    }

    fn into_steps(self) -> Steps {
        let mut next = Some(self);
        Box::new(move || {
            next = next.take().and_then(|paused| {
                paused.coroutine.resume();
                paused.after_turn()
            });
            next.is_some()
        })
    }
}

/// The remote reads of a node that are on their way.
pub struct RemoteReads {
    fetchers: Fetchers,
    /// Each paused run, with the slots of its unanswered requests.
    waiting: Map<u64, (Paused, Map<u64, ReplySlot>)>,
    next: u64,
    sent: u64,
}

impl RemoteReads {
    /// No reads yet. Fetched pages are charged to `memory`.
    pub fn new(runtime: &Runtime, memory: QueryMemory) -> Self {
        let fetchers = Fetchers { paused: runtime.mailbox(), spawner: runtime.spawner(), memory };
        Self { fetchers, waiting: Map::new(), next: 1, sent: 0 }
    }

    /// The source of fetchers for this node's statements.
    pub fn fetchers(&self) -> Fetchers {
        self.fetchers.clone()
    }

    /// How many requests were sent.
    pub fn sent(&self) -> u64 {
        self.sent
    }

    /// Sends the requests of the runs that have paused.
    pub fn poll(&mut self, gateway: &mut Gateway, context: phantom_gateway::Context<'_>) {
        for paused in self.fetchers.paused.take() {
            let (run, mut slots) = (self.next, Map::new());
            self.next += 1;
            for (group, read, slot) in std::mem::take(&mut *paused.fetcher.queued.lock()) {
                self.sent += 1;
                slots.insert(self.sent, slot);
                let work = Work::Shard(ShardWork::Read(Box::new(read)));
                let start = Start::new(Owner::Remote(run, self.sent), group, work);
                gateway.step(Input::Start(start), context);
            }
            self.waiting.insert(run, (paused, slots));
        }
    }

    /// Handles the result of a request, and resumes its run after the last one.
    pub fn answered(&mut self, (run, request): (u64, u64), result: FlowEvent, runtime: &Runtime) {
        let Some((_, slots)) = self.waiting.get_mut(&run) else { return };
        let Some(slot) = slots.remove(&request) else { return };
        *slot.lock() = Some(match result {
            FlowEvent::Shard(reply) => Ok(reply),
            FlowEvent::Failed(error) => Err(error),
            _ => Err(unexpected_reply()),
        });
        if slots.is_empty() {
            let (paused, _) = self.waiting.remove(&run).expect("the run is paused");
            runtime.submit_turns(paused.into_steps());
        }
    }
}

impl Drop for RemoteReads {
    /// A paused run holds the mailbox that contains it.
    fn drop(&mut self) {
        drop(self.fetchers.paused.take());
    }
}

fn unexpected_reply() -> Error {
    Error::internal("unexpected reply to a read request")
}
