//! Tests that messages arrive whole and in order, whatever the limits.

use std::sync::Arc;

use phantom_base::{GroupId, LogIndex, NodeId, ReplicaId, Term, Timestamp};
use phantom_raft::{Body, Entry, Message, Position};

use super::incoming::FRAME_TIME_MAX_NS;
use super::*;
use crate::frame::{BadFrame, FRAME_BYTES_MAX};

const ROUTE: Route = Route { cluster: 1, from: NodeId(1), to: NodeId(2), incarnation: 4 };

fn append(bytes: usize) -> Parcel {
    let entry = Entry { index: LogIndex(1), term: Term(1), data: Arc::from(vec![b'x'; bytes]) };
    let body =
        Body::Append { prev: Position::default(), commit: LogIndex(0), entries: vec![entry] };
    let (from, to) = (ReplicaId(1), ReplicaId(2));
    Parcel::Group(Message { gid: GroupId(1), from, to, term: Term(1), body })
}

fn pair() -> (Link, Link) {
    let mut sender = Link::new(ROUTE, 32 << 20, SMALL_PART_BYTES_MAX);
    sender.connect(9);
    let back = Route { from: NodeId(2), to: NodeId(1), incarnation: 9, ..ROUTE };
    let mut receiver = Link::new(back, 32 << 20, SMALL_PART_BYTES_MAX);
    receiver.connect(4);
    (sender, receiver)
}

fn transfer(sender: &mut Link, receiver: &mut Link, stream: u8, limit: usize) -> Vec<Inbound> {
    let mut inbound = Vec::new();
    loop {
        let mut bytes = Vec::new();
        sender.take_out(&mut bytes, stream, limit, Timestamp::from_ms(1));
        if bytes.is_empty() {
            return inbound;
        }
        assert!(bytes.len() <= limit.max(FRAME_BYTES_MAX));
        receiver.feed(stream, &bytes).unwrap();
        while let Some(frame) = receiver.next_frame(stream, 0).unwrap() {
            inbound.extend(receiver.open_frame(stream, &frame).unwrap());
        }
    }
}

fn taken(link: &mut Link, stream: u8, limit: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    link.take_out(&mut bytes, stream, limit, Timestamp::MIN);
    bytes
}

fn taken_beside(link: &mut Link) -> Vec<u8> {
    let mut bytes = Vec::new();
    link.take_clockless_messages(&mut bytes, STREAM_CONTROL, 1 << 20);
    bytes
}

#[test]
fn parcels_arrive_in_order_whatever_the_limit() {
    for limit in [1, 5_000, 1 << 20] {
        let (mut sender, mut receiver) = pair();
        let parcels: Vec<_> = (0..50).map(|n| append(n * 211)).collect();
        for parcel in &parcels {
            sender.send_parcel(parcel);
        }
        let arrived = transfer(&mut sender, &mut receiver, STREAM_CONTROL, limit);
        let expected: Vec<_> = parcels.into_iter().map(Inbound::Parcel).collect();
        assert_eq!(arrived, expected, "limit {limit}");
    }
}

#[test]
fn a_large_entry_travels_in_pieces_on_the_bulk_stream() {
    let (mut sender, mut receiver) = pair();
    let large = append(20 << 20);
    sender.send_parcel(&large);
    assert!(!sender.has_out(STREAM_CONTROL));
    let arrived = transfer(&mut sender, &mut receiver, STREAM_BULK, 1 << 20);
    assert_eq!(arrived, [Inbound::Parcel(large)]);
}

#[test]
fn the_largest_entry_is_not_copied_at_once_and_holds_no_other_message_back() {
    let (mut sender, mut receiver) = pair();
    let parcels = [append(phantom_raft::Limits::default().entry_bytes_max), append(1 << 20)];
    for parcel in &parcels {
        sender.send_parcel(parcel);
    }
    assert!(sender.out[1].bytes < 3 << 20 && !sender.has_out(STREAM_CONTROL));
    sender.send(STREAM_BULK, Section::Replies, vec![7]).unwrap();
    let arrived = transfer(&mut sender, &mut receiver, STREAM_BULK, 1 << 20);
    assert_eq!(arrived[0], Inbound::Payload(Section::Replies, vec![7]));
    assert_eq!(arrived[1..], parcels.map(Inbound::Parcel));
}

#[test]
fn a_missing_piece_closes_the_link() {
    let (mut sender, mut receiver) = pair();
    sender.send_parcel(&append(2 << 20));
    sender.out[1].waiting.remove(1);
    let bytes = taken(&mut sender, STREAM_BULK, 4 << 20);
    receiver.feed(STREAM_BULK, &bytes).unwrap();
    let frame = receiver.next_frame(STREAM_BULK, 0).unwrap().unwrap();
    let mut opened = receiver.open_frame(STREAM_BULK, &frame);
    while let (Ok(_), Some(frame)) = (&opened, receiver.next_frame(STREAM_BULK, 0).unwrap()) {
        opened = receiver.open_frame(STREAM_BULK, &frame);
    }
    assert_eq!(opened, Err(BadFrame::Piece));
}

#[test]
fn a_full_queue_refuses_and_a_new_connection_starts_empty() {
    let mut link = Link::new(ROUTE, 1000, SMALL_PART_BYTES_MAX);
    assert_eq!(link.send(0, Section::Control, vec![1]), Err(QueueFull), "the link is down");
    link.connect(1);
    link.send(0, Section::Control, vec![0; 900]).unwrap();
    assert_eq!(link.send(0, Section::Control, vec![0; 200]), Err(QueueFull));
    assert_eq!(link.send(7, Section::Control, vec![0]), Err(QueueFull));
    link.send(1, Section::Replies, vec![0; 200]).unwrap();
    link.connect(2);
    assert_eq!(taken(&mut link, 0, 1 << 20), b"");
}

#[test]
fn a_corrupted_length_closes_the_link_after_a_timeout() {
    let (mut sender, mut receiver) = pair();
    sender.send_parcel(&append(10));
    let mut bytes = taken(&mut sender, STREAM_CONTROL, 1 << 20);
    bytes[30] ^= 4; // Of the length's four bytes, the third: 256 KiB more.
    receiver.feed(STREAM_CONTROL, &bytes).unwrap();
    assert_eq!(receiver.next_frame(STREAM_CONTROL, 7), Ok(None));
    assert_eq!(receiver.next_frame(STREAM_CONTROL, 7 + FRAME_TIME_MAX_NS), Ok(None));
    let late = receiver.next_frame(STREAM_CONTROL, 8 + FRAME_TIME_MAX_NS);
    assert_eq!(late, Err(BadFrame::Unfinished));
}

#[test]
fn messages_that_need_no_timestamp_are_sent_while_the_others_stay_queued_in_order() {
    let (mut sender, mut receiver) = pair();
    let Parcel::Group(message) = append(0) else { unreachable!("a group message") };
    let resignation =
        Parcel::Group(Message { body: Body::Resignation { served: Timestamp::MIN }, ..message });
    sender.send_parcel(&append(1));
    sender.send_parcel(&resignation);
    sender.send(STREAM_CONTROL, Section::Control, b"news".to_vec()).unwrap();
    sender.send_parcel(&append(2));
    assert!(
        sender.has_clockless_messages(STREAM_CONTROL)
            && !sender.has_clockless_messages(STREAM_BULK)
    );
    let bytes = taken_beside(&mut sender);
    assert_eq!(taken_beside(&mut sender), b"");
    assert!(!sender.has_clockless_messages(STREAM_CONTROL) && sender.has_out(STREAM_CONTROL));
    receiver.feed(STREAM_CONTROL, &bytes).unwrap();
    let frame = receiver.next_frame(STREAM_CONTROL, 0).unwrap().expect("a frame");
    assert_eq!(frame.hlc, Timestamp::MIN);
    let news = receiver.open_frame(STREAM_CONTROL, &frame).unwrap();
    let control = Inbound::Payload(Section::Control, b"news".to_vec());
    assert_eq!(news, [Inbound::Parcel(resignation), control]);
    let rest = transfer(&mut sender, &mut receiver, STREAM_CONTROL, 1 << 20);
    let parcels: Vec<_> = [append(1), append(2)].map(Inbound::Parcel).into();
    assert_eq!(rest, parcels);
}

#[test]
fn small_parts_share_the_stream_of_raft_and_overtake_no_large_one() {
    let (mut sender, mut receiver) = pair();
    let part = |section, bytes| Inbound::Payload(section, vec![7; bytes]);
    sender.send_part(Section::Requests, vec![7; 10], AT_ONCE).unwrap();
    sender.send_part(Section::Replies, vec![7; 20 << 10], AT_ONCE).unwrap();
    let slow = taken(&mut sender, STREAM_BULK, 1 << 20);
    sender.send_part(Section::Replies, Vec::new(), AT_ONCE).unwrap();
    sender.send_parcel(&append(1));
    let first = transfer(&mut sender, &mut receiver, STREAM_CONTROL, 1 << 20);
    assert_eq!(first, [part(Section::Requests, 10), Inbound::Parcel(append(1))]);
    receiver.feed(STREAM_BULK, &slow).unwrap();
    let frame = receiver.next_frame(STREAM_BULK, 0).unwrap().unwrap();
    let rest = receiver.open_frame(STREAM_BULK, &frame).unwrap();
    assert_eq!(rest, [part(Section::Replies, 20 << 10), part(Section::Replies, 0)]);
}

#[test]
fn a_part_that_is_malformed_or_repeated_or_too_far_ahead_closes_the_link() {
    let part =
        |bytes, number: u64, kind| [&vec![0; bytes][..], &number.to_le_bytes(), &[kind]].concat();
    let cases = [
        vec![vec![5]],
        vec![part(1, 0, 7)],
        vec![part(1, 0, 5), part(1, 0, 5)],
        vec![part(1, 2, 5), part(1, 2, 6)],
        vec![part(60, 1, 5), part(60, 2, 5)],
    ];
    for parts in cases {
        let mut order = PartOrder::default();
        let mut results: Vec<_> =
            parts.iter().map(|part| order.receive(part, 100, &mut Vec::new())).collect();
        assert_eq!(results.pop(), Some(Err(BadFrame::Part)));
        assert!(results.iter().all(Result::is_ok));
    }
}
