//! The reactor thread: the event loop, and the queues to and from the control plane.
//!
//! The thread sleeps in one place, until a network event, a worker's wake-up, a command or a timer.
//! The control plane posts commands and takes events. Neither side waits for the other, and no lock
//! is held during work. The thread exits on request or on a fatal error, closing all connections
//! and releasing the core. If the control plane does not notice a fatal error in time, the process
//! exits.

use std::io;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;

use phantom_base::sync::{Condvar, Mutex};
use phantom_base::{Clock, Error, Nanos, Random, Spawner, panics, sqlstate};
use phantom_gateway::commit;
use phantom_node::control;
use phantom_node::core::NodeCore;
use phantom_runtime::{Runtime, Waker};
use phantom_session::resp::Usage;

use crate::connections::{Connections, Endings, Limits, ListenerKind, PhaseTimes, Security};
use crate::intake::Intake;
use crate::net::real::RealNet;
use crate::session_threads::SessionThreads;
use crate::sleeper::Sleeper;
use crate::traffic::{Channel, Command, Event};
use crate::view::{Counters, LatestView, View, ViewSchedule};
use crate::waiting::{EventQueue, UnansweredEvent};

/// How long the control plane has to notice a fatal error before the process exits.
const FATAL_ERROR_GRACE: Duration = Duration::from_secs(1);
/// How long the session threads have to end their turns when the node stops.
const SESSION_THREADS_TIMEOUT: Duration = Duration::from_secs(1);

/// A listening socket and its protocol.
pub struct Listening {
    /// Bound and listening.
    pub socket: OwnedFd,
    /// The protocol that it serves.
    pub kind: ListenerKind,
}

/// Input from the control plane, which is taken between turns.
#[derive(Default)]
struct Inbox {
    commands: Vec<Command>,
    core: Option<(NodeCore, Arc<Runtime>)>,
    security: Option<Security>,
    /// The sockets of new serving processes.
    intakes: Vec<Intake>,
    /// The first tokens of the processes whose large frames are in `commands`, so that later frames may be read.
    resumed_intakes: Vec<u64>,
    /// A request to stop, with the timeout for the final sync.
    stop: Option<Duration>,
}

struct Shared {
    inbox: Mutex<Inbox>,
    /// Wakes the reactor.
    waker: Waker,
    events: Mutex<EventQueue>,
    /// Wakes the control plane.
    events_waker: Waker,
    window: LatestView,
    end: Mutex<End>,
    ended: Condvar,
}

/// How the thread has ended.
#[derive(Default)]
struct End {
    result: Option<Result<(), Error>>,
    is_acknowledged: bool,
}

/// The reactor's dependencies, which tests can replace.
pub struct World {
    /// The clock for timers.
    pub clock: Arc<dyn Clock>,
    /// Jitter for elections that start without the control plane.
    pub random: Box<dyn Random>,
    /// Exits the process after a fatal error that the control plane has not noticed.
    pub end_process: fn(&Error),
}

/// The control plane's handle to a reactor.
pub struct Reactor {
    shared: Arc<Shared>,
    resp_usage: (Arc<Usage>, Arc<dyn Clock>),
}

impl Reactor {
    /// Spawns the thread. It serves peers at once, and clients after `Command::OpenClients`.
    ///
    /// # Errors
    /// If the process may open no more descriptors, or a socket does not listen.
    pub fn start(
        listening: Vec<Listening>,
        limits: Limits,
        security: Security,
        world: World,
        spawner: &dyn Spawner,
    ) -> io::Result<Self> {
        // Register the listeners before the thread starts, so that the caller gets their errors.
        let mut net = RealNet::new(0, spawner)?;
        let mut connections = Connections::new(limits);
        connections.timed_by(Arc::clone(&world.clock));
        connections.secure(security);
        for Listening { socket, kind } in listening {
            let listener = net.listen(socket)?;
            connections.add_listener(listener, kind);
        }

        // The inbox and the event queue each have a waker for their reader.
        let shared = Arc::new(Shared {
            inbox: Mutex::default(),
            waker: Waker::with_eventfd()?,
            events: Mutex::default(),
            events_waker: Waker::with_eventfd()?,
            window: LatestView::default(),
            end: Mutex::default(),
            ended: Condvar::new(),
        });
        let sleeper = Sleeper::new(net, Some(shared.waker.clone()), Arc::clone(&world.clock))?;
        shared.events_waker.rest();
        let resp_usage = (connections.resp_usage(), Arc::clone(&world.clock));

        let thread = Thread {
            shared: Arc::clone(&shared),
            sleeper,
            connections,
            world,
            session_threads: None,
            intakes: Vec::new(),
            pace: ViewSchedule::default(),
            turns: Turns::default(),
        };
        spawner.spawn("reactor", 0, Box::new(move || thread.run()));
        Ok(Self { shared, resp_usage })
    }

    /// The Redis listener's counters and uses of keys, and the clock that times those uses.
    pub fn resp_usage(&self) -> (Arc<Usage>, Arc<dyn Clock>) {
        self.resp_usage.clone()
    }

    /// Hands the reactor the core and its worker runtime. `view` returns a snapshot from now on.
    pub fn attach(&self, mut core: NodeCore, runtime: Arc<Runtime>) {
        let none = Turns::default().counters((0, 0, 0), Endings::default());
        self.shared.window.show(View::of(&mut core, none));
        self.put(|inbox| inbox.core = Some((core, runtime)));
    }

    /// Sets the security policy for new connections.
    pub fn secure(&self, security: Security) {
        self.put(|inbox| inbox.security = Some(security));
    }

    /// Posts commands, which are executed in order.
    pub fn post(&self, commands: Vec<Command>) {
        self.put(|inbox| inbox.commands.extend(commands));
    }

    /// Reads commands from the socket of a new serving process, until its channel is closed.
    pub fn read_from(&self, intake: Intake) {
        self.put(|inbox| inbox.intakes.push(intake));
    }

    /// Continues reading that socket, after the commands that were posted so far.
    pub fn resume_intake(&self, channel: &Channel) {
        self.put(|inbox| inbox.resumed_intakes.push(channel.first_token));
    }

    fn put(&self, change: impl FnOnce(&mut Inbox)) {
        change(&mut self.shared.inbox.lock());
        self.shared.waker.ring();
    }

    /// Readable while there are events.
    pub fn wakefd(&self) -> BorrowedFd<'_> {
        self.shared.events_waker.fd().expect("the waker has a descriptor")
    }

    /// The oldest events that were not taken, in order; the descriptor stays readable while there
    /// are more.
    pub fn take_events(&self, limit: usize) -> Vec<Event> {
        let events_waker = &self.shared.events_waker;
        events_waker.empty();
        events_waker.take_signal();
        let (taken, has_more) = {
            let mut events = self.shared.events.lock();
            (events.take(limit), !events.is_empty())
        };
        if has_more {
            events_waker.ring();
        }
        events_waker.rest();
        taken
    }

    /// The latest status snapshot; `None` until a core is attached.
    pub fn view(&self) -> Option<Arc<View>> {
        self.shared.window.look()
    }

    /// The thread's result, if it has exited. Calling this acknowledges a fatal error.
    pub fn end(&self) -> Option<Result<(), Error>> {
        let mut end = self.shared.end.lock();
        if end.result.is_some() {
            end.is_acknowledged = true;
            self.shared.ended.notify_all();
        }
        end.result.clone()
    }

    /// Closes all connections and the core, allowing `patience` for the final sync, and waits for
    /// the thread.
    ///
    /// # Errors
    /// `58030` if the final sync fails or times out, or the error that had already ended the node.
    pub fn stop(&self, patience: Duration) -> Result<(), Error> {
        self.put(|inbox| inbox.stop = Some(patience));
        let mut end = self.shared.end.lock();
        end.is_acknowledged = true;
        self.shared.ended.notify_all();
        loop {
            match &end.result {
                Some(how) => return how.clone(),
                None => self.shared.ended.wait(&mut end),
            }
        }
    }
}

struct Thread {
    shared: Arc<Shared>,
    sleeper: Sleeper,
    connections: Connections,
    world: World,
    session_threads: Option<SessionThreads>,
    intakes: Vec<Intake>,
    pace: ViewSchedule,
    turns: Turns,
}

/// The number and duration of the turns so far.
#[derive(Clone, Copy, Debug, Default)]
struct Turns {
    count: u64,
    ns: Nanos,
    slow: u64,
    /// The number of campaigns that began without the control plane.
    elections_alone: u64,
}

impl Turns {
    fn counters(
        self,
        (connections, links, invitations): (usize, usize, u64),
        endings: Endings,
    ) -> Counters {
        let counted = [
            ("turns", self.count),
            ("turn_us", self.ns / 1_000),
            ("slow_turns", self.slow),
            ("elections_alone", self.elections_alone),
            ("connections", connections as u64),
            ("links", links as u64),
            ("invitations", invitations),
        ];
        Counters { counted: counted.to_vec(), endings }
    }
}

impl Thread {
    fn run(mut self) {
        let served = self.serve();
        // The session threads use the clock and the engine, so they end before the core closes.
        self.connections.stop_threads();
        self.session_threads
            .take()
            .into_iter()
            .for_each(|threads| threads.wait(SESSION_THREADS_TIMEOUT));
        let how = match served {
            Ok(patience) => self.connections.detach().map_or(Ok(()), |core| core.close(patience)),
            Err(error) => Err(error),
        };
        // Connections close with their sockets; the kernel notifies peers and clients.
        drop(self.sleeper);
        let failed = how.clone().err();
        let mut end = self.shared.end.lock();
        end.result = Some(how);
        self.shared.ended.notify_all();
        self.shared.events_waker.ring();
        let Some(error) = failed else { return };
        let is_unacknowledged = |end: &mut End| !end.is_acknowledged;
        if self
            .shared
            .ended
            .wait_while_for(&mut end, is_unacknowledged, FATAL_ERROR_GRACE)
            .timed_out()
        {
            (self.world.end_process)(&error);
        }
    }

    /// Runs turns until asked to stop; returns the timeout for the final sync.
    fn serve(&mut self) -> Result<Duration, Error> {
        let mut ready = Vec::new();
        let mut sleep_ns: Nanos = 0;
        loop {
            self.sleeper.wait(sleep_ns, &mut ready)?;
            let mut inbox = self.take_inbox();
            let has_unread = self.read_intake(&mut inbox);
            if let Some(security) = inbox.security {
                self.connections.secure(security);
            }
            if let Some((core, runtime)) = inbox.core {
                let spawner = runtime.spawner();
                self.sleeper.watch(runtime)?;
                let threads = self.connections.attach(core);
                self.session_threads =
                    Some(SessionThreads::start(threads, &self.world.clock, &*spawner)?);
            }
            let now = self.world.clock.monotonic_ns();
            self.run_fallbacks(now);
            let turn = self.connections.turn(&mut self.sleeper.net, &ready, inbox.commands, now)?;
            // Stop only after the turn, since commands that were posted before the stop must take effect.
            if let Some(patience) = inbox.stop {
                return Ok(patience);
            }
            let slow = self.count(turn.laps);
            let has_refused = self.publish(now, turn.moved, slow);
            let due = self.pace.due_at().min(self.shared.events.lock().wakes_at());
            let is_busy = has_refused || has_unread;
            sleep_ns = if is_busy { 0 } else { turn.sleep_ns.min(due.saturating_sub(now)) };
        }
    }

    fn take_inbox(&self) -> Inbox {
        if !self.shared.waker.take_signal() {
            return Inbox::default();
        }
        std::mem::take(&mut self.shared.inbox.lock())
    }

    /// Appends the serving processes' commands to the posted ones. Returns whether more may be unread.
    fn read_intake(&mut self, inbox: &mut Inbox) -> bool {
        let has_event = self.sleeper.net.take_intake_event();
        for mut intake in inbox.intakes.drain(..) {
            if self.sleeper.net.watch_intake(intake.fd()).is_err() {
                intake.end();
            }
            self.intakes.retain(|intake| !intake.channel().is_closed());
            self.intakes.push(intake);
        }
        for intake in &mut self.intakes {
            if inbox.resumed_intakes.contains(&intake.channel().first_token) {
                intake.resume();
            }
            // The sockets share one readiness event.
            if has_event {
                intake.mark_readable();
            }
            intake.read(&mut inbox.commands);
        }
        self.intakes.iter().any(Intake::is_readable)
    }

    /// Publishes a snapshot, then queues the events, so the snapshot is never older than they are.
    /// Returns whether any session's request was refused.
    fn publish(&mut self, now: Nanos, moved: bool, slow: Option<Event>) -> bool {
        let mut events = self.connections.take_events();
        events.extend(slow);
        // The session threads report their slow turns too.
        self.turns.slow +=
            events.iter().filter(|event| matches!(event, Event::SlowTurn(..))).count() as u64;
        events.extend(panics::take_reports().into_iter().map(Event::Panic));
        // Events that come with every commit, Redis command, search or page do not affect the
        // status.
        let needs_status = |event: &Event| match event {
            Event::Core(event) => !commit::is_report(event),
            Event::Resp(_) | Event::Results(..) | Event::Search { .. } | Event::Page(..) => false,
            _ => true,
        };
        if self.pace.turned(now, moved, events.iter().any(needs_status)) {
            self.show(now);
        }
        if events.is_empty() {
            return false;
        }
        let mut waiting = self.shared.events.lock();
        let random = &mut *self.world.random;
        let unanswered: Vec<UnansweredEvent> =
            events.into_iter().filter_map(|event| waiting.push(event, now, random).err()).collect();
        let is_unresponsive = waiting.is_unresponsive();
        drop(waiting);
        self.shared.events_waker.ring();
        let has_refused = !unanswered.is_empty();
        self.answer(unanswered, is_unresponsive);
        has_refused
    }

    /// Publishes a status snapshot, if there is a core.
    fn show(&mut self, now: Nanos) {
        let counters = self.counters();
        let Some(core) = self.connections.look() else { return };
        let disk_waits = core.disk_waits_ns() > 0;
        self.shared.window.show(View::of(core, counters));
        self.pace.shown(now, disk_waits);
    }

    /// Counts a turn, and returns an event if it was slow.
    fn count(&mut self, laps: PhaseTimes) -> Option<Event> {
        self.turns.count += 1;
        self.turns.ns += laps.total_ns();
        laps.slow_turn()
    }

    fn counters(&self) -> Counters {
        let (connections, _, links) = self.connections.counts();
        self.turns.counters(
            (connections, links, self.connections.invitations()),
            *self.connections.endings(),
        )
    }

    /// Runs the overdue fallbacks for an unresponsive control plane.
    fn run_fallbacks(&mut self, now: Nanos) {
        let (overdue, is_unresponsive) = {
            let mut waiting = self.shared.events.lock();
            (waiting.overdue(now), waiting.is_unresponsive())
        };
        if !overdue.campaign.is_empty()
            && let Some(core) = self.connections.core()
        {
            self.turns.elections_alone += overdue.campaign.len() as u64;
            core.replication().campaign_alone(&overdue.campaign);
        }
        if overdue.transfers_leaderships
            && let Some(core) = self.connections.core()
        {
            let groups: Vec<_> = core.replication().groups().collect();
            for group in groups {
                // Without a transfer target, this node stays the leader.
                let _ = core.replication().leave(group);
            }
        }
        self.answer(overdue.unanswered, is_unresponsive);
    }

    fn answer(&mut self, unanswered: Vec<UnansweredEvent>, is_unresponsive: bool) {
        if unanswered.is_empty() {
            return;
        }
        let Some(core) = self.connections.core() else { return };
        let error = if is_unresponsive {
            Error::new(sqlstate::CANNOT_CONNECT_NOW, "this node's control plane does not answer")
        } else {
            Error::new(
                sqlstate::INSUFFICIENT_RESOURCES,
                "too many requests await the control plane",
            )
        };
        let answer = control::encode_unanswered(&error);
        for (session, event) in unanswered {
            core.resume_session(session, event, answer.clone());
        }
    }
}
