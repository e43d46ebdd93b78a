//! Converts the reactor's events to tuples whose first item is their kind.

use phantom_protocol::http::Request;
use phantom_reactor::traffic::{Event, RespEvent, binding_fields, trust_of};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyTuple};

use crate::payload::Payload;

pub fn tuple_of(py: Python<'_>, event: Event) -> PyResult<Bound<'_, PyTuple>> {
    let bytes = |bytes: &[u8]| PyBytes::new(py, bytes);
    let of_http = if matches!(event, Event::Search { .. }) { "search" } else { "http" };
    match event {
        Event::Core(it) => ("core", bytes(&it)).into_pyobject(py),
        Event::ElectionDue(groups) => {
            let groups: Vec<u64> = groups.into_iter().map(|group| group.0).collect();
            ("election_due", groups).into_pyobject(py)
        }
        Event::Control(peer, message) => ("control", peer.0, bytes(&message)).into_pyobject(py),
        Event::Resp(event) => tuple_of_resp(py, event),
        Event::Ended(token, outcome) | Event::Results(token, outcome) => {
            ("ended", token, bytes(&outcome)).into_pyobject(py)
        }
        Event::Page(token, outcome, page) => {
            ("ended", token, bytes(&outcome), Payload::new(page)).into_pyobject(py)
        }
        Event::Session(session, number, kind, body) => {
            ("session", session, number, kind, bytes(&body)).into_pyobject(py)
        }
        Event::First { conn, from, certified, message } => {
            ("first", conn.number(), from, certified, bytes(&message)).into_pyobject(py)
        }
        Event::Answer { token, conn, certified, message } => {
            ("answer", token, conn.number(), certified, bytes(&message)).into_pyobject(py)
        }
        Event::DialFailed { token, why, is_refused } => {
            ("dial_failed", token, why, is_refused).into_pyobject(py)
        }
        Event::Distrusted { with, dialled, why } => {
            ("distrusted", with, dialled, why).into_pyobject(py)
        }
        Event::Http { conn, from, admission, request }
        | Event::Search { conn, from, admission, request } => {
            let (trust, said) = trust_of(admission);
            let Request { method, path, query, headers, body } = request;
            (of_http, conn.number(), from, trust, said, method, path, query, headers, bytes(&body))
                .into_pyobject(py)
        }
        Event::LinkUp(peer, link) => ("link_up", peer.0, bytes(&link)).into_pyobject(py),
        Event::LinkDown(peer, link, why) => {
            ("link_down", peer.0, bytes(&link), why).into_pyobject(py)
        }
        Event::ListenerFull(listener) => ("door_full", listener.0).into_pyobject(py),
        Event::AcceptFailed(listener, why) => ("accept_failed", listener.0, why).into_pyobject(py),
        Event::ClientsGone => ("clients_gone",).into_pyobject(py),
        Event::SlowTurn(ms, took) => ("slow_turn", ms, took).into_pyobject(py),
        Event::Panic(it) => ("panic", it.boundary, it.location, it.message).into_pyobject(py),
    }
}

fn tuple_of_resp(py: Python<'_>, event: RespEvent) -> PyResult<Bound<'_, PyTuple>> {
    match event {
        RespEvent::Opened(conn, from, admission) => {
            let (trust, said) = trust_of(admission);
            ("resp_opened", conn.number(), from, trust, said).into_pyobject(py)
        }
        RespEvent::Commands(conn, commands, _) => {
            ("resp_commands", conn.number(), commands).into_pyobject(py)
        }
        RespEvent::Ended(conn) => ("resp_ended", conn.number()).into_pyobject(py),
        RespEvent::Closed(conn) => ("resp_closed", conn.number()).into_pyobject(py),
        RespEvent::Bindings(number, bindings) => {
            let bindings: Vec<_> = bindings.into_iter().map(binding_fields).collect();
            ("resp_bindings", number, bindings).into_pyobject(py)
        }
    }
}
