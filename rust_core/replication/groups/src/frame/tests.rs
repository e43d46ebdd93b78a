//! Tests that frames decode from any split of their bytes, and that bad ones are
//! refused.

use phantom_base::{NodeId, Random, SeededRandom, Timestamp};

use super::*;

const ROUTE: Route = Route { cluster: 0xC1, from: NodeId(2), to: NodeId(1), incarnation: 7 };

fn frame() -> Vec<u8> {
    let mut builder = FrameBuilder::new(&ROUTE, Timestamp::from_ms(5));
    builder.add(Section::Raft, b"one");
    builder.add(Section::Raft, b"two");
    builder.add(Section::Requests, b"three");
    builder.add(Section::Requests, b"");
    builder.finish()
}

type Contents = Vec<(Section, Vec<u8>)>;

fn next(decoder: &mut Decoder) -> Result<Option<Contents>, BadFrame> {
    let Some(frame) = decoder.next(&ROUTE)? else { return Ok(None) };
    assert_eq!(frame.hlc, Timestamp::from_ms(5));
    let content = |(section, at)| (section, decoder.content(&at).to_vec());
    Ok(Some(frame.sections.into_iter().map(content).collect()))
}

fn sections() -> Contents {
    vec![
        (Section::Raft, b"onetwo".to_vec()),
        (Section::Requests, b"three".to_vec()),
        (Section::Requests, Vec::new()),
    ]
}

#[test]
fn any_split_of_the_bytes_gives_the_same_frames() {
    let bytes = [frame(), frame(), frame()].concat();
    let mut random = SeededRandom::new(3);
    for _ in 0..200 {
        let mut decoder = Decoder::default();
        let mut frames = Vec::new();
        let mut at = 0;
        while at < bytes.len() {
            let n = 1 + random.below(40) as usize;
            decoder.feed(&bytes[at..(at + n).min(bytes.len())]);
            at += n;
            while let Some(sections) = next(&mut decoder).unwrap() {
                frames.push(sections);
            }
        }
        assert_eq!(frames, [sections(), sections(), sections()]);
    }
}

#[test]
fn every_changed_byte_is_refused() {
    let whole = frame();
    for at in 0..whole.len() {
        let mut changed = whole.clone();
        changed[at] ^= 0x40;
        let mut decoder = Decoder::default();
        decoder.feed(&changed);
        // A changed length may only make the decoder wait for bytes that never come.
        assert_ne!(next(&mut decoder).ok().flatten(), Some(sections()));
        decoder.feed(&vec![0; FRAME_BYTES_MAX]);
        assert!(decoder.next(&ROUTE).is_err(), "byte {at}");
    }
}

#[test]
fn misaddressed_frames_are_refused_with_the_reason() {
    let refused = |route: Route| {
        let mut decoder = Decoder::default();
        decoder.feed(&frame());
        decoder.next(&route).unwrap_err()
    };
    assert_eq!(refused(Route { cluster: 9, ..ROUTE }), BadFrame::Cluster(0xC1));
    let node = BadFrame::Node { from: NodeId(2), to: NodeId(1) };
    assert_eq!(refused(Route { to: NodeId(3), ..ROUTE }), node);
    assert_eq!(refused(Route { from: NodeId(3), ..ROUTE }), node);
    let incarnation = BadFrame::Incarnation { got: 7, expected: 8 };
    assert_eq!(refused(Route { incarnation: 8, ..ROUTE }), incarnation);
}

#[test]
fn frames_follow_each_other_in_one_buffer() {
    let mut bytes = b"before".to_vec();
    for _ in 0..2 {
        let mut builder = FrameBuilder::append_to(bytes, &ROUTE, Timestamp::from_ms(5));
        builder.add(Section::Raft, b"onetwo");
        builder.add(Section::Requests, b"three");
        builder.add(Section::Requests, b"");
        bytes = FrameBuilder::append_to(builder.finish(), &ROUTE, Timestamp::MIN).finish();
    }
    assert_eq!(bytes, [b"before".to_vec(), frame(), frame()].concat());
}
