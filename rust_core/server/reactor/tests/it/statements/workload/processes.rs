//! The clients and judges of the simulation, for nodes that are processes: threads, on the machine's sockets.
//!
//! `tests/fault/test_workloads.py` runs the nodes and injects faults. It passes their ports in
//! `PHANTOM_PORTS`, the two workloads in `PHANTOM_WORK`, and one command per line on standard
//! input:
//!
//! ```text
//! work    answered `worked` once clients have been acknowledged enough from now on
//! rest    answered `resting` once they have ended
//! judge   nothing is under way on any node
//! ```

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::sync::{Condvar, Mutex};
use std::time::Duration;

use phantom_base::SeededRandom;

use super::{CLIENTS_A_NODE, Rest};
use crate::client::{query, startup};
use crate::statements::client::{Answer, Received, parse, run};
use crate::statements::judges::batches::{Batches, LARGE_IN_PROCESSES};
use crate::statements::judges::checker::{Failure, failure};
use crate::statements::judges::{Judges, bank};

const TABLES: &str = "
    CREATE TABLE rows (id int8 PRIMARY KEY, v text);
    CREATE TABLE counter (id int4 PRIMARY KEY, n int8);
    CREATE TABLE registers (id int8 PRIMARY KEY, v int8);
    CREATE TABLE accounts (id int8 PRIMARY KEY, v int8);
    CREATE TABLE transfers (id int8 PRIMARY KEY, source int8, target int8, amount int8);
    CREATE TABLE lists (id int8 PRIMARY KEY, v text);
    CREATE TABLE parents (id int8 PRIMARY KEY, v int8);
    CREATE TABLE children (id int8 PRIMARY KEY, parent int8 REFERENCES parents, v int8 UNIQUE);
    CREATE TABLE jobs (id int8 PRIMARY KEY);
    CREATE TABLE parts (id int8 PRIMARY KEY, n int8, v text);
    CREATE TABLE altered (id int8 PRIMARY KEY, a int8, b int8);
    INSERT INTO counter VALUES (1, 0)";
/// Acknowledgements that `work` waits for.
const ENOUGH: u64 = 200;
/// After this many acknowledgements, clients wait for the next `work`, so that a history is equally
/// long on fast and slow machines.
const TOO_MANY: u64 = 4 * ENOUGH;
/// The delay between attempts to connect.
const CONNECT_AGAIN: Duration = Duration::from_millis(20);

/// The state that clients share. A statement is generated before it is sent and recorded after its
/// answer, so the order that the checkers see is consistent with real time.
struct Shared {
    judges: Judges,
    random: SeededRandom,
    /// Acknowledgements since the last `work`.
    acknowledged: u64,
    goes_on: bool,
}

#[test]
#[ignore = "needs nodes that run: tests/fault/test_workloads.py starts them, and this"]
fn clients_of_processes_get_correct_answers() {
    // The first panic ends all threads.
    std::panic::set_hook(Box::new(|finding| {
        eprintln!("{finding}");
        std::process::exit(1);
    }));
    let said = |name| std::env::var(name).expect(name);
    let ports: Vec<u16> =
        said("PHANTOM_PORTS").split(' ').map(|port| port.parse().unwrap()).collect();
    let mut judges = Judges::named(said("PHANTOM_WORK").split_once(' ').unwrap().into());
    judges.batches = Batches::new(LARGE_IN_PROCESSES);
    let random = SeededRandom::new(said("PHANTOM_SEED").parse().unwrap());
    ask(ports[0], &format!("BEGIN; {TABLES}; {}; COMMIT", bank::opening()));

    let shared = Mutex::new(Shared { judges, random, acknowledged: 0, goes_on: true });
    let changed = Condvar::new();
    let mut orders = io::stdin().lines().map(Result::unwrap);
    std::thread::scope(|threads| {
        for port in ports.iter().flat_map(|port| [port; CLIENTS_A_NODE]) {
            threads.spawn(|| client(*port, &shared, &changed));
        }
        while orders.next().unwrap() == "work" {
            let mut shared = shared.lock().unwrap();
            shared.acknowledged = 0;
            changed.notify_all();
            drop(changed.wait_while(shared, |state| state.acknowledged < ENOUGH).unwrap());
            println!("worked");
        }
        shared.lock().unwrap().goes_on = false;
        changed.notify_all();
    });
    println!("resting");
    assert_eq!(orders.next().unwrap(), "judge");
    shared.into_inner().unwrap().judges.judge(ports.len(), |n, text| ask(ports[n], text));
}

/// Runs one client, which reconnects when it loses its node.
fn client(port: u16, shared: &Mutex<Shared>, changed: &Condvar) {
    while work(port, shared, changed).is_err() {
        let waited = changed
            .wait_timeout_while(shared.lock().unwrap(), CONNECT_AGAIN, |state| state.goes_on);
        if !waited.unwrap().0.goes_on {
            return;
        }
    }
}

/// Runs statements until the workload stops or the connection is lost.
fn work(port: u16, shared: &Mutex<Shared>, changed: &Condvar) -> io::Result<()> {
    let mut connection = Connection::open(port)?;
    loop {
        let waits = |state: &mut Shared| state.goes_on && state.acknowledged >= TOO_MANY;
        let mut drawing = changed.wait_while(shared.lock().unwrap(), waits).unwrap();
        let Shared { judges, random, goes_on: true, .. } = &mut *drawing else { return Ok(()) };
        let (asked, text, values) = judges.draw(random);
        let (text, rest) = Rest::behind_first(text, random);
        drop(drawing);
        match connection.transact(&text, &values, rest) {
            Ok(answer) => {
                let mut shared = shared.lock().unwrap();
                shared.judges.end(&asked, &answer);
                shared.acknowledged += u64::from(answer.error.is_none());
                changed.notify_all();
            }
            Err(error) => {
                shared.lock().unwrap().judges.lost(asked);
                return Err(error);
            }
        }
        if connection.received.is_in_block {
            connection.ask(&query("ROLLBACK"))?;
        }
    }
}

/// Runs a text on a connection of its own. A starved machine has elections even without injected
/// faults.
fn ask(port: u16, text: &str) -> Answer {
    loop {
        let answer = Connection::open(port).unwrap().ask(&query(text)).unwrap();
        let Some(error) = &answer.error else { return answer };
        assert_eq!(failure(&text, error), Failure::Nothing);
    }
}

struct Connection {
    socket: TcpStream,
    heard: Vec<u8>,
    received: Received,
}

impl Connection {
    fn open(port: u16) -> io::Result<Self> {
        let socket = TcpStream::connect(("127.0.0.1", port))?;
        let mut connection = Self { socket, heard: Vec::new(), received: Received::default() };
        connection.ask(&startup())?;
        Ok(connection)
    }

    fn transact(&mut self, text: &str, values: &[String], mut rest: Rest) -> io::Result<Answer> {
        let mut messages = match values {
            [] => query(text),
            _ => [parse("", text), run("", values).concat()].concat(),
        };
        loop {
            if let Some(answer) = rest.took(self.ask(&messages)?) {
                return Ok(answer);
            }
            messages = query(&rest.texts.pop().expect("else it has ended"));
        }
    }

    fn ask(&mut self, messages: &[u8]) -> io::Result<Answer> {
        self.socket.write_all(messages)?;
        let mut buffer = [0; 4096];
        loop {
            if let Some(answer) = self.received.read(&mut self.heard) {
                return Ok(answer);
            }
            match self.socket.read(&mut buffer)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => self.heard.extend_from_slice(&buffer[..count]),
            }
        }
    }
}
