//! Views: a query's text, with its tables and types as of the view's creation.
//!
//! Names in the text keep their original meaning when tables, columns, types or labels are renamed.
//! The view does not see columns and labels added later.

use minicbor::decode::Error as DecodeError;
use minicbor::{Decode, Decoder, Encode, Encoder};

use super::descriptor::{counted, skip};

/// The definition of a view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    /// Its query.
    pub text: String,
    /// The tables and views that the query names.
    pub tables: Vec<ViewTable>,
    /// The enum types that the query uses.
    pub types: Vec<ViewType>,
}

/// An enum type as of a view's creation.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ViewType {
    /// Its schema at that time.
    #[n(0)]
    pub schema: String,
    /// Its name at that time.
    #[n(1)]
    pub name: String,
    /// Its OID.
    #[n(2)]
    pub oid: u32,
    /// Its labels at that time, by position.
    #[n(3)]
    pub labels: Vec<(u32, String)>,
}

/// A table as of a view's creation.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ViewTable {
    /// The schema as written in the query.
    #[n(0)]
    pub schema: String,
    /// The name as written in the query.
    #[n(1)]
    pub name: String,
    /// Its OID.
    #[n(2)]
    pub oid: u32,
    /// The numbers and names of its columns at that time.
    #[n(3)]
    pub columns: Vec<(u16, String)>,
    /// The numbers of the columns that the query reads.
    #[n(4)]
    pub used: Vec<u16>,
}

/// The `schema` of a `ViewTable` that a `regclass` literal names. Its `name` is the literal's text.
const LITERAL: &str = "'";

impl ViewTable {
    /// The record of a relation that a `regclass` literal names.
    pub fn of_literal(text: &str, oid: u32) -> Self {
        Self {
            schema: LITERAL.into(),
            name: text.into(),
            oid,
            columns: Vec::new(),
            used: Vec::new(),
        }
    }
}

impl View {
    /// The OID of the relation that a `regclass` literal named at the view's creation.
    pub fn relation_of_literal(&self, text: &str) -> Option<u32> {
        self.tables.iter().find(|it| it.schema == LITERAL && it.name == text).map(|it| it.oid)
    }

    /// Writes it: [text, [[schema, name, OID, [[column, name]..], [column..]]..]], and behind that the types, if
    /// there are any: [[schema, name, OID, [[position, label]..]]..]
    pub(super) fn write(
        &self,
        out: &mut Encoder<&mut Vec<u8>>,
    ) -> Result<(), minicbor::encode::Error<std::convert::Infallible>> {
        out.array(2 + u64::from(!self.types.is_empty()))?;
        out.str(&self.text)?.encode(&self.tables)?;
        if self.types.is_empty() { Ok(()) } else { out.encode(&self.types).map(drop) }
    }

    pub(super) fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let fields = counted(input)?;
        let text = input.str()?.to_owned();
        let tables = (0..counted(input)?).map(|_| input.decode());
        let tables = tables.collect::<Result<_, _>>()?;
        let mut types = Vec::new();
        if fields > 2 {
            types = (0..counted(input)?).map(|_| input.decode()).collect::<Result<_, _>>()?;
        }
        skip(input, fields, 3)?;
        Ok(Self { text, tables, types })
    }
}
