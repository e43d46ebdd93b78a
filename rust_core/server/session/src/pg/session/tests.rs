//! Tests of a session, and sessions for the tests of its parts.

use phantom_base::sqlstate;
use phantom_binder::bind::{SessionContext, prepare};
use phantom_catalog::CatalogSnapshot;
use phantom_settings::Encoding;
use phantom_statement::Prepared;
use phantom_types::{Batch, Column, Datum, TypeId};

use super::super::{Login, Piece};
use super::*;

/// A session that has begun.
pub fn started() -> PgSession {
    let mut session = PgSession::new(Identity { pid: 1, secret: 2 });
    let body = b"\0\x03\0\0user\0demo\0database\0postgres\0\0";
    session.feed(&(body.len() as u32 + 4).to_be_bytes());
    session.feed(body);
    assert_eq!(session.step(0), Progress::Waiting);
    assert!(matches!(session.next_request(), Some(Request::Login { .. })));
    session.resume(Outcome::Login(Box::new(Login::trusted())));
    assert_eq!(session.step(0), Progress::Idle);
    session
}

pub fn prepared(session: &PgSession, text: &str) -> Arc<Prepared> {
    let (catalog, eval) = (CatalogSnapshot::default(), session.eval());
    let (settings, role) = (session.settings(), session.role());
    let context = SessionContext {
        catalog: &catalog,
        settings,
        role,
        eval: &eval,
        session: None,
        ddl: phantom_ddl::bind_ddl,
    };
    Arc::new(prepare(text, &[], context).expect("it binds"))
}

/// A session that has asked for the rows of `SELECT 'x'`.
fn selecting() -> PgSession {
    let mut session = started();
    session.feed(b"Q\0\0\0\x0fSELECT 'x'\0");
    assert_eq!(session.step(0), Progress::Waiting);
    let Some(Request::Split(text)) = session.next_request() else { panic!("a text is split") };

    let prepared = Some(prepared(&session, &text));
    session.resume(Outcome::Text(vec![Piece {
        text,
        offset: 0,
        is_write: false,
        prepared,
        values: Vec::new(),
    }]));
    assert_eq!(session.step(0), Progress::Waiting);
    assert!(matches!(session.next_request(), Some(Request::Run { .. })));
    session
}

#[test]
fn a_client_that_half_closes_is_answered_before_its_session_ends() {
    let mut session = selecting();
    session.feed(b"");
    assert_eq!(session.step(0), Progress::Waiting, "for its rows");
    session.resume(Outcome::Done { rows: 0, notices: Vec::new() });
    assert_eq!(session.step(0), Progress::Closing);
    let out = session.take_out(1 << 20).expect("an answer");
    assert!(out.ends_with(b"Z\0\0\0\x05I"), "{out:?}");
}

#[test]
fn a_text_can_be_cancelled_before_any_of_its_statements_runs() {
    for message in [&b"Q\0\0\0\x0fSELECT 'x'\0"[..], b"P\0\0\0\x12\0SELECT 'x'\0\0\0"] {
        let mut session = started();
        session.feed(message);
        assert_eq!(session.step(0), Progress::Waiting);
        let asked = session.next_request();
        assert!(matches!(asked, Some(Request::Split(_) | Request::Prepare { .. })));
        session.cancel(Error::new(sqlstate::QUERY_CANCELED, "canceling statement"));
        assert!(matches!(session.next_request(), Some(Request::Stop)), "the pool need not go on");
        assert_eq!(session.step(0), Progress::Idle);
        let out = session.take_out(1 << 20).expect("an error");
        assert!(out.windows(7).any(|bytes| bytes == b"C57014\0"), "{out:?}");
    }
}

#[test]
fn a_truncated_message_ends_its_session() {
    let mut session = PgSession::new(Identity { pid: 1, secret: 2 });
    session.feed(b"\0\0\0\x20\0\x03");
    assert_eq!(session.step(0), Progress::Idle);
    session.feed(b"");
    assert_eq!(session.step(0), Progress::Closing);
}

#[test]
fn statement_and_transaction_times_are_fixed_when_they_begin() {
    let mut session = started();
    let mut times = |message: &[u8], now: i64| {
        session.feed(message);
        session.step(now);
        let eval = session.eval();
        (eval.transaction_time, eval.statement_time)
    };
    assert_eq!(times(b"B\0\0\0\x10\0none\0\0\0\0\0\0\0", 5), (5, 5));
    assert_eq!(times(b"S\0\0\0\x04", 6).0, 6, "after an error");
    assert_eq!(times(b"Q\0\0\0\x0dSELECT 1\0", 7), (7, 7));
    assert_eq!(times(b"", 8), (7, 7), "while it is split, bound and run");
}

#[test]
fn a_named_statement_does_not_replace_the_unnamed_one() {
    let mut session = started();
    for parse in [&b"P\0\0\0\x10\0SELECT 1\0\0\0"[..], b"P\0\0\0\x11n\0SELECT 1\0\0\0"] {
        session.feed(parse);
        assert_eq!(session.step(0), Progress::Waiting);
        let Some(Request::Prepare { text, .. }) = session.next_request() else { panic!() };
        let statement = prepared(&session, &text);
        session.resume(Outcome::Prepared(statement, 0));
    }
    session.feed(b"B\0\0\0\x0c\0\0\0\0\0\0\0\0");
    assert_eq!(session.step(0), Progress::Idle);
    assert!(
        session.out.bytes.ends_with(b"1\0\0\0\x041\0\0\0\x042\0\0\0\x04"),
        "{:?}",
        session.out.bytes
    );
}

#[test]
fn rows_without_columns_are_described() {
    let mut session = started();
    for text in ["SELECT", "SELECT WHERE false"] {
        session.out.bytes.clear();
        let statement = prepared(&session, text);
        session.row_description(&statement, &[]);
        assert_eq!(session.out.bytes, b"T\0\0\0\x06\0\0", "{text}");
    }
    session.out.bytes.clear();
    let statement = prepared(&session, "SET TimeZone = 'UTC'");
    session.row_description(&statement, &[]);
    assert_eq!(session.out.bytes, b"n\0\0\0\x04");
}

#[test]
fn an_unplannable_statement_is_prepared_and_described_but_not_bound() {
    let mut session = started();
    session.out.bytes.clear();
    session.feed(b"P\0\0\0\x14\0SELECT 1 / 0\0\0\0");
    session.step(0);
    let Some(Request::Prepare { text, .. }) = session.next_request() else { panic!() };
    let statement = prepared(&session, &text);
    session.resume(Outcome::Prepared(statement, 0));
    session.feed(b"D\0\0\0\x06S\0");
    session.step(0);
    assert!(
        session.out.bytes.starts_with(b"1\0\0\0\x04t\0\0\0\x06\0\0T"),
        "{:?}",
        session.out.bytes
    );
    session.out.bytes.clear();
    session.feed(b"B\0\0\0\x0c\0\0\0\0\0\0\0\0");
    assert_eq!(session.step(0), Progress::Idle);
    assert!(session.out.bytes.starts_with(b"E"), "{:?}", session.out.bytes);
    assert!(session.out.bytes.windows(6).any(|part| part == b"C22012"), "{:?}", session.out.bytes);
}

#[test]
fn output_keeps_its_order_however_it_is_taken() {
    let mut session = selecting();
    session.resume(Outcome::Done { rows: 0, notices: Vec::new() });
    session.step(0);
    let mut expected = session.out.bytes.clone();
    let mut got = Vec::new();
    for (at, piece) in [1, 7, 2, 30, 1, 1, usize::MAX].into_iter().enumerate() {
        got.extend(session.take_out(piece).unwrap_or_default());
        if at < 5 {
            // More output is added while some is still being sent.
            let more = Error::internal("more");
            codec::write_error(&mut session.out.bytes, &more, Encoding::Utf8);
            session.out.flush();
            codec::write_error(&mut expected, &more, Encoding::Utf8);
        }
    }
    assert_eq!(got, expected);
    assert_eq!((session.take_out(1), session.out.bytes.capacity()), (None, 0));
}

#[test]
fn a_session_ends_once() {
    let mut session = started();
    session.out.bytes.clear();
    let end = Error::new(sqlstate::ADMIN_SHUTDOWN, "an end").with_severity(Severity::Fatal);
    session.cancel(end.clone());
    let written = session.out.bytes.clone();
    assert!(written.starts_with(b"E"));
    session.cancel(end.clone());
    session.end(&end);
    assert_eq!(session.out.bytes, written);
}

#[test]
fn a_client_that_does_not_read_is_sent_no_more_rows() {
    let mut session = selecting();
    let text = Datum::text(&"x".repeat(100_000));
    let column = Column::constant(TypeId::TEXT, &text, 3);
    let rows = || Outcome::Rows(Batch::new(vec![column.clone()], 3));
    session.resume(rows());
    session.step(0);
    assert!(matches!(session.next_request(), Some(Request::More)));
    let written = session.out.bytes.len();
    assert!(written > 300_000);
    // More rows have arrived. They stay queued, however often the session is stepped.
    session.resume(rows());
    for _ in 0..3 {
        assert_eq!(session.step(0), Progress::Flooded);
        assert_eq!((session.out.bytes.len(), session.requests.is_empty()), (written, true));
    }
    while session.take_out(1 << 18).is_some() {}
    assert_eq!(session.step(0), Progress::Flooded, "by the rows that waited");
    assert!(matches!(session.next_request(), Some(Request::More)));
    assert!(session.out.bytes.len() > 300_000);
}

/// Steps a session, which must leave its next work to a worker and wait for that.
fn next_conversion(session: &mut PgSession) -> conversion::Job<()> {
    assert_eq!([session.step(0), session.step(0)], [Progress::Waiting; 2]);
    assert!(!session.is_idle());
    let Some(Request::Convert(job)) = session.next_request() else {
        panic!("it has converted inline")
    };
    job
}

#[test]
fn a_large_message_is_decoded_on_a_worker_and_stays_counted() {
    let mut session = started();
    let mut message = Vec::new();
    codec::write_message(&mut message, b'Q', |out| {
        codec::write_text(out, &" ".repeat(LARGE_BYTES));
    });
    let taken = session.feed(&message);
    session.feed(&message[taken..]);
    let job = next_conversion(&mut session);
    assert_eq!(session.arriving_bytes(), message.len());
    job.run();
    assert_eq!((session.step(0), session.arriving_bytes()), (Progress::Waiting, 0));
    assert!(
        matches!(session.next_request(), Some(Request::Split(text)) if text.len() == LARGE_BYTES)
    );
}

#[test]
fn large_rows_are_encoded_on_a_worker_and_can_be_cancelled_meanwhile() {
    let mut session = selecting();
    let mut batch = Batch::with_types(&[TypeId::TEXT]);
    batch.push_row(&[Datum::text(&"x".repeat(LARGE_BYTES))]);
    session.resume(Outcome::EncodedRows(conversion::Job::new(|| Ok(batch))));
    next_conversion(&mut session).run();
    let encoding = next_conversion(&mut session);
    session.cancel(Error::new(sqlstate::QUERY_CANCELED, "canceling statement"));
    encoding.run();
    assert_eq!(session.step(0), Progress::Flooded);
    assert!(matches!(session.next_request(), Some(Request::Stop)));
    let parts: Vec<_> = std::iter::from_fn(|| session.take_out(usize::MAX)).collect();
    assert_eq!(parts.iter().map(|part| part[0]).collect::<Vec<_>>(), b"RDE");
    assert_eq!(session.step(0), Progress::Idle);
}
