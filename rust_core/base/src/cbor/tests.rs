//! Fields make the checks that a derived decoder lacks.

use minicbor::{Decode, Encode};

use super::*;
use crate::Error;

#[derive(Clone, Copy, Debug, PartialEq, Encode, Decode)]
#[cbor(flat)]
enum Shape {
    #[n(0)]
    Point,
    #[n(1)]
    Circle(#[n(0)] u32),
}

variants!(Shape, (0, 1) | (1, 2));

#[derive(Clone, Copy, Debug, PartialEq, Encode, Decode)]
#[cbor(index_only)]
enum Color {
    #[n(0)]
    Red,
}

scalars!(Color);

#[derive(Debug, PartialEq, Encode, Decode)]
struct Drawing {
    #[cbor(n(0), with = "field")]
    layers: Vec<(Vec<u8>, Shape)>,
    #[cbor(n(1), with = "never_omitted", has_nil)]
    color: Option<Color>,
}

record!(Drawing, 2, |drawing: &Drawing| ensure(!drawing.layers.is_empty(), "no layers"));

#[test]
fn bytes_are_strings_at_any_depth_and_a_last_null_is_kept() {
    let drawing = Drawing { layers: vec![(vec![7], Shape::Circle(2))], color: None };
    let bytes = b"\x82\x81\x82\x41\x07\x82\x01\x02\xf6";
    assert_eq!(encode(&drawing), bytes);
    assert_eq!(decode::<Drawing>(bytes).unwrap(), drawing);
}

#[test]
fn malformed_records_are_refused() {
    let malformed: [(&str, &[u8]); 7] = [
        ("a broken invariant", b"\x82\x80\xf6"),
        ("a missing field", b"\x81\x81\x82\x40\x81\x00"),
        ("an extra field", b"\x83\x81\x82\x40\x81\x00\xf6\x00"),
        ("an extra field of a variant", b"\x82\x81\x82\x40\x82\x00\xf6\xf6"),
        ("an unknown optional variant", b"\x82\x81\x82\x40\x81\x00\x09\xf6"),
        ("an indefinite length", b"\x9f\x81\x82\x40\x81\x00\xf6\xff"),
        ("a length beyond the input", b"\x82\x9b\x7f\xff\xff\xff\xff\xff\xff\xff"),
    ];
    for (fault, bytes) in malformed {
        assert!(decode::<Drawing>(bytes).is_err(), "{fault}");
    }
}

#[test]
fn a_refusal_stays_one_in_the_format_of_other_errors() {
    for error in [Error::unsupported("it"), Error::internal("it")] {
        let bytes = encode(&error);
        assert_eq!(array_length(&mut Decoder::new(&bytes)).unwrap(), 14);
        assert_eq!(decode::<Error>(&bytes).unwrap(), error);
    }
}
