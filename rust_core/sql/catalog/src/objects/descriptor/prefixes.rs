//! The table options that bind keys of the Redis protocol to a table's rows.

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, never_omitted};
use phantom_base::{Error, Result, sqlstate};
use phantom_types::{Right, is_temporary};

use super::Table;
use crate::objects::Term;
use crate::objects::{CatalogSnapshot, FIRST_DATABASE};

/// The longest prefix, in bytes.
const PREFIX_BYTES_MAX: usize = 256;

/// The options `phantom.key_prefix` and `phantom.follow_prefix` of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct KeyPrefixes {
    /// Keys with this prefix are the table's rows.
    #[n(0)]
    pub key: Option<String>,
    /// Keys with this prefix disappear when their row changes.
    #[cbor(n(1), with = "never_omitted", has_nil)]
    pub follow: Option<String>,
}

cbor::record!(KeyPrefixes, 2);

impl KeyPrefixes {
    /// The options' names, in the order of the fields.
    pub const NAMES: [&str; 2] = ["phantom.key_prefix", "phantom.follow_prefix"];

    /// Whether neither option is set.
    pub fn is_empty(&self) -> bool {
        self.key.is_none() && self.follow.is_none()
    }

    /// The options that are set: name and prefix.
    pub fn options(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all = Self::NAMES.into_iter().zip([&self.key, &self.follow]);
        all.filter_map(|(name, prefix)| Some((name, prefix.as_deref()?)))
    }
}

impl CatalogSnapshot {
    /// Checks a new descriptor's prefixes, which `role` is about to commit in `database`.
    ///
    /// A prefix diverts the keys of all Redis clients, so setting one takes more than owning a table.
    ///
    /// # Errors
    /// `42501`, `42P16`, `22023` or `42710`, each naming the option.
    pub fn check_prefixes(&self, table: &Table, role: u32, database: u32) -> Result<()> {
        let old = self.table_by_oid(table.oid).map(|old| &old.prefixes);
        for (name, prefix) in table.prefixes.options() {
            let invalid = |why: &str| {
                let message = format!("table \"{}\" cannot have {name}", table.name);
                Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message).with_detail(why))
            };

            // These rules also apply when a table that already has the prefix is altered.
            if table.security.is_enabled && name == KeyPrefixes::NAMES[1] {
                return invalid(
                    "It has row security, and all roles share the values of such keys.",
                );
            }
            if table.primary_key.len() > 1 {
                return invalid("Its primary key has more than one column.");
            }

            // The other rules apply only to a new prefix.
            if old.is_some_and(|old| old.options().any(|option| option == (name, prefix))) {
                continue;
            }
            if database != FIRST_DATABASE || is_temporary(&table.schema) {
                return invalid(
                    "Only permanent tables of the first database can be bound to keys.",
                );
            }
            if prefix.is_empty() || prefix.len() > PREFIX_BYTES_MAX {
                let message = format!("{name} must have 1 to {PREFIX_BYTES_MAX} bytes");
                return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
            }

            let access = self.database().granted_access();
            if self.rights_of(role, &access, Right::OF_DATABASES) & Right::Create as u16 == 0 {
                let message = format!("permission denied to set {name}");
                return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message)
                    .with_hint("The CREATE privilege on the database is required."));
            }
            self.check_overlap(table, name, prefix)?;
        }
        Ok(())
    }

    /// Checks that no key could match both `prefix` and another prefix.
    fn check_overlap(&self, table: &Table, name: &str, prefix: &str) -> Result<()> {
        let others = self
            .tables_with(Term::KeyPrefixes)
            .map(|other| &**other)
            .filter(|other| other.oid != table.oid);
        for other in others.chain([table]) {
            for (option, taken) in other.prefixes.options() {
                let is_itself = other.oid == table.oid && option == name;
                if !is_itself && (taken.starts_with(prefix) || prefix.starts_with(taken)) {
                    let message = format!(
                        "{name} '{prefix}' overlaps {option} '{taken}' of table \"{}\"",
                        other.name
                    );
                    return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message).with_hint(
                        "Choose a prefix that neither begins nor extends another one.",
                    ));
                }
            }
        }
        Ok(())
    }
}
