//! `search_path`: the schemas in which unqualified names are resolved and tables are created.
//!
//! The session's temporary schema comes first unless it is listed. The system catalog precedes the
//! listed schemas in any case. Schemas that do not exist are skipped.

use phantom_base::sync::Arc;
use phantom_types::{TEMPORARY, is_temporary};

use super::Settings;

/// A session's temporary schema.
#[derive(Clone, Debug)]
pub(super) struct Temporary {
    /// Its name, which no other session ever has.
    pub schema: Arc<str>,
    /// Whether it may contain objects.
    pub is_used: bool,
}

impl Default for Temporary {
    fn default() -> Self {
        Self { schema: "pg_temp_0".into(), is_used: false }
    }
}

impl Temporary {
    /// The schema's name if it is in use, and so affects name resolution; otherwise empty.
    pub fn used(&self) -> &str {
        if self.is_used { &self.schema } else { "" }
    }
}

/// The effective search path.
#[derive(Clone, Debug, Default)]
pub(super) struct Path {
    pub schemas: Arc<[String]>,
    /// Whether the temporary schema comes first implicitly, because the setting does not list it.
    pub has_implicit_temporary: bool,
}

impl Settings {
    /// The schemas that `search_path` lists. New objects go into the first that exists.
    pub fn named_path(&self) -> &[String] {
        self.path.schemas.get(usize::from(self.path.has_implicit_temporary)..).unwrap_or_default()
    }

    /// The temporary schema, if the path does not list it, so that it precedes even the system
    /// schema.
    pub fn leading_schema(&self) -> Option<&str> {
        self.path.schemas.first().filter(|_| self.path.has_implicit_temporary).map(String::as_str)
    }

    /// Sets the name of the session's temporary schema.
    pub fn keep_temporary_in(&mut self, schema: Arc<str>) {
        self.temporary = Temporary { schema, is_used: false };
        self.read_path();
    }

    /// Records that the session has created a temporary table, or is about to.
    pub fn use_temporary(&mut self) {
        self.temporary.is_used = true;
        self.read_path();
    }

    /// The name of the session's temporary schema.
    pub fn temporary_schema(&self) -> &Arc<str> {
        &self.temporary.schema
    }

    /// Whether the session may have temporary tables.
    pub fn uses_temporary(&self) -> bool {
        self.temporary.is_used
    }
}

/// Parses a value of `search_path`. `"$user"` is the schema named after the role. The temporary
/// schemas of other sessions are skipped.
pub(super) fn schemas(value: &str, user: &str, temporary: &Temporary) -> Path {
    let temporary_schema = &*temporary.schema;
    let expand = |name: String| match name.as_str() {
        "$user" => user.to_owned(),
        TEMPORARY => temporary_schema.to_owned(),
        _ => name,
    };
    let names = path_names(value).unwrap_or_default().into_iter().map(expand);
    let mut names: Vec<String> =
        names.filter(|schema| schema == temporary_schema || !is_temporary(schema)).collect();
    let is_led = temporary.is_used && !names.iter().any(|name| name == temporary_schema);
    if is_led {
        names.insert(0, temporary_schema.to_owned());
    }
    Path { schemas: names.into(), has_implicit_temporary: is_led }
}

/// Splits a list of names as PostgreSQL's `SplitIdentifierString` does; `None` if it is malformed.
pub(super) fn path_names(value: &str) -> Option<Vec<String>> {
    let mut names = Vec::new();
    let mut rest = value.trim_start();
    if rest.is_empty() {
        return Some(names);
    }
    loop {
        let name;
        (name, rest) = if let Some(quoted) = rest.strip_prefix('"') {
            quoted_name(quoted)?
        } else {
            let end = rest.find(|c: char| c == ',' || c.is_ascii_whitespace());
            let (name, rest) = rest.split_at(end.unwrap_or(rest.len()));
            if name.is_empty() {
                return None;
            }
            (name.to_ascii_lowercase(), rest)
        };
        names.push(name);
        rest = rest.trim_start();
        match rest.strip_prefix(',') {
            Some(next) => rest = next.trim_start(),
            None if rest.is_empty() => return Some(names),
            None => return None,
        }
    }
}

/// Parses a quoted name up to its closing quote, and returns it with the rest. A doubled quote
/// stands for one.
fn quoted_name(text: &str) -> Option<(String, &str)> {
    let (mut name, mut rest) = (String::new(), text);
    loop {
        let (head, tail) = rest.split_once('"')?;
        name.push_str(head);
        match tail.strip_prefix('"') {
            Some(more) => {
                name.push('"');
                rest = more;
            }
            None => return Some((name, tail)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_read_as_postgresql_reads_it() {
        let names = |value| path_names(value).map(|names| names.join("|"));
        assert_eq!(names("\"$user\", public"), Some("$user|public".into()));
        assert_eq!(names(" A , \"B c\"\"d\" "), Some("a|B c\"d".into()));
        assert_eq!(names("\"\""), Some(String::new()));
        assert_eq!(names(""), Some(String::new()));
        for bad in ["a b", "a,", ",a", "\"a", "a,,b"] {
            assert_eq!(names(bad), None, "{bad}");
        }
    }

    #[test]
    fn a_role_has_a_schema_of_its_own() {
        let schemas = |value| schemas(value, "alice", &Temporary::default()).schemas;
        assert_eq!(*schemas("\"$user\", public"), ["alice", "public"]);
        assert_eq!(schemas("").len(), 0);
    }

    #[test]
    fn temporary_tables_come_first_unless_the_path_says_where() {
        let mut own = Temporary { schema: "pg_temp_1_2_3".into(), is_used: false };
        let path = |value, own: &Temporary| {
            let Path { schemas, has_implicit_temporary: is_led } = schemas(value, "alice", own);
            (schemas.join(" "), is_led)
        };
        assert_eq!(path("public", &own), ("public".into(), false), "there are none");
        assert_eq!(path("pg_temp", &own), ("pg_temp_1_2_3".into(), false), "one can be made there");
        own.is_used = true;
        assert_eq!(path("public", &own), ("pg_temp_1_2_3 public".into(), true));
        assert_eq!(path("public, pg_temp", &own), ("public pg_temp_1_2_3".into(), false));
        assert_eq!(
            path("pg_temp_4_5_6", &own),
            ("pg_temp_1_2_3".into(), true),
            "another session's"
        );
    }
}
