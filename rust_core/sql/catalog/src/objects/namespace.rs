//! An SQL schema. As in PostgreSQL it is called a namespace, to avoid confusion with a *schema
//! change*.

use minicbor::decode::Error as DecodeError;
use minicbor::{Decoder, Encoder};

use super::Access;
use super::descriptor::{counted, skip};
use super::distribution::read_home;

/// The colocation set of the catalog, which is also that of objects without rows.
pub const CATALOG_SET: u32 = 1;

/// A user-created schema. The built-in ones (`phantom_types::SCHEMAS`) exist without a descriptor,
/// but a descriptor for `public` overrides its defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Namespace {
    /// Its OID; never reused.
    pub oid: u32,
    /// Incremented by each change.
    pub version: u32,
    /// Its name.
    pub name: String,
    /// The text of COMMENT ON.
    pub comment: Option<String>,
    /// Records that the built-in schema `public` was dropped, until it is created again.
    pub is_dropped: bool,
    /// Its owner and grants; `None` means the built-in defaults.
    pub access: Option<Access>,
    /// The database of a temporary schema, unless an earlier release created it.
    pub database: Option<u32>,
    /// The set that holds its new tables.
    pub home: Option<u32>,
}

impl Namespace {
    /// The number of CBOR fields after those that all objects have.
    const OWN_FIELDS: u64 = 3;

    pub(super) fn write(
        &self,
        out: &mut Encoder<&mut Vec<u8>>,
    ) -> Result<(), minicbor::encode::Error<std::convert::Infallible>> {
        let appended = if self.home.is_some() { 2 } else { u64::from(self.database.is_some()) };
        let fields = 8 + Self::OWN_FIELDS + appended;
        out.array(fields)?.u32(1)?.u32(self.oid)?.u32(self.version)?.u32(0)?;
        out.u32(CATALOG_SET)?.u8(super::object::NAMESPACE)?.str("")?.str(&self.name)?;
        match &self.comment {
            Some(comment) => out.str(comment)?,
            None => out.null()?,
        };
        out.bool(self.is_dropped)?.encode(&self.access)?;
        (0..appended)
            .zip([self.database, self.home])
            .try_for_each(|(_, it)| out.encode(it).map(drop))
    }

    pub(super) fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let fields = counted(input)?;
        if fields < 8 + Self::OWN_FIELDS {
            return Err(DecodeError::message("schema has too few fields"));
        }
        input.skip()?;
        let (oid, version) = (input.u32()?, input.u32()?);
        skip(input, 7, 3)?;
        let name = input.str()?.to_owned();
        let comment = match input.datatype()? {
            minicbor::data::Type::Null => {
                input.null()?;
                None
            }
            _ => Some(input.str()?.to_owned()),
        };
        let is_dropped = input.bool()?;
        let access = input.decode()?;
        let database =
            (fields > 8 + Self::OWN_FIELDS).then(|| input.decode()).transpose()?.flatten();
        let home = (fields > 9 + Self::OWN_FIELDS).then(|| read_home(input)).transpose()?;
        skip(input, fields, 10 + Self::OWN_FIELDS)?;
        Ok(Self { oid, version, name, comment, is_dropped, access, database, home })
    }
}
