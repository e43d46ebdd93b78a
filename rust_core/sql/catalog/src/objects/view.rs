//! Views: a query's text, with its tables and types as of the view's creation.
//!
//! Names in the text keep their original meaning when tables, columns, types or labels are renamed.
//! The view does not see columns and labels added later.

use minicbor::{Decode, Encode};

/// The definition of a view.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct View {
    /// Its query.
    #[n(0)]
    pub text: String,
    /// The tables and views that the query names.
    #[n(1)]
    pub tables: Vec<ViewTable>,
    /// The enum types that the query uses.
    #[cbor(n(2), skip_if = "Vec::is_empty")]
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
    /// Whether only a literal names the relation.
    pub fn is_literal(&self) -> bool {
        self.schema == LITERAL
    }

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
        self.tables
            .iter()
            .find(|dependency| dependency.schema == LITERAL && dependency.name == text)
            .map(|dependency| dependency.oid)
    }
}
