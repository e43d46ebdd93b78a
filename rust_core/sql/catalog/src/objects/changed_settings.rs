//! Predicts the settings that the text of a routine changes.
//!
//! A body is bound only when it runs, so this search goes by words, also inside the strings of EXECUTE. It may find too
//! many settings, which only costs time. It misses a command that is put together at run time.

use phantom_base::Set;

/// The words after which a statement may begin.
const OPENING_WORDS: [&str; 4] = ["begin", "else", "loop", "then"];

/// The names of some settings, in lower case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangedSettings {
    names: Set<String>,
    /// The known beginnings of computed names. An empty one stands for any setting.
    prefixes: Set<String>,
    /// Whether a text takes a name from a variable. That stands for any custom setting.
    pub has_variable_name: bool,
}

impl ChangedSettings {
    /// The settings that a text changes by itself.
    pub fn of_text(text: &str) -> Self {
        let mut changed = Self::default();
        changed.add_text(text);
        changed
    }

    /// Whether the set has no setting.
    pub fn is_empty(&self) -> bool {
        self.names.is_empty() && self.prefixes.is_empty() && !self.has_variable_name
    }

    /// Whether the set includes the setting with a lower-case name.
    pub fn contains(&self, name: &str) -> bool {
        self.names.contains(name)
            || self.prefixes.iter().any(|prefix| name.starts_with(prefix))
            || self.has_variable_name && is_custom(name)
    }

    /// Whether the code in a text may depend on a setting of this set. Only custom settings have to be read
    /// by name.
    pub fn may_affect(&self, text: &str) -> bool {
        let text = text.to_ascii_lowercase();
        let mut read = Self::default();
        read.add_calls(&text, "current_setting");
        let mut all = self.names.iter().chain(&self.prefixes);
        all.any(|name| !is_custom(name) || text.contains(name) || read.contains(name))
            || self.has_variable_name && !read.is_empty()
    }

    /// Adds one setting, or any if its name is unknown.
    pub fn add(&mut self, name: Option<&str>) {
        let Some(name) = name.map(str::to_ascii_lowercase) else {
            self.prefixes.insert(String::new());
            return;
        };
        if matches!(name.as_str(), "role" | "session_authorization") {
            self.names.extend(["role", "is_superuser"].map(str::to_owned));
        }
        self.names.insert(name);
    }

    /// Adds the settings of another set.
    pub fn extend(&mut self, other: Self) {
        self.names.extend(other.names);
        self.prefixes.extend(other.prefixes);
        self.has_variable_name |= other.has_variable_name;
    }

    /// Adds the settings that a text changes by itself.
    pub fn add_text(&mut self, text: &str) {
        let text = text.to_ascii_lowercase();
        self.add_calls(&text, "set_config");
        if text.contains("set_limit") {
            self.add(Some("pg_trgm.similarity_threshold"));
        }

        let lines = text.lines().map(|line| line.split_once("--").map_or(line, |(code, _)| code));
        let code = lines.collect::<Vec<_>>().join("\n");
        for (at, word) in code.match_indices("set") {
            let before = code[..at].strip_suffix("re").unwrap_or(&code[..at]).trim_end();
            let after = &code[at + word.len()..];
            let begins_statement = before.is_empty()
                || before.ends_with([';', '\'', '$', '/'])
                || OPENING_WORDS.iter().any(|word| before.ends_with(word));
            if begins_statement && after.starts_with(char::is_whitespace) {
                self.add_command(after);
            }
        }
    }

    /// Adds the first argument of each call of a function.
    fn add_calls(&mut self, text: &str, function: &str) {
        for after in text.split(function).skip(1) {
            let Some(arguments) = after.trim_start().strip_prefix('(') else { continue };
            let Some(literal) = arguments.trim_start().strip_prefix('\'') else {
                self.has_variable_name = true;
                continue;
            };
            let (name, rest) = split_name(literal.trim_start_matches('\''));
            let rest = rest.trim_start_matches('\'').trim_start_matches("::text");
            if rest.trim_start().starts_with([',', ')']) {
                self.add(Some(name));
            } else {
                self.prefixes.insert(name.to_owned());
            }
        }
    }

    /// Adds the setting that follows SET or RESET.
    fn add_command(&mut self, text: &str) {
        let (mut name, mut rest) = split_name(text.trim_start());
        while matches!(name, "local" | "session") {
            (name, rest) = split_name(rest.trim_start());
        }
        match name.replace('"', "").as_str() {
            "" | "constraints" | "transaction" => {}
            "all" => self.add(None),
            "authorization" => self.add(Some("session_authorization")),
            "schema" => self.add(Some("search_path")),
            "time" => self.add(Some("timezone")),
            name if rest.starts_with(['%', '\'']) => {
                self.add(Some(name));
                self.prefixes.insert(name.to_owned());
            }
            name => self.add(Some(name)),
        }
    }
}

fn is_custom(name: &str) -> bool {
    name.contains('.') && !name.starts_with("pg_trgm.") && !name.starts_with("phantom.")
}

/// The name of a setting at the start of a text, and the rest.
fn split_name(text: &str) -> (&str, &str) {
    let end = text.find(|character: char| {
        !character.is_alphanumeric() && !matches!(character, '_' | '.' | '"')
    });
    text.split_at(end.unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::ChangedSettings;

    #[test]
    fn each_form_of_a_change_names_its_setting() {
        for (text, name) in [
            ("BEGIN PERFORM set_config ( 'App.User', v, true); END", "app.user"),
            ("SELECT set_config('app.' || $1, $2, true)", "app.user"),
            ("SELECT set_config($1, $2, true)", "app.user"),
            ("BEGIN -- the zone\n SET LOCAL TIME ZONE 'UTC'; END", "timezone"),
            ("BEGIN x := 1; RESET \"app.user\"; END", "app.user"),
            ("EXECUTE format('SET SESSION AUTHORIZATION %I', who)", "role"),
            ("EXECUTE format('SET app.%s = 1', key)", "app.user"),
        ] {
            let changed = ChangedSettings::of_text(text);
            assert!(changed.contains(name) && !changed.contains("search_path"), "{text}");
        }
    }

    #[test]
    fn an_update_changes_no_setting() {
        let text =
            "BEGIN UPDATE users\n SET role = 'é'; settled := 1; SET CONSTRAINTS ALL DEFERRED; END";
        assert!(ChangedSettings::of_text(text).is_empty());
    }
}
