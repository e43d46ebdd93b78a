//! The CBOR encoding of a request's operation: queries with parameters, system rows, commits and
//! locks.

use std::borrow::Cow;

use minicbor::bytes::ByteSlice;
use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder};
use phantom_base::Term;
use phantom_base::cbor::field::{self, NotByte};
use phantom_base::cbor::{self, Field, Malformed, Read, Written, ensure};
use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_groups::entry::{BoundTable, TxnId};
use phantom_types::{Datum, SequenceValues, format};

use super::settings::{PeerContext, for_peer};
use super::shards::SentShardWork;
use crate::leader::RepeatedReads;
use crate::leader::work::{Advisory, AdvisoryAsk, Call, Query, RowPut, RowSpan, Work};

/// See `Work` and `Query`.
#[derive(Encode, Decode)]
#[cbor(flat)]
#[expect(clippy::large_enum_variant, reason = "a box would cost each query an allocation")]
pub enum SentWork<'a> {
    #[n(0)]
    Query {
        #[n(0)]
        is_point: bool,
        #[cbor(n(1), with = "field")]
        hash: [u8; 16],
        #[cbor(n(2), with = "field")]
        tree: Option<Arc<[u8]>>,
        #[cbor(n(3), with = "field")]
        parameters: Parameters<'a>,
        #[cbor(n(4), with = "field")]
        context: PeerContext<'a>,
        #[cbor(n(5), with = "field", skip_if = "<[_]>::is_empty")]
        values: Cow<'a, [SequenceValues]>,
        #[cbor(n(6), skip_if = "RepeatedReads::is_empty")]
        repeated_reads: Cow<'a, RepeatedReads>,
    },
    #[n(1)]
    ReadRows(#[cbor(n(0), with = "field")] Cow<'a, [RowSpan]>),
    #[n(2)]
    WriteRows(#[cbor(n(0), with = "field")] Cow<'a, [RowPut]>),
    #[n(3)]
    Commit(#[cbor(n(0), with = "field")] Cow<'a, [BoundTable]>),
    #[n(4)]
    Advisory(
        #[cbor(n(0), with = "field")] Option<TxnId>,
        #[cbor(n(1), with = "field")] Cow<'a, AdvisoryAsk>,
    ),
    #[n(5)]
    Locks,
    #[n(6)]
    Ask(#[n(0)] Term),
    #[n(7)]
    Shard(#[cbor(n(0), with = "field")] SentShardWork<'a>),
    /// The descriptor of `Query::built`, and the query.
    #[n(30)]
    Build(
        #[cbor(n(0), with = "field")] Vec<u8>,
        #[cbor(n(1), decode_with = "decode_plain_query")] Box<SentWork<'a>>,
    ),
}

cbor::variants!(SentWork<'_>, (0, 6..=8) | (1..=3 | 6 | 7, 2) | (4 | 30, 3) | (5, 1));

/// Refuses all but a query without optional fields, which also keeps a peer from nesting builds.
fn decode_plain_query<'a, C>(input: &mut Decoder<'_>, context: &mut C) -> Read<Box<SentWork<'a>>> {
    let mut head = input.clone();
    ensure((head.array()?, head.u8()?) == (Some(6), 0), "a build must hold a plain query")?;
    field::decode(input, context)
}

impl<'a> SentWork<'a> {
    /// A bound query's plan is included if `has_tree`.
    pub fn of(work: &'a Work, has_tree: bool) -> Self {
        match work {
            Work::Query(query) => match &query.indexed_table {
                Some(table) => {
                    Self::Build(table.encode(), Box::new(Self::of_query(query, has_tree)))
                }
                None => Self::of_query(query, has_tree),
            },
            Work::ReadRows(spans) => Self::ReadRows(spans.into()),
            Work::WriteRows(puts) => Self::WriteRows(puts.into()),
            Work::Commit(tables) => Self::Commit(tables.into()),
            Work::Advisory(Advisory { sibling_txn: beside, ask }) => {
                Self::Advisory(*beside, Cow::Borrowed(ask))
            }
            Work::Locks => Self::Locks,
            Work::Ask(term) => Self::Ask(*term),
            Work::Shard(work) => Self::Shard(SentShardWork::of(work)),
        }
    }

    fn of_query(query: &'a Query, has_tree: bool) -> Self {
        let (hash, tree, parameters, context) = match &query.call {
            Call::Local { planned, parameters } => {
                let has_hnsw = planned.tables.iter().any(|table| table.has_hnsw());
                let context =
                    PeerContext { eval: for_peer(&query.eval, &planned.tables), has_hnsw };
                (planned.hash, Some(&planned.encoded), Parameters::Values(parameters), context)
            }
            Call::Remote { hash, tree, parameters } => {
                let context = PeerContext { eval: Cow::Borrowed(&query.eval), has_hnsw: false };
                (*hash, tree.as_ref(), Parameters::Encoded(parameters.into()), context)
            }
        };
        Self::Query {
            is_point: query.is_point,
            hash: hash.to_be_bytes(),
            tree: tree.filter(|_| has_tree).cloned(),
            parameters,
            context,
            values: Cow::Borrowed(&query.values),
            repeated_reads: Cow::Borrowed(&query.repeated_reads),
        }
    }

    pub fn into_work(self) -> Read<Work> {
        Ok(match self {
            Self::Query { is_point, hash, tree, parameters, context, values, repeated_reads } => {
                let parameters = parameters.into_encoded();
                let call = Call::Remote { hash: u128::from_be_bytes(hash), tree, parameters };
                Work::Query(Box::new(Query {
                    values: values.into_owned(),
                    repeated_reads: repeated_reads.into_owned(),
                    ..Query::new(call, context.eval.into_owned(), is_point)
                }))
            }
            Self::Build(descriptor, query) => {
                let Work::Query(mut query) = query.into_work()? else {
                    unreachable!("`decode_plain_query` has checked the tag")
                };
                query.indexed_table = Some(decode_table(&descriptor)?);
                Work::Query(query)
            }
            Self::ReadRows(spans) => Work::ReadRows(spans.into()),
            Self::WriteRows(puts) => Work::WriteRows(puts.into()),
            Self::Commit(tables) => Work::Commit(tables.into()),
            Self::Advisory(beside, ask) => {
                Work::Advisory(Advisory { sibling_txn: beside, ask: ask.into_owned() })
            }
            Self::Locks => Work::Locks,
            Self::Ask(term) => Work::Ask(term),
            Self::Shard(work) => Work::Shard(work.into_work()?),
        })
    }
}

pub fn decode_table(descriptor: &[u8]) -> Read<Arc<Table>> {
    Table::decode(descriptor).map(Arc::new).map_err(|error| Malformed::message(&error.message))
}

/// The parameters of a query, each as bytes or null. Values are encoded straight into the message.
pub enum Parameters<'a> {
    Values(&'a [Datum]),
    Encoded(Cow<'a, [Option<Vec<u8>>]>),
}

impl Parameters<'_> {
    fn into_encoded(self) -> Vec<Option<Vec<u8>>> {
        match self {
            Self::Values(values) => encode_values(values),
            Self::Encoded(encoded) => encoded.into_owned(),
        }
    }
}

impl NotByte for Parameters<'_> {}

impl<C> Field<C> for Parameters<'_> {
    fn write<W: Write>(&self, out: &mut Encoder<W>, context: &mut C) -> Written<W> {
        match self {
            Self::Encoded(encoded) => encoded.write(out, context),
            Self::Values(values) => {
                out.array(values.len() as u64)?;
                values.iter().try_for_each(|value| {
                    out.encode(encode_value(value).as_deref().map(<&ByteSlice>::from))?.ok()
                })
            }
        }
    }

    fn read(input: &mut Decoder<'_>, context: &mut C) -> Read<Self> {
        Field::read(input, context).map(Self::Encoded)
    }
}

/// Encodes parameter values in PostgreSQL's binary format.
pub fn encode_values(values: &[Datum]) -> Vec<Option<Vec<u8>>> {
    values.iter().map(|value| encode_value(value).map(Cow::into_owned)).collect()
}

fn encode_value(value: &Datum) -> Option<Cow<'_, [u8]>> {
    match value {
        Datum::Null => None,
        Datum::Bytes(bytes) => Some(Cow::Borrowed(bytes)),
        Datum::Text(text) => Some(text.as_bytes().into()),
        _ => {
            let mut bytes = Vec::new();
            format::write_binary(value, &mut bytes);
            Some(bytes.into())
        }
    }
}
