//! Hints: storage parameters and statistics targets. They change no result, and are kept for the catalogs and
//! for dumps.

use minicbor::{Decode, Encode};

use super::Table;

/// A hint on a table, a column or an index.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Hint {
    /// `Hint::TABLE`, `Hint::PRIMARY_KEY`, or the OID of an index.
    #[n(0)]
    pub of: u32,
    /// The number of a column of the table, or 0.
    #[n(1)]
    pub column: u16,
    /// The name of a parameter, or one of the names in capitals below.
    #[n(2)]
    pub name: String,
    /// Its value.
    #[n(3)]
    pub value: String,
}

impl Hint {
    /// The option by which a view reads its tables as the current role.
    pub const INVOKER: &str = "security_invoker";
    /// The option of a view that keeps leaking conditions from the rows that it hides.
    pub const BARRIER: &str = "security_barrier";
    /// WITH CHECK OPTION of a view: `local` or `cascaded`.
    pub const CHECK_OPTION: &str = "check_option";
    /// The table itself.
    pub const TABLE: u32 = 0;
    /// The index of its primary key.
    pub const PRIMARY_KEY: u32 = 1;
    /// SET STATISTICS of a column.
    pub const STATISTICS: &str = "STATISTICS";
    /// SET STORAGE of a column, as the letter of `attstorage`.
    pub const STORAGE: &str = "STORAGE";
    /// SET COMPRESSION of a column, as the letter of `attcompression`.
    pub const COMPRESSION: &str = "COMPRESSION";
    /// CLUSTER ON an index.
    pub const CLUSTER: &str = "CLUSTER";
    /// REPLICA IDENTITY, as the letter of `relreplident`. The table has it, and so has the index of USING INDEX.
    pub const REPLICA_IDENTITY: &str = "REPLICA IDENTITY";
    /// The release level at which all entries of an index were computed.
    pub const LEVEL: &str = "LEVEL";
    /// The mark of a table's last TRUNCATE, whose value each one changes.
    pub const TRUNCATED: &str = "TRUNCATED";
    /// The mark of the last rewrite that may have changed a column's values. Each one changes its value.
    pub const CONVERTED: &str = "CONVERTED";
    /// The OID of the last partition that has left a table by DETACH CONCURRENTLY.
    pub const DETACHED: &str = "DETACHED";
    /// The mark of an unlogged table. Such a table is unlogged only by name: it is as durable as any other.
    pub const UNLOGGED: &str = "UNLOGGED";

    /// The mark of a table that CREATE TABLE AS is filling from the system catalogs. The catalogs omit the
    /// table meanwhile.
    pub const UNLISTED: &str = "UNLISTED";
    /// The mark of a column in the INCLUDE of the primary key, under which all columns are stored anyway.
    pub const INCLUDE: &str = "INCLUDE";
    /// The mark of a key constraint that a partition got from its parent. It stays after DETACH PARTITION.
    pub const COPIED_KEY: &str = "COPIED KEY";
    /// SET LOGGED or SET UNLOGGED of a sequence, as the letter of `relpersistence`.
    pub const PERSISTENCE: &str = "PERSISTENCE";

    /// The name that marks a typed table.
    pub fn of_type(oid: u32) -> String {
        format!("OF {oid}")
    }

    /// The name of SET STATISTICS of an index's column.
    pub fn key_statistics(number: i64) -> String {
        format!("{} {number}", Self::STATISTICS)
    }

    /// The name that marks an index which was made with ONLY, until a partition's index is attached to it.
    pub fn unattached(partition: u32) -> String {
        format!("UNATTACHED {partition}")
    }

    /// Reads the value of a Boolean parameter, which may be abbreviated.
    pub fn parse_bool(text: &str) -> Option<bool> {
        let text = text.to_ascii_lowercase();
        let begins = |word: &&str| word.starts_with(&text) && !matches!(&*text, "" | "o");
        let is_true = ["true", "yes", "on", "1"].iter().any(begins);
        (is_true || ["false", "no", "off", "0"].iter().any(begins)).then_some(is_true)
    }
}

impl Table {
    /// The value of a hint.
    pub fn hint(&self, (of, column): (u32, u16), name: &str) -> Option<&str> {
        let found = self
            .hints
            .iter()
            .find(|hint| (hint.of, hint.column, &*hint.name) == (of, column, name));
        found.map(|hint| hint.value.as_str())
    }

    /// The OID of its composite type, if it is a typed table.
    pub fn of_type(&self) -> Option<u32> {
        self.hints.iter().find_map(|hint| hint.name.strip_prefix("OF ")?.parse().ok())
    }

    /// The numbers of the columns in the INCLUDE of its primary key.
    pub fn included_in_key(&self) -> impl Iterator<Item = u16> {
        self.hints.iter().filter(|hint| hint.name == Hint::INCLUDE).map(|hint| hint.column)
    }

    /// Whether a column is in its primary key, or in that INCLUDE.
    pub fn is_in_key(&self, attnum: u16) -> bool {
        self.primary_key.contains(&attnum)
            || self.included_in_key().any(|included| included == attnum)
    }

    /// Whether it was declared UNLOGGED.
    pub fn is_unlogged(&self) -> bool {
        self.hint((Hint::TABLE, 0), Hint::UNLOGGED).is_some()
    }

    /// The hints that are parameters, as in `WITH (name = value)`.
    pub fn parameters(&self, of: u32, column: u16) -> impl Iterator<Item = &Hint> {
        self.hints.iter().filter(move |hint| {
            (hint.of, hint.column) == (of, column) && hint.name.starts_with(char::is_lowercase)
        })
    }
}
