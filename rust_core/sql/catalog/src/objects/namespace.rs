//! An SQL schema. As in PostgreSQL it is called a namespace, to avoid confusion with a *schema
//! change*.

use super::Access;
use super::distribution::check_home;
use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, never_omitted};

/// The colocation set of the catalog, which is also that of objects without rows.
pub const CATALOG_SET: u32 = 1;

/// A user-created schema. The built-in ones (`phantom_types::SCHEMAS`) exist without a descriptor,
/// but a descriptor for `public` overrides its defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Namespace {
    /// Its OID; never reused.
    #[n(1)]
    pub oid: u32,
    /// Incremented by each change.
    #[n(2)]
    pub version: u32,
    /// Its name.
    #[n(7)]
    pub name: String,
    /// The text of COMMENT ON.
    #[n(8)]
    pub comment: Option<String>,
    /// Records that the built-in schema `public` was dropped, until it is created again.
    #[n(9)]
    pub is_dropped: bool,
    /// Its owner and grants; `None` means the built-in defaults.
    #[cbor(n(10), with = "never_omitted", has_nil)]
    pub access: Option<Access>,
    /// The database of a temporary schema, unless an earlier release created it.
    #[n(11)]
    pub database: Option<u32>,
    /// The set that holds its new tables.
    #[n(12)]
    pub home: Option<u32>,
}

cbor::record!(Namespace, 11.., |namespace: &Namespace| check_home(namespace.home));
