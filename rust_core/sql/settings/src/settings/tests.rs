//! Tests of setting, showing and resetting values.

use phantom_types::DateOutput;

use super::*;

#[test]
fn thirteen_settings_are_reported() {
    let settings = Settings::new("postgres");
    assert_eq!(settings.reported().len(), 13);
    assert_eq!(settings.show("session_authorization"), Ok("postgres".into()));
}

#[test]
fn units_are_read_and_printed() {
    let mut settings = Settings::new("postgres");
    settings.set("statement_timeout", Some("90s")).expect("valid");
    assert_eq!(settings.statement_timeout_ms(), 90_000);
    assert_eq!(settings.show("STATEMENT_TIMEOUT"), Ok("90s".into()));
    settings.set("work_mem", Some("8MB")).expect("valid");
    assert_eq!(settings.show("work_mem"), Ok("8MB".into()));
    assert!(settings.set("work_mem", Some("1")).is_err(), "below the range");
    settings.set("statement_timeout", None).expect("valid");
    assert_eq!(settings.statement_timeout_ms(), 0);
}

#[test]
fn numbers_are_read_as_postgresql_reads_them() {
    let mut settings = Settings::new("postgres");
    for (value, wanted) in [
        ("600us", 1),
        ("0.4", 0),
        ("1.5", 2),
        (" 1.7 min ", 102_000),
        ("0x10", 16),
        ("010", 8),
        ("1e3", 1_000),
        (".5s", 500),
        ("1e1 s", 10_000),
        ("2147483647", 2_147_483_647),
    ] {
        settings.set("statement_timeout", Some(value)).expect(value);
        assert_eq!(settings.statement_timeout_ms(), wanted, "{value}");
    }
    for bad in ["", "s", "1 fortnight", "--1", "-1", "2147483648", "99999999999999999999", "e3"] {
        let error = settings.set("statement_timeout", Some(bad)).expect_err(bad);
        assert_eq!(error.sqlstate, sqlstate::INVALID_PARAMETER_VALUE, "{bad}");
    }
}

#[test]
fn modes_of_a_transaction_begin_with_the_defaults_and_end_with_it() {
    let mut settings = Settings::new("postgres");
    let shown = |settings: &Settings| settings.show("transaction_read_only");
    settings.set("default_transaction_read_only", Some("on")).expect("valid");
    assert_eq!(shown(&settings), Ok("off".into()), "the transaction has begun before");
    settings.begin_transaction();
    assert_eq!((shown(&settings), settings.is_read_only()), (Ok("on".into()), true));
    settings.set("transaction_read_only", Some("off")).expect("valid");
    assert!(!settings.is_read_only());
    settings.begin_transaction();
    assert!(settings.is_read_only());
}

#[test]
fn a_local_setting_ends_with_its_transaction() {
    let mut settings = Settings::new("postgres");
    let shown = |settings: &Settings| settings.show("work_mem").expect("known");
    settings.set_local("work_mem", Some("8MB")).expect("valid");
    settings.set_local("app.user", Some("7")).expect("valid");
    assert_eq!(shown(&settings), "8MB");
    settings.end_transaction();
    assert_eq!((shown(&settings), settings.show("app.user")), ("4MB".into(), Ok(String::new())));
    settings.set_local("work_mem", Some("8MB")).expect("valid");
    settings.set("work_mem", Some("9MB")).expect("valid");
    settings.set_local("work_mem", Some("10MB")).expect("valid");
    assert_eq!(shown(&settings), "10MB");
    settings.end_transaction();
    assert_eq!(shown(&settings), "9MB");
    settings.set_local("DateStyle", Some("German")).expect("valid");
    assert_eq!(settings.format().date_output, DateOutput::German);
    settings.end_transaction();
    assert_eq!(settings.format().date_output, DateOutput::Iso);
}

#[test]
fn some_modes_are_set_before_the_first_query() {
    let mut settings = Settings::new("postgres");
    settings.begin_transaction();
    settings.set("transaction_read_only", Some("on")).expect("before");
    settings.begin_query(false);
    for (name, value) in [
        ("transaction_read_only", "off"),
        ("transaction_isolation", "read uncommitted"),
        ("transaction_deferrable", "off"),
    ] {
        let error = settings.set(name, Some(value)).expect_err("late");
        assert_eq!(error.sqlstate, sqlstate::ACTIVE_SQL_TRANSACTION, "{name}");
    }
    settings.set("transaction_read_only", Some("on")).expect("no change");
    settings.set("transaction_isolation", Some("read committed")).expect("no change");
    settings.set("transaction_deferrable", None).expect("a RESET");
    settings.begin_transaction();
    settings.set("transaction_deferrable", Some("on")).expect("before");
}

#[test]
fn a_transaction_has_its_idempotency_key_before_it_writes() {
    let mut settings = Settings::new("postgres");
    let name = "phantom.idempotency_key";
    settings.begin_transaction();
    settings.begin_query(false);
    settings.set_local(name, Some("order 7")).expect("it has only read");
    assert_eq!(settings.idempotency_key().map(|key| &**key), Some("order 7"));
    settings.begin_query(true);
    let error = settings.set_local(name, Some("order 8")).expect_err("it has written");
    assert_eq!(error.sqlstate, sqlstate::ACTIVE_SQL_TRANSACTION);
    settings.end_transaction();
    assert_eq!((settings.idempotency_key(), settings.show(name)), (None, Ok(String::new())));
    settings.begin_transaction();
    let error = settings.set(name, Some(&"x".repeat(65))).expect_err("it is too long");
    assert_eq!(error.sqlstate, sqlstate::INVALID_PARAMETER_VALUE);
    settings.set(name, Some(&"x".repeat(64))).expect("it is not");
}

#[test]
fn a_setting_that_only_postgresql_has_is_not_unknown() {
    let mut settings = Settings::new("postgres");
    for name in ["shared_buffers", "Bgwriter_Delay"] {
        let error = settings.set(name, Some("1")).expect_err("absent");
        assert_eq!(error.sqlstate, sqlstate::FEATURE_NOT_SUPPORTED, "{name}");
    }
    for name in ["a.1b", "a b.c", ".a", "a.", "a..b"] {
        let error = settings.set(name, Some("1")).expect_err("no name");
        assert_eq!(error.sqlstate, sqlstate::INVALID_NAME, "{name}");
    }
    settings.set("app.user_id", Some("7")).expect("a name");
}

#[test]
fn a_switch_without_another_side_stays_off() {
    let mut settings = Settings::new("postgres");
    settings.set("default_with_oids", Some("false")).expect("it is off");
    let error = settings.set("default_with_oids", Some("true")).expect_err("absent");
    assert_eq!(error.sqlstate, sqlstate::FEATURE_NOT_SUPPORTED);
    assert_eq!(settings.show("default_with_oids"), Ok("off".into()));
}

#[test]
fn settings_that_would_change_results_are_refused() {
    let mut settings = Settings::new("postgres");
    let code = |result: Result<()>| result.expect_err("refused").sqlstate;
    assert_eq!(
        code(settings.set("client_encoding", Some("EUC_JP"))),
        sqlstate::FEATURE_NOT_SUPPORTED
    );
    assert_eq!(code(settings.set("nonsense", Some("1"))), sqlstate::UNDEFINED_OBJECT);
    assert_eq!(
        code(settings.set("server_version", Some("1"))),
        sqlstate::CANT_CHANGE_RUNTIME_PARAM
    );
    assert_eq!(code(settings.set("DateStyle", Some("odd"))), sqlstate::INVALID_PARAMETER_VALUE);
    for name in ["utf-8", "'UTF-8'", "Unicode"] {
        settings.set("client_encoding", Some(name)).expect("the one there is");
    }
}

#[test]
fn reset_goes_back_to_the_startup_packet() {
    let mut settings = Settings::new("postgres");
    settings.set_at_startup("application_name", "psql").expect("valid");
    settings.set("application_name", Some("other")).expect("valid");
    settings.set("DateStyle", Some("German, DMY")).expect("valid");
    assert_eq!(settings.format().date_output, DateOutput::German);
    settings.reset_all();
    assert_eq!(settings.show("application_name"), Ok("psql".into()));
    assert_eq!(settings.show("datestyle"), Ok("ISO, MDY".into()));
}
