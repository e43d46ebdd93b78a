//! The thread on the machine's sockets, with the core's real workers: one node, its clients by TCP and
//! by a path, and a control plane on a thread of its own.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use phantom_base::{Clock, NodeId, SeededRandom, Spawner};
use phantom_groups::{Formation, FormedMember, Peers, form};
use phantom_node::control::NodeSettings;
use phantom_node::core::NodeCore;
use phantom_reactor::connections::{Limits, ListenerKind, Security};
use phantom_reactor::thread::{Listening, Reactor, World};
use phantom_reactor::traffic::{Command, Event};
use phantom_runtime::Runtime;
use phantom_runtime::real::{RealClock, RealSpawner};
use phantom_vfs::{SimFs, Vfs};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::client::{message, query, startup};
use crate::control::plan;

/// How long any step may take before the test fails.
const PATIENCE: Duration = Duration::from_secs(60);

struct Served {
    reactor: Arc<Reactor>,
    pg: SocketAddr,
    peer: SocketAddr,
    path: PathBuf,
}

/// Answers events until the reactor has ended.
fn control(reactor: &Reactor) {
    loop {
        let fd = reactor.wakefd();
        let timeout = Timespec { tv_sec: 1, tv_nsec: 0 };
        let _ = poll(&mut [PollFd::new(&fd, PollFlags::IN)], Some(&timeout));
        let mut commands = Vec::new();
        for event in reactor.take_events(256) {
            match event {
                Event::ElectionDue(groups) => commands.push(Command::Campaign(groups)),
                Event::Session(session, event, "plan", body) => {
                    commands.push(Command::Resume(session, event, plan(&body)));
                }
                Event::First { conn, message, .. } => commands.push(Command::Say(conn, message)),
                _ => {}
            }
        }
        if !commands.is_empty() {
            reactor.post(commands);
        }
        if reactor.end().is_some() {
            return;
        }
    }
}

/// A formed data directory of a single-node cluster.
fn formed() -> Arc<dyn Vfs> {
    let fs: Arc<dyn Vfs> = Arc::new(SimFs::new(1));
    let dir = Path::new("data");
    let member = FormedMember { node: NodeId(1), name: "n1".into(), address: String::new() };
    let formation = Formation { cluster: 1, node: NodeId(1), members: vec![member] };
    form(&fs, dir, &formation, b"").unwrap();
    fs
}

fn open(fs: Arc<dyn Vfs>, clock: Arc<dyn Clock>) -> (NodeCore, Arc<Runtime>) {
    let dir = Path::new("data");
    let runtime = Arc::new(Runtime::threads(Arc::new(RealSpawner), 2).unwrap());
    let settings = NodeSettings {
        tracked_statements: 10,
        open_tables_max: 128,
        memory_bytes: 16 << 20,
        cores: 2,
        sessions_max: 100,
        sql_memory_bytes: 64 << 20,
        log_bytes_max: 1 << 30,
        slow_statement_ns: 0,
        network: phantom_raft::Network::default(),
        keep_versions_ns: 60_000_000_000,
        intents_from_bytes: 2 << 20,
        pieces_from_bytes: 4 << 20,
        lazy_ns: phantom_groups::LAZY_NS,
        small_part_bytes_max: phantom_groups::link::SMALL_PART_BYTES_MAX,
        announces_commits: true,
        session_threads: 2,
    };
    let random = Box::new(SeededRandom::new(1));
    let core = NodeCore::open(fs, dir, &settings, Arc::clone(&runtime), clock, random).unwrap();
    (core, runtime)
}

fn world(clock: &Arc<dyn Clock>) -> World {
    World {
        clock: Arc::clone(clock),
        random: Box::new(SeededRandom::new(2)),
        end_process: |error| panic!("{error:?}"),
    }
}

fn serve(name: &str) -> Served {
    let path = std::env::temp_dir().join(format!("phantom-{name}-{}.sock", std::process::id()));
    let local = UnixListener::bind(&path).unwrap();
    let (pg, peer) = [(), ()].map(|()| TcpListener::bind("127.0.0.1:0").unwrap()).into();
    let addresses = (pg.local_addr().unwrap(), peer.local_addr().unwrap());
    let listening = |socket: OwnedFd, kind| Listening { socket, kind };
    let connections = vec![
        listening(pg.into(), ListenerKind::Clients),
        listening(local.into(), ListenerKind::Clients),
        listening(peer.into(), ListenerKind::Peers),
    ];
    let clock: Arc<dyn Clock> = Arc::new(RealClock::new());
    let world = world(&clock);
    let reactor =
        Reactor::start(connections, Limits::default(), Security::default(), world, &RealSpawner)
            .unwrap();
    let (core, runtime) = open(formed(), clock);
    reactor.attach(core, runtime);
    reactor.post(vec![Command::OpenClients]);
    let reactor = Arc::new(reactor);
    let controlled = Arc::clone(&reactor);
    RealSpawner.spawn("control", 0, Box::new(move || control(&controlled)));
    Served { reactor, pg: addresses.0, peer: addresses.1, path }
}

impl Drop for Served {
    fn drop(&mut self) {
        self.reactor.stop(PATIENCE).unwrap();
        let _ = rustix::fs::unlink(&self.path);
    }
}

impl Served {
    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(self.pg).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream
    }
}

/// Reads messages up to `ReadyForQuery`, and returns their kinds.
fn until_ready(stream: &mut impl Read) -> String {
    let mut kinds = String::new();
    while !kinds.ends_with('Z') {
        let mut head = [0; 5];
        stream.read_exact(&mut head).unwrap();
        let length = u32::from_be_bytes(head[1..].try_into().unwrap()) as usize;
        let mut body = vec![0; length - 4];
        stream.read_exact(&mut body).unwrap();
        kinds.push(char::from(head[0]));
    }
    kinds
}

#[test]
fn clients_are_served_over_tcp_and_unix_sockets() {
    let served = serve("answers");
    let mut stream = served.connect();
    stream.write_all(&startup()).unwrap();
    assert!(until_ready(&mut stream).starts_with('R'));
    stream
        .write_all(&[query("SELECT 1"), query("SELECT 1/0"), query("SELECT 2")].concat())
        .unwrap();
    assert_eq!([(); 3].map(|()| until_ready(&mut stream)), ["TDCZ", "EZ", "TDCZ"]);
    let mut local = UnixStream::connect(&served.path).unwrap();
    local.set_read_timeout(Some(PATIENCE)).unwrap();
    local.write_all(&[startup(), query("SELECT 1")].concat()).unwrap();
    until_ready(&mut local);
    assert_eq!(until_ready(&mut local), "TDCZ");
}

#[test]
fn a_large_answer_comes_whole_to_a_client_that_reads_late() {
    let served = serve("large");
    let mut stream = served.connect();
    let wide = query(&format!("SELECT repeat('x', {})", 8 << 20));
    stream.write_all(&[startup(), wide, query("SELECT 1")].concat()).unwrap();
    // Another client is served while the first one's output waits to be read.
    let mut other = served.connect();
    other.write_all(&[startup(), query("SELECT 1")].concat()).unwrap();
    until_ready(&mut other);
    until_ready(&mut other);
    until_ready(&mut stream);
    assert_eq!([(); 2].map(|()| until_ready(&mut stream)), ["TDCZ", "TDCZ"]);
}

#[test]
fn clients_get_their_last_response_after_a_half_close_or_a_protocol_error() {
    let served = serve("ends");
    let mut half = served.connect();
    half.write_all(&[startup(), query("SELECT 1")].concat()).unwrap();
    half.shutdown(std::net::Shutdown::Write).unwrap();
    until_ready(&mut half);
    assert_eq!(until_ready(&mut half), "TDCZ");
    assert_eq!(half.read(&mut [0; 8]).unwrap(), 0);
    let mut rude = served.connect();
    rude.write_all(&startup()).unwrap();
    until_ready(&mut rude);
    rude.write_all(&[message(b'!', b"what"), vec![0; 1 << 20]].concat()).unwrap();
    let mut last = Vec::new();
    rude.read_to_end(&mut last).unwrap();
    assert_eq!(last[0], b'E', "no reset takes the last words along");
}

#[test]
fn many_clients_at_once_are_all_answered() {
    let served = serve("many");
    let mut streams: Vec<_> = (0..90).map(|_| served.connect()).collect();
    for stream in &mut streams {
        stream.write_all(&startup()).unwrap();
    }
    for _ in 0..20 {
        for stream in &mut streams {
            stream.write_all(&query("SELECT 1")).unwrap();
        }
    }
    for stream in &mut streams {
        (0..21).for_each(|_| drop(until_ready(stream)));
    }
}

#[test]
fn a_message_at_the_peer_listener_reaches_the_control_plane_and_its_answer_comes_back() {
    let served = serve("peers");
    let mut stream = TcpStream::connect(served.peer).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let said = [&9_u32.to_be_bytes()[..], b"who's it?"].concat();
    for byte in &said {
        stream.write_all(&[*byte]).unwrap();
    }
    let mut heard = Vec::new();
    stream.read_to_end(&mut heard).unwrap();
    assert_eq!(heard, said);
}

#[test]
fn an_idle_client_is_notified_of_a_drain() {
    let served = serve("drained");
    let mut stream = served.connect();
    stream.write_all(&startup()).unwrap();
    until_ready(&mut stream);
    served.reactor.post(vec![Command::Drain(60_000_000_000)]);
    let mut last = Vec::new();
    stream.read_to_end(&mut last).unwrap();
    assert!(String::from_utf8_lossy(&last).contains("C57P01\0"));
}

/// Starts threads late, so that everything posted meanwhile is in one inbox.
struct Late;

impl Spawner for Late {
    #[expect(clippy::disallowed_methods, reason = "the caller blocks in `stop`, and cannot signal")]
    fn try_spawn(
        &self,
        name: &str,
        stack_bytes: usize,
        body: Box<dyn FnOnce() + Send>,
    ) -> std::io::Result<()> {
        let late = move || {
            std::thread::sleep(Duration::from_millis(300));
            body();
        };
        RealSpawner.try_spawn(name, stack_bytes, Box::new(late))
    }
}

#[test]
fn a_command_that_is_posted_just_before_the_stop_takes_effect() {
    let (fs, clock): (_, Arc<dyn Clock>) = (formed(), Arc::new(RealClock::new()));
    let (core, runtime) = open(Arc::clone(&fs), Arc::clone(&clock));
    let (limits, security) = (Limits::default(), Security::default());
    let reactor = Reactor::start(Vec::new(), limits, security, world(&clock), &Late).unwrap();
    reactor.attach(core, runtime);
    let removed = Peers { version: 7, nodes: Vec::new(), record: b"removed".to_vec() };
    reactor.post(vec![Command::SetPeers(removed.clone())]);
    reactor.stop(PATIENCE).unwrap();
    let (mut core, _) = open(fs, clock);
    assert_eq!(*core.replication().peers(), removed);
    core.close(PATIENCE).unwrap();
}
