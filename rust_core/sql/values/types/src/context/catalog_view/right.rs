//! Privileges on objects, with PostgreSQL's bits, letters and keywords.

/// A privilege, as one bit of a mask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// INSERT
    Insert = 1,
    /// SELECT
    Select = 2,
    /// UPDATE
    Update = 4,
    /// DELETE
    Delete = 8,
    /// TRUNCATE
    Truncate = 16,
    /// REFERENCES
    References = 32,
    /// TRIGGER
    Trigger = 64,
    /// EXECUTE
    Execute = 128,
    /// USAGE
    Usage = 256,
    /// CREATE
    Create = 512,
    /// TEMPORARY
    Temporary = 1024,
    /// CONNECT
    Connect = 2048,
    /// MAINTAIN, of PostgreSQL 17. An owner has it without a grant, and ALL does not include it.
    Maintain = 16384,
}

/// All privileges, in the order in which ACLs show them.
const ALL: [(Right, char, &str); 13] = [
    (Right::Insert, 'a', "INSERT"),
    (Right::Select, 'r', "SELECT"),
    (Right::Update, 'w', "UPDATE"),
    (Right::Delete, 'd', "DELETE"),
    (Right::Truncate, 'D', "TRUNCATE"),
    (Right::References, 'x', "REFERENCES"),
    (Right::Trigger, 't', "TRIGGER"),
    (Right::Execute, 'X', "EXECUTE"),
    (Right::Usage, 'U', "USAGE"),
    (Right::Create, 'C', "CREATE"),
    (Right::Temporary, 'T', "TEMPORARY"),
    (Right::Connect, 'c', "CONNECT"),
    (Right::Maintain, 'm', "MAINTAIN"),
];

impl Right {
    /// All privileges on a table.
    pub const OF_TABLES: u16 = 127;
    /// All privileges on a column.
    pub const OF_COLUMNS: u16 =
        Self::Insert as u16 | Self::Select as u16 | Self::Update as u16 | Self::References as u16;
    /// All privileges on a sequence.
    pub const OF_SEQUENCES: u16 = Self::Select as u16 | Self::Update as u16 | Self::Usage as u16;
    /// All privileges on a schema.
    pub const OF_SCHEMAS: u16 = Self::Usage as u16 | Self::Create as u16;
    /// All privileges on a database.
    pub const OF_DATABASES: u16 = Self::Create as u16 | Self::PUBLIC_DEFAULT;
    /// The default privileges of PUBLIC on a database.
    pub const PUBLIC_DEFAULT: u16 = Self::Temporary as u16 | Self::Connect as u16;

    /// The privilege with this keyword, ignoring case.
    pub fn named(name: &str) -> Option<Self> {
        let name = if name.eq_ignore_ascii_case("temp") { "temporary" } else { name };
        let found = ALL.iter().find(|(_, _, known)| known.eq_ignore_ascii_case(name));
        found.map(|(right, ..)| *right)
    }

    /// The keyword of the privilege with an ACL letter.
    pub fn name_of_letter(letter: char) -> Option<&'static str> {
        ALL.iter().find(|(_, known, _)| *known == letter).map(|(.., name)| *name)
    }

    /// The privileges in a mask, with their keywords.
    pub fn names(rights: u16) -> impl Iterator<Item = (Self, &'static str)> {
        let some = ALL.iter().filter(move |(right, ..)| rights & *right as u16 != 0);
        some.map(|(right, _, name)| (*right, *name))
    }

    /// The ACL letters of a mask, with `*` after each privilege that has the grant option.
    pub fn letters(rights: u16, options: u16) -> String {
        let mut letters = String::new();
        for (right, letter, _) in ALL {
            if rights & right as u16 != 0 {
                letters.push(letter);
            }
            if options & right as u16 != 0 {
                letters.push('*');
            }
        }
        letters
    }
}

/// The ways in which one role can belong to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipKind {
    /// Through memberships with any options, or as a superuser.
    Any,
    /// The same, where the last membership has the ADMIN option.
    Admin,
    /// Through one membership with the INHERIT option.
    DirectlyInherited,
    /// Through one membership with the SET option.
    DirectlySettable,
}
