//! How certificates affect clients and peers, and which connections they admit.

use std::sync::Arc;

use phantom_base::sync::{AtomicU64, Ordering};
use phantom_base::{Clock, GroupId, Nanos};
use phantom_reactor::connections::Security;
use phantom_reactor::filter::{Certificates, Pem, Tls};
use phantom_reactor::net::sim::SimTrouble;
use phantom_reactor::traffic::Event;
use phantom_sim::{MS, Simulation};
use rustls::version;

use crate::client::{Client, query, startup};
use crate::cluster::{Cluster, PEER, PG, Plan};
use authority::{Authority, Wanted, client};

#[path = "../kit/authority.rs"]
mod authority;

const S: u64 = 1_000 * MS;
/// SSLRequest.
const MAY_I: [u8; 8] = [0, 0, 0, 8, 4, 0xd2, 0x16, 0x2f];

/// A clock that is stopped at this Unix time, in seconds.
struct At(u64);

/// The year 2030.
const THEN: At = At(1_893_456_000);
/// Two years before.
const BEFORE: At = At(1_830_384_000);

impl Clock for At {
    fn wall_ns(&self) -> Nanos {
        self.0 * S
    }

    fn monotonic_ns(&self) -> Nanos {
        0
    }
}

fn certified(pem: &Pem, now: At) -> Security {
    let certificates = Certificates::read(pem, Arc::new(now)).unwrap();
    Security { certificates: Some(Arc::new(certificates)), ..Security::default() }
}

fn node(authority: &Authority, n: usize) -> Security {
    certified(&authority.sign(&Wanted::node(&format!("n{}", n + 1))), THEN)
}

/// Nodes with certificates.
fn cluster(plan: Plan, authority: &Authority) -> Cluster {
    let mut cluster = Cluster::running(plan);
    for n in 0..plan.nodes {
        cluster.up(n).connections.secure(node(authority, n));
    }
    cluster
}

fn counts(cluster: &mut Cluster) -> (usize, usize, usize) {
    cluster.up(0).connections.counts()
}

fn links(cluster: &mut Cluster) -> Vec<usize> {
    (0..cluster.nodes.len()).map(|n| cluster.up(n).connections.counts().2).collect()
}

/// The client's side, with a certificate for `role`.
fn side(authority: &Authority, role: Option<&Wanted<'_>>, protocols: &[&[u8]]) -> Tls {
    let shown = role.map(|wanted| authority.sign(wanted));
    let trusted = authority.sign(&Wanted::client("any"));
    client(&trusted, shown.as_ref(), &[&version::TLS13], protocols)
}

/// Requests TLS, waits for the server's consent, and begins the handshake.
fn dial(cluster: &mut Cluster, tls: Tls) -> Client {
    let mut client = Client::dial(cluster, 0, PG);
    client.say(&MAY_I);
    cluster.until("it may encrypt", |_| {
        client.pump();
        client.heard == b"S"
    });
    client.heard.clear();
    client.encrypt(tls);
    client
}

/// Faults that cut one in `short` calls short, and make one in `again` calls need a retry.
fn cuts(short: u64, again: u64) -> SimTrouble {
    let calm = SimTrouble::default();
    SimTrouble { short, again, carried: 2, delay_max: 3 * MS, nodes: 9, ..calm }
}

#[test]
fn responses_are_the_same_however_encrypted_reads_and_writes_are_split() {
    let authority = Authority::new();
    let script = [startup(), query("SELECT 1; SELECT repeat('x', 300000)"), query("SELECT 1/0")];
    for seed in 1..8 {
        let mut cluster = cluster(Plan { seed, ..Plan::of(1) }, &authority);
        if seed > 1 {
            cluster.net.set_trouble(cuts(2, 3));
        }
        let mut client = dial(&mut cluster, side(&authority, None, &[]));
        client.say(&script.concat());
        cluster.until_ready(&mut client, script.len());
        assert_eq!(client.values(), ["1".to_owned(), "x".repeat(300_000)], "seed {seed}");
        assert_eq!(client.errors(), ["22012"]);
        client.say(b"X\0\0\0\x04");
        cluster.until_ended(&mut client);
        assert!(client.has_close_notify() && !client.was_reset, "it knows that this is the end");
        client.close();
        cluster.until("nothing is held", |cluster| counts(cluster) == (0, 0, 0));
    }
}

#[test]
fn a_client_may_encrypt_at_once() {
    let authority = Authority::new();
    let mut cluster = cluster(Plan::of(1), &authority);
    let mut client = Client::dial(&cluster, 0, PG);
    client.encrypt(side(&authority, None, &[b"postgresql"]));
    client.say(&startup());
    cluster.until_ready(&mut client, 1);
    // A connection that names no protocol may not be a PostgreSQL client.
    let mut nameless = Client::dial(&cluster, 0, PG);
    nameless.encrypt(side(&authority, None, &[]));
    nameless.say(&startup());
    cluster.until_ended(&mut nameless);
    assert_eq!(nameless.heard, b"");
}

#[test]
fn plaintext_after_an_ssl_request_closes_the_connection() {
    let mut cluster = cluster(Plan::of(1), &Authority::new());
    let mut hasty = Client::dial(&cluster, 0, PG);
    hasty.say(&[&MAY_I[..], &startup()].concat());
    cluster.until_ended(&mut hasty);
    assert_eq!(hasty.errors(), ["08P01"]);
    // The same holds if the plain bytes arrive a little later, since they are not a handshake.
    let mut late = Client::dial(&cluster, 0, PG);
    late.say(&MAY_I);
    late.say(&startup());
    cluster.until_ended(&mut late);
    assert_ne!(late.heard.first(), Some(&b'R'));
    late.close();
    hasty.close();
    cluster.until("nothing is held", |cluster| counts(cluster) == (0, 0, 0));
}

#[test]
fn a_client_over_the_limit_is_refused_over_tls() {
    let authority = Authority::new();
    let mut cluster = cluster(Plan { sessions: 1, ..Plan::of(1) }, &authority);
    let mut first = dial(&mut cluster, side(&authority, None, &[]));
    first.say(&startup());
    cluster.until_ready(&mut first, 1);
    let mut second = dial(&mut cluster, side(&authority, None, &[]));
    second.say(&startup());
    cluster.until_ended(&mut second);
    assert_eq!((second.errors(), second.has_close_notify()), (vec!["53300".to_owned()], true));
}

#[test]
fn a_connection_that_breaks_at_any_step_of_its_handshake_leaves_nothing() {
    let authority = Authority::new();
    let mut cluster = cluster(Plan::of(1), &authority);
    let mut opened = 0;
    for steps in 0..60 {
        let mut client = Client::dial(&cluster, 0, PG);
        client.encrypt(side(&authority, None, &[b"postgresql"]));
        client.say(&startup());
        for _ in 0..steps {
            cluster.steps(1);
            client.pump();
        }
        opened += client.ready();
        cluster.net.reset(1, 0);
        cluster.until("nothing is held", |cluster| counts(cluster) == (0, 0, 0));
    }
    assert!(opened > 0, "the last ones got so far");
}

#[test]
fn a_handshake_that_stops_is_closed_after_a_while() {
    let authority = Authority::new();
    let mut cluster = cluster(Plan::of(1), &authority);
    let mut silent = dial(&mut cluster, side(&authority, None, &[]));
    let mut mute = Client::dial(&cluster, 0, PG);
    mute.say(&MAY_I[..5]);
    (0..59).for_each(|_| cluster.calm_step(S));
    assert_eq!(counts(&mut cluster).0, 2);
    (0..3).for_each(|_| cluster.calm_step(S));
    silent.pump();
    mute.pump();
    assert!(silent.has_ended && mute.has_ended);
    assert_eq!(counts(&mut cluster), (0, 0, 0));
}

#[test]
fn many_handshakes_at_once_are_spread_over_turns() {
    let authority = Authority::new();
    let mut cluster = cluster(Plan::of(1), &authority);
    let mut clients: Vec<_> = (0..40).map(|_| Client::dial(&cluster, 0, PG)).collect();
    cluster.until("all are in", |cluster| counts(cluster).0 == 40);
    for client in &mut clients {
        client.encrypt(side(&authority, None, &[b"postgresql"]));
        client.say(&startup());
    }
    cluster.pass(100 * MS);
    cluster.run(0, 0);
    cluster.pass(100 * MS);
    let mut answered = 0;
    for client in &mut clients {
        client.pump();
        answered += usize::from(client.arrived > 0);
    }
    assert_eq!(answered, 16);
    for client in &mut clients {
        cluster.until_ready(client, 1);
    }
}

/// A clock that advances by a millisecond on every reading.
struct Ticking(AtomicU64);

impl Clock for Ticking {
    fn wall_ns(&self) -> Nanos {
        self.monotonic_ns()
    }

    fn monotonic_ns(&self) -> Nanos {
        self.0.fetch_add(MS, Ordering::Relaxed)
    }
}

#[test]
fn handshakes_that_take_long_are_spread_over_more_turns() {
    let authority = Authority::new();
    let mut cluster = cluster(Plan::of(1), &authority);
    cluster.up(0).connections.timed_by(Arc::new(Ticking(AtomicU64::new(0))));
    let mut clients: Vec<_> = (0..20).map(|_| Client::dial(&cluster, 0, PG)).collect();
    cluster.until("all are in", |cluster| counts(cluster).0 == 20);
    for client in &mut clients {
        client.encrypt(side(&authority, None, &[b"postgresql"]));
        client.say(&startup());
    }
    cluster.pass(100 * MS);
    cluster.run(0, 0);
    cluster.pass(100 * MS);
    clients.iter_mut().for_each(Client::pump);
    // Each handshake takes a millisecond by that clock.
    assert_eq!(clients.iter().filter(|client| client.arrived > 0).count(), 4);
    for client in &mut clients {
        cluster.until_ready(client, 1);
    }
}

#[test]
fn a_thousand_clients_that_come_at_once_stop_no_heartbeat() {
    const CLIENTS: usize = 1_000;
    let authority = Authority::new();
    let plan = Plan { slots: CLIENTS + 8, sessions: CLIENTS + 8, ..Plan::of(3) };
    let mut cluster = cluster(plan, &authority);
    cluster.until("all are linked", |cluster| links(cluster) == [2, 2, 2]);
    cluster.until("there are leaders", |cluster| {
        [GroupId::SYSTEM, GroupId::ROWS].iter().all(|group| cluster.leader(0, *group) > 0)
    });
    (0..3).for_each(|n| drop(cluster.take_events(n)));
    let mut clients: Vec<_> = (0..CLIENTS).map(|_| Client::dial(&cluster, 0, PG)).collect();
    cluster.until("all are in", |cluster| counts(cluster).0 >= CLIENTS);
    let (pem, trusted) =
        (authority.sign(&Wanted::client("postgres")), authority.sign(&Wanted::client("any")));
    for each in &mut clients {
        each.encrypt(client(&trusted, Some(&pem), &[&version::TLS13], &[b"postgresql"]));
        each.say(&startup());
    }
    // A turn of that node takes as long as its handshakes do on the slowest machines. The other
    // nodes keep running, and a node that gets no heartbeat for a second votes for another leader.
    let (mut turns, mut ready) = (0, 0);
    while ready < CLIENTS {
        cluster.pass(16 * MS);
        (0..3).for_each(|n| cluster.run(n, 100));
        turns += 1;
        let before = ready;
        clients.iter_mut().for_each(Client::pump);
        ready = clients.iter().filter(|client| client.ready() > 0).count();
        assert!(ready - before <= 32, "{} in one turn and the one after it", ready - before);
        assert!(turns < 1_000, "{ready} are in");
    }
    assert!(turns >= CLIENTS / 16, "{turns} turns");
    for n in 0..3 {
        let is_trouble =
            |event: &Event| matches!(event, Event::ElectionDue(_) | Event::LinkDown(..));
        let told = cluster.take_events(n);
        assert!(!told.iter().any(is_trouble), "node {n}: {told:?}");
    }
    assert_eq!(links(&mut cluster), [2, 2, 2]);
}

/// The TLS failures that a node has reported: whether it dialled, and the reason.
fn distrusted(cluster: &mut Cluster, n: usize) -> Vec<(bool, String)> {
    let told = cluster.take_events(n).into_iter();
    told.filter_map(|event| match event {
        Event::Distrusted { dialled, why, .. } => Some((dialled, why)),
        _ => None,
    })
    .collect()
}

#[test]
#[ignore = "slow"]
fn both_ends_of_a_handshake_that_failed_say_why() {
    let authority = Authority::new();
    let n2 = || Wanted::node("n2");
    // The second node's security settings, the error that the first node reports about it, and the
    // error that it reports about the first.
    let strange: [(&str, Security, &str, &str); 4] = [
        (
            "another authority",
            certified(&Authority::new().sign(&n2()), THEN),
            "the certificate is signed by another authority",
            "the certificate is signed by another authority",
        ),
        (
            "another cluster",
            certified(&authority.sign(&Wanted { cluster: "shop", ..n2() }), THEN),
            "n2 belongs to cluster \"shop\"",
            "n1 belongs to cluster \"bank\"",
        ),
        (
            "nothing",
            Security::default(),
            "the peer may not use TLS",
            "the peer uses TLS, but this node does not",
        ),
        (
            "its own, at first good",
            certified(&authority.sign(&Wanted { years: (2000, 2029), ..n2() }), BEFORE),
            "the certificate has expired",
            "the other side refuses: this certificate is not valid now",
        ),
    ];
    for (what, security, of_it, of_us) in strange {
        let mut cluster = cluster(Plan::of(2), &authority);
        cluster.up(1).connections.secure(security);
        let (mut first, mut second) = (Vec::new(), Vec::new());
        cluster.until(what, |cluster| {
            first.extend(distrusted(cluster, 0));
            second.extend(distrusted(cluster, 1));
            let both = |told: &[(bool, String)]| {
                [true, false].map(|way| told.iter().any(|report| report.0 == way))
            };
            both(&first) == [true, true] && both(&second) == [true, true]
        });
        assert!(first.iter().any(|(_, why)| why.contains(of_it)), "{what}: {first:?}");
        assert!(second.iter().any(|(_, why)| why.contains(of_us)), "{what}: {second:?}");
        // The nodes keep retrying, but report the failure only once.
        cluster.steps(20_000);
        assert_eq!((distrusted(&mut cluster, 0), distrusted(&mut cluster, 1)), (vec![], vec![]));
    }
}

/// The bytes of the message that asks a client for its password.
const ASKED: &[u8] = b"SCRAM-SHA-256\0\0";

/// The result of connecting to a listener that trusts no address: a session, or the refusal.
fn heard(cluster: &mut Cluster, mut client: Client) -> Option<String> {
    client.say(&startup());
    let mut heard = None;
    cluster.until("it is let in or told", |_| {
        client.pump();
        heard = client.errors().first().cloned();
        if client.heard.windows(ASKED.len()).any(|bytes| bytes == ASKED) {
            heard = Some("its password is asked for".to_owned());
        }
        heard.is_some() || client.ready() > 0
    });
    heard
}

#[test]
fn an_untrusted_client_logs_in_as_the_role_of_its_certificate() {
    let authority = Authority::new();
    let mut cluster = cluster(Plan::of(1), &authority);
    let security = Security { distrusts_loopback: true, ..node(&authority, 0) };
    cluster.up(0).connections.secure(security);
    let not_allowed = Some("28000".to_owned());
    let asked = Some("its password is asked for".to_owned());
    let shown: [(Option<Wanted<'_>>, &Option<String>); 5] = [
        (None, &asked),
        (Some(Wanted::client("postgres")), &None),
        (Some(Wanted::client("alice")), &not_allowed),
        (Some(Wanted::node("postgres")), &not_allowed),
        (Some(Wanted { cluster: "shop", ..Wanted::client("postgres") }), &not_allowed),
    ];
    for (wanted, wants) in &shown {
        let client = dial(&mut cluster, side(&authority, wanted.as_ref(), &[]));
        assert_eq!(
            &heard(&mut cluster, client),
            *wants,
            "{:?}",
            wanted.as_ref().map(|certificate| certificate.name)
        );
    }
    // A client without a numeric address comes through a Unix socket, which cannot be eavesdropped
    // on.
    let plain = Client::dial(&cluster, 0, PG);
    assert_eq!(heard(&mut cluster, plain), asked);
    // An insecure node admits all clients, except one whose certificate names another role.
    let security = Security { is_insecure: true, distrusts_loopback: true, ..node(&authority, 0) };
    cluster.up(0).connections.secure(security);
    let plain = Client::dial(&cluster, 0, PG);
    assert_eq!(heard(&mut cluster, plain), None);
    let alice = dial(&mut cluster, side(&authority, Some(&Wanted::client("alice")), &[]));
    assert_eq!(heard(&mut cluster, alice), not_allowed);
}

#[test]
fn nodes_with_certificates_link_and_identify_each_other() {
    let authority = Authority::new();
    for seed in 1..4 {
        let mut cluster = cluster(Plan { seed, ..Plan::of(3) }, &authority);
        if seed > 1 {
            cluster.net.set_trouble(cuts(3, 5));
        }
        cluster.until("all are linked", |cluster| links(cluster) == [2, 2, 2]);
        for event in cluster.take_events(0) {
            let (Event::First { certified, .. } | Event::Answer { certified, .. }) = event else {
                continue;
            };
            assert!(["n2", "n3"].contains(&certified.unwrap().as_str()));
        }
        for n in 0..3 {
            let mut client = Client::connect(&cluster, n);
            cluster.until_ready(&mut client, 1);
            client.say(&query("SELECT 40 + 2"));
            cluster.until_ready(&mut client, 2);
            assert_eq!(client.values(), ["42"]);
        }
        cluster.net.reset(0, 1);
        cluster.steps(20);
        cluster.until("they are linked again", |cluster| links(cluster) == [2, 2, 2]);
    }
}

#[test]
fn a_node_without_a_node_certificate_gets_no_link() {
    let authority = Authority::new();
    let strange = [Security::default(), node(&Authority::new(), 1)];
    for security in strange {
        let mut cluster = cluster(Plan::of(3), &authority);
        cluster.up(1).connections.secure(security);
        cluster.until("the others are linked", |cluster| links(cluster) == [1, 0, 1]);
        cluster.steps(3_000);
        assert_eq!(links(&mut cluster), [1, 0, 1]);
        let failed = |event: &Event| matches!(event, Event::DialFailed { is_refused: true, .. });
        assert!(cluster.take_events(1).iter().any(failed));
    }
    // A client's certificate is signed by the authority, but is not a node's certificate.
    let mut cluster = cluster(Plan::of(1), &authority);
    let mut posing = Client::dial(&cluster, 0, PEER);
    posing.encrypt(side(&authority, Some(&Wanted::client("alice")), &[]));
    posing.say(&[&7_u32.to_be_bytes()[..], b"let me!"].concat());
    cluster.until_ended(&mut posing);
    assert!(!cluster.take_events(0).iter().any(|event| matches!(event, Event::First { .. })));
}

#[test]
fn encrypted_links_close_cleanly() {
    let authority = Authority::new();
    let mut cluster = cluster(Plan::of(3), &authority);
    cluster.until("all are linked", |cluster| links(cluster) == [2, 2, 2]);
    (0..3).for_each(|n| drop(cluster.take_events(n)));
    cluster.post(0, phantom_reactor::traffic::Command::FinishLinks);
    cluster.steps(100);
    let why = |event: &Event| match event {
        Event::LinkDown(_, _, why) => Some(why.clone()),
        _ => None,
    };
    let told: Vec<String> = cluster.take_events(1).iter().filter_map(why).collect();
    assert!(told.iter().any(|why| why == "the peer has hung up"), "{told:?}");
    assert!(!told.iter().any(|why| why.contains("cut short")), "{told:?}");
}
