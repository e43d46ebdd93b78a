//! Script tests of the state machines above replication: blocks of commands, `----`, and their
//! expected output. The file's name is the claim.
//!
//! `REWRITE=1 cargo test --workspace scripts` regenerates the output; review the diff like
//! code. Each machine's module lists its commands.

use std::fmt::Write as _;
use std::path::Path;

use phantom_base::sync::Arc;
use phantom_binder::bind;
use phantom_catalog::{CatalogSnapshot, Collation, Column, Table};
use phantom_functions::catalog::default_format;
use phantom_memory::Meter;
use phantom_settings::Settings;
use phantom_statement::{Body, Planned};
use phantom_types::{EvalContext, TypeId};

/// The state machine that a script drives.
pub(crate) trait Scene {
    /// The initial state.
    fn new() -> Self;
    /// Runs a command, appending its output to `seen`.
    fn run(&mut self, words: &[&str], seen: &mut Vec<String>);
}

fn answer<S: Scene>(text: &str) -> String {
    let (mut scene, mut seen) = (S::new(), Vec::new());
    let mut out = String::new();
    let mut in_answer = false;
    for line in text.lines() {
        if in_answer {
            in_answer = !line.is_empty();
        } else if line == "----" {
            in_answer = true;
            out.push_str("----\n");
            for printed in seen.drain(..) {
                writeln!(out, "{printed}").expect("a string");
            }
            out.push('\n');
        } else if !line.is_empty() {
            writeln!(out, "{line}").expect("a string");
            if !line.starts_with('#') {
                let words: Vec<&str> = line.split_whitespace().collect();
                let run = std::panic::AssertUnwindSafe(|| scene.run(&words, &mut seen));
                assert!(
                    std::panic::catch_unwind(run).is_ok(),
                    "the script ends in a panic:\n{out}{seen:#?}"
                );
            }
        }
    }
    while out.ends_with("\n\n") {
        out.pop();
    }
    out
}

#[allow(clippy::disallowed_methods, reason = "scripts are read from the source tree")]
pub(crate) fn scripts_of<S: Scene>(at_least: usize) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let files = std::fs::read_dir(folder).expect("the folder of scripts");
    let mut paths: Vec<_> = files.map(|file| file.expect("a script").path()).collect();
    paths.sort();
    assert!(paths.len() >= at_least, "only {} scripts", paths.len());
    let rewrite = std::env::var_os("REWRITE").is_some();
    let mut wrong = Vec::new();
    for path in paths {
        let text = std::fs::read_to_string(&path).expect("a script");
        let answered = answer::<S>(&text);
        if rewrite {
            std::fs::write(&path, answered).expect("the script is writable");
        } else if answered != text {
            let differs = text.lines().zip(answered.lines()).find(|(was, is)| was != is);
            wrong.push((path, differs.map(|(was, is)| (was.to_owned(), is.to_owned()))));
        }
    }
    assert!(wrong.is_empty(), "answers differ (expected, got): {wrong:#?}");
}

/// The table of all scripts: `t (k int4 PRIMARY KEY, v int4)`.
pub(crate) fn table() -> Table {
    let column = |name: &str| Column {
        name: name.into(),
        ty: TypeId::INT4,
        typmod: -1,
        not_null: name == "k",
        collation: Collation::Default,
        default: None,
        missing: None,
        is_dropped: false,
        generated: None,
        domain: None,
    };
    Table {
        oid: 16_400,
        version: 1,
        storage_id: 16_400,
        colocation: 1,
        schema: "public".into(),
        name: "t".into(),
        columns: vec![column("k"), column("v")],
        primary_key: vec![1],
        primary_key_name: "t_pkey".into(),
        ..Table::default()
    }
}

/// The version in which the table has no primary key.
pub(crate) const KEYLESS: u32 = 99;

/// A version of the table.
pub(crate) fn table_of(version: u32) -> Table {
    let primary_key = if version == KEYLESS { Vec::new() } else { table().primary_key };
    Table { version, primary_key, ..table() }
}

pub(crate) fn eval() -> EvalContext {
    EvalContext {
        transaction_time: 0,
        statement_time: 0,
        format: Arc::new(default_format()),
        database: Arc::from("postgres"),
        server_version: Arc::from("x"),
        meter: Meter::default(),
        volatile_state: phantom_types::VolatileState::default(),
    }
}

/// A statement, bound to a version of the table.
pub(crate) fn bound(text: &str, version: u32) -> Arc<Planned> {
    let table = table_of(version);
    let catalog = CatalogSnapshot::default().with(1, vec![(table.oid, Some(table))]);
    let (settings, eval) = (Settings::new("postgres"), eval());
    let context = bind::SessionContext {
        catalog: &catalog,
        settings: &settings,
        role: "postgres",
        eval: &eval,
        session: None,
        ddl: phantom_ddl::bind_ddl,
    };
    match bind::prepare(text, &[], context).expect("a statement").body {
        Body::Query(planned) => planned,
        _ => panic!("{text} is not a query"),
    }
}

/// The number in words like `flow=7`.
pub(crate) fn named(words: &[&str], name: &str) -> Option<u64> {
    let found = words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
    found.map(|number| number.parse().expect("a number"))
}

/// Parses the word at index `at` as a number.
pub(crate) fn number(words: &[&str], at: usize) -> u64 {
    words.get(at).and_then(|word| word.parse().ok()).unwrap_or_else(|| panic!("{words:?}"))
}
