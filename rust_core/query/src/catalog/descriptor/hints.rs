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
    /// The mark of a table's last TRUNCATE, whose value each one changes.
    pub const TRUNCATED: &str = "TRUNCATED";
    /// The mark of the last rewrite that may have changed a column's values. Each one changes its value.
    pub const CONVERTED: &str = "CONVERTED";
    /// The mark of an unlogged table. It is as durable as any other, but is published only by name.
    pub const UNLOGGED: &str = "UNLOGGED";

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
        let found =
            self.hints.iter().find(|it| (it.of, it.column, &*it.name) == (of, column, name));
        found.map(|hint| hint.value.as_str())
    }

    /// Whether it was declared UNLOGGED.
    pub fn is_unlogged(&self) -> bool {
        self.hint((Hint::TABLE, 0), Hint::UNLOGGED).is_some()
    }

    /// The hints that are parameters, as in `WITH (name = value)`.
    pub fn parameters(&self, of: u32, column: u16) -> impl Iterator<Item = &Hint> {
        self.hints.iter().filter(move |it| {
            (it.of, it.column) == (of, column) && it.name.starts_with(char::is_lowercase)
        })
    }
}
