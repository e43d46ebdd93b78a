//! A session's settings: names, types, ranges, defaults and effects.
//!
//! A setting is either *in effect* or only *recorded*. Recorded settings are stored and shown
//! because clients set them, and cannot affect results: planner switches, memory hints, timeouts of
//! absent features. An unsupported value that would affect results is refused.

use std::sync::LazyLock;

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Severity, Timestamp, sqlstate};
use phantom_catalog::{Database, FIRST_DATABASE};
use phantom_functions::catalog::default_format;
use phantom_types::{BytesOutput, CatalogView, IntervalOutput, Locales, SessionFormat, TimeZone};

mod constraints;
mod descriptions;
mod encoding;
mod freshness;
mod known;
mod modes;
mod networks;
mod path;
mod roles;
mod routines;
mod value;

pub use constraints::Constraints;
pub use descriptions::description;
pub use encoding::Encoding;
pub use freshness::Freshness;
use freshness::Reads;
pub use known::{CLUSTER_SETTINGS, facts, is_foreign};
use known::{IDEMPOTENCY_KEY, MAX_CONNECTIONS, SETTINGS, SettingKind, find};
pub use modes::READ_LISTENER_HINT;
use modes::{Modes, TransactionProgress};
pub use networks::{LOGIN_FROM, Networks};
use path::{Path, Temporary};
pub use routines::SavedSettings;
use routines::{REPLICATION_ROLE, SUPERUSER_SETTINGS};
use value::{date_style, printed};

/// The version of PostgreSQL whose behaviour this server has.
pub const POSTGRES_VERSION: &str = "15.14";
/// PhantomDB's own version.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The settings that change how values are read, compared and shown.
pub const FORMATS: [&str; 14] = [
    known::REPORTED_VERSION,
    "datestyle",
    "timezone",
    "extra_float_digits",
    "intervalstyle",
    "bytea_output",
    "quote_all_identifiers",
    "lc_numeric",
    "lc_time",
    "lc_monetary",
    known::TEXT_CONFIG,
    known::THRESHOLDS[0],
    known::THRESHOLDS[1],
    known::THRESHOLDS[2],
];

/// The value of `server_version`.
pub fn server_version() -> String {
    format!("{POSTGRES_VERSION} (PhantomDB {VERSION})")
}

/// The result of `version()`.
pub fn version_text() -> Arc<str> {
    static TEXT: LazyLock<Arc<str>> = LazyLock::new(|| {
        format!("PostgreSQL {} on {}-linux, 64-bit", server_version(), std::env::consts::ARCH)
            .into()
    });
    Arc::clone(&TEXT)
}

/// The settings of one session.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Values that differ from the built-in defaults, by lower-case name. Copies share them until one changes.
    values: Arc<Map<String, String>>,
    /// The values of the startup packet, which RESET returns to.
    startup: Arc<Map<String, String>>,
    /// The formatting settings, already parsed.
    format: Arc<SessionFormat>,
    /// The cached result of `read_format_key`.
    format_key: std::sync::OnceLock<Arc<str>>,
    /// The settings that every statement reads, already parsed.
    timeouts: Timeouts,
    idempotency_key: Option<Arc<str>>,
    reads: Reads,
    /// The search path. Its schemas need not exist.
    path: Path,
    temporary: Temporary,
    /// The name of the session's database, and its OID unless it is the initial one.
    database: (Arc<str>, Option<u32>),
    /// The session state that name resolution depends on, as text.
    names_rest_on: Arc<str>,
    /// The version of the catalog in which the role was last looked up.
    catalog_version: u64,
    transaction: Modes,
    /// The modes that the next transaction starts with.
    modes: Modes,
    /// The values to restore when the transaction ends, if SET LOCAL changed any.
    session_values: Option<Arc<Map<String, String>>>,

    /// The node's limit of sessions.
    sessions_max: usize,
    /// The number of SECURITY DEFINER routines that are running.
    definer_depth: u32,
    /// The values outside the first of those routines, which `role` and `is_superuser` go on showing.
    callers_values: Option<Arc<Map<String, String>>>,
    /// How often SET without LOCAL has changed each setting while `session_values` was set.
    session_changes: Map<String, u64>,
    /// See `enter_restricted`.
    is_restricted: bool,
    /// Whether the session has called `setseed`. No rollback undoes that.
    is_seeded: bool,
}

/// A transaction isolation level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Isolation {
    /// Each statement sees what was committed before it.
    ReadCommitted,
    /// All statements see one snapshot.
    RepeatableRead,
    /// As if there were no other transactions at the same time.
    Serializable,
}

impl Isolation {
    /// Whether each statement of a transaction takes its own snapshot.
    pub fn is_read_committed(self) -> bool {
        self == Self::ReadCommitted
    }
}

/// The session's timeouts in milliseconds; 0 disables one.
#[derive(Clone, Copy, Debug, Default)]
struct Timeouts {
    statement: u64,
    lock: u64,
    idle_session: u64,
    idle_in_transaction: u64,
    transaction: u64,
}

/// The values that remain of `given` after RESET ALL.
fn after_reset(
    given: &Map<String, String>,
    startup: &Map<String, String>,
) -> Arc<Map<String, String>> {
    let mut values = startup.clone();
    values.remove("role");
    for (name, value) in given {
        if roles::is_role_setting(name) {
            // Only a RESET that names a role setting resets it.
            values.insert(name.clone(), value.clone());
        } else if find(name).is_none() {
            // A custom setting stays defined once it has been set.
            values.entry(name.clone()).or_default();
        }
    }
    Arc::new(values)
}

impl Settings {
    /// The settings of a new session of a role.
    pub fn new(role: &str) -> Self {
        let mut values = Map::new();
        values.insert("server_version".into(), server_version());
        values.insert("session_authorization".into(), role.to_owned());
        let values = Arc::new(values);
        let mut settings = Self {
            startup: values.clone(),
            values,
            format: Arc::new(default_format()),
            format_key: std::sync::OnceLock::new(),
            timeouts: Timeouts::default(),
            idempotency_key: None,
            reads: Reads::default(),
            path: Path::default(),
            temporary: Temporary::default(),
            database: (Database::first_name(), None),
            catalog_version: 0,
            names_rest_on: Arc::default(),
            transaction: Modes::default(),
            modes: Modes::default(),
            session_values: None,

            sessions_max: 0,
            definer_depth: 0,
            callers_values: None,
            session_changes: Map::new(),
            is_restricted: false,
            is_seeded: false,
        };
        settings.read_path();
        settings
    }

    /// The value of a setting, as SHOW prints it.
    ///
    /// # Errors
    /// `42704` for an unknown name.
    pub fn show(&self, name: &str) -> Result<String> {
        let lower = name.to_ascii_lowercase();
        if let Some(value) = self.transaction.show(&lower) {
            return Ok(value);
        }
        match lower.as_str() {
            MAX_CONNECTIONS => return Ok(self.sessions_max.to_string()),
            "server_version" if self.reports_17() => {
                return Ok(format!("17.0 (PhantomDB {VERSION})"));
            }
            "server_version_num" if self.reports_17() => return Ok("170000".to_owned()),
            _ => {}
        }
        let is_of_caller = matches!(lower.as_str(), "role" | "is_superuser");
        let values = self.callers_values.as_ref().filter(|_| is_of_caller).unwrap_or(&self.values);
        if let Some(value) = values.get(&lower) {
            return Ok(
                find(&lower).map_or_else(|| value.clone(), |setting| printed(setting, value))
            );
        }
        let setting = find(&lower).ok_or_else(|| unknown(name))?;
        Ok(printed(setting, setting.default))
    }

    fn reports_17(&self) -> bool {
        self.values.get(known::REPORTED_VERSION).is_some_and(|version| version == "17")
    }

    /// The result of `version()` in this session.
    pub fn version_text(&self) -> Arc<str> {
        if self.reports_17() {
            version_text().replacen(POSTGRES_VERSION, "17.0", 1).into()
        } else {
            version_text()
        }
    }

    /// Whether no setting has changed since `earlier` was copied, apart from the transaction's modes.
    pub fn has_values_of(&self, earlier: &Self) -> bool {
        self.values == earlier.values
            && self.callers_values == earlier.callers_values
            && self.is_seeded == earlier.is_seeded
    }

    /// The names of the settings that the application has defined.
    pub fn custom_names(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str).filter(|name| find(name).is_none())
    }

    /// A setting's value in its base unit, as `pg_settings` shows it.
    ///
    /// # Errors
    /// `42704` for an unknown name.
    pub fn raw(&self, name: &str) -> Result<String> {
        let lower = name.to_ascii_lowercase();
        match (self.transaction.show(&lower), self.values.get(&lower), find(&lower)) {
            (Some(value), ..) => Ok(value),
            (None, Some(value), Some(setting))
                if matches!(setting.kind, SettingKind::Integer(..) | SettingKind::Delay(_)) =>
            {
                Ok(value.clone())
            }
            (None, None, Some(setting)) if matches!(setting.kind, SettingKind::Integer(..)) => {
                Ok(setting.default.to_owned())
            }
            _ => self.show(name),
        }
    }

    /// All settings with their values, in the order of their names.
    pub fn show_all(&self) -> Vec<(&'static str, String)> {
        SETTINGS
            .iter()
            .filter(|setting| !setting.hidden)
            .map(|setting| (setting.name, self.show(setting.name).expect("the setting is known")))
            .collect()
    }

    /// Like `set`, but also for the settings that only the cluster may change.
    fn set_any(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        let lower = name.to_ascii_lowercase();
        let Some(setting) = find(&lower) else {
            // PostgreSQL accepts any dotted name as a custom setting. Our own prefixes are
            // excluded.
            if !lower.contains('.') || lower.starts_with("phantom.") || lower.starts_with("citus.")
            {
                return Err(unknown(name));
            }
            check_custom_name(name)?;
            let start = || self.startup.get(&lower).cloned().unwrap_or_default();
            self.store_value(lower.clone(), value.map_or_else(start, str::to_owned));
            return Ok(());
        };

        // Some settings have rules of their own.
        if matches!(setting.kind, SettingKind::Role) {
            self.check_not_in_definer(setting.name)?;
            return self.set_role(setting, value);
        }
        if matches!(setting.kind, SettingKind::Networks) {
            let message = format!("parameter \"{}\" can only be set for a role", setting.name);
            return Err(Error::new(sqlstate::CANT_CHANGE_RUNTIME_PARAM, message)
                .with_hint("Use ALTER ROLE .. SET."));
        }
        if matches!(setting.kind, SettingKind::Fixed) {
            let message = format!("parameter \"{}\" cannot be changed", setting.name);
            return Err(Error::new(sqlstate::CANT_CHANGE_RUNTIME_PARAM, message));
        }

        // Validate the value. Without one, return to the value at startup.
        let value = match value {
            Some(value) => {
                let value = value::read(setting, value, &self.format)?;
                self.transaction.check_still_settable(&lower, &value)?;
                if SUPERUSER_SETTINGS.contains(&setting.name)
                    && !self.is_default_again(setting, &value)
                {
                    self.check_superuser_sets(setting.name)?;
                }
                value
            }
            None => self.startup.get(&lower).cloned().unwrap_or_else(|| setting.default.to_owned()),
        };

        if self.transaction.set(&lower, &value) {
            return Ok(()); // The value lasts only until the transaction ends.
        }
        self.store_value(lower, value);
        self.refresh_parsed_values();
        Ok(())
    }

    /// Checks a value for ALTER ROLE .. SET; `None` is the default.
    ///
    /// # Errors
    /// As `set`.
    pub fn check_for_role(&self, name: &str, value: Option<&str>) -> Result<()> {
        match find(&name.to_ascii_lowercase()) {
            Some(setting) if matches!(setting.kind, SettingKind::Networks) => {
                value.map_or(Ok(()), |value| value::read(setting, value, &self.format).map(drop))
            }
            Some(setting) if SUPERUSER_SETTINGS.contains(&setting.name) => {
                self.check_superuser_sets(setting.name)?;
                self.clone().set(name, value)
            }
            _ => self.clone().set(name, value),
        }
    }

    /// Whether a value is a setting's default, and the session already has that value.
    fn is_default_again(&self, known: &known::Setting, value: &str) -> bool {
        value == known.default && self.values.get(known.name).is_none_or(|current| current == value)
    }

    fn store_value(&mut self, lower: String, value: String) {
        if let Some(lasting) = &mut self.session_values {
            Arc::make_mut(lasting).insert(lower.clone(), value.clone());
            *self.session_changes.entry(lower.clone()).or_default() += 1;
        }
        Arc::make_mut(&mut self.values).insert(lower, value);
    }

    /// Sets a setting until the transaction ends (SET LOCAL).
    ///
    /// # Errors
    /// As `set`.
    pub fn set_local(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        let lasting = self.session_values.take().unwrap_or_else(|| self.values.clone());
        let result = self.set(name, value);
        self.session_values = Some(lasting);
        result
    }

    /// Ends a transaction, and discards its SET LOCAL values.
    pub fn end_transaction(&mut self) {
        let Some(mut lasting) = self.session_values.take() else { return };
        // A custom setting stays known once it was set.
        for name in self.values.keys().filter(|name| find(name).is_none()) {
            if !lasting.contains_key(name) {
                Arc::make_mut(&mut lasting).insert(name.clone(), String::new());
            }
        }
        self.values = lasting;
        self.session_changes.clear();
        self.refresh_parsed_values();
    }

    /// Records that the transaction runs a query, and whether that writes.
    pub fn begin_query(&mut self, is_write: bool) {
        self.transaction.progress.has_queried = true;
        self.transaction.progress.has_written |= is_write;
    }

    /// Begins a transaction with the current default modes.
    pub fn begin_transaction(&mut self) {
        self.transaction = self.modes.clone();
    }

    fn read_modes(&self) -> Modes {
        let is_on = |name| self.values.get(name).is_some_and(|value| value == "on");
        Modes {
            isolation: self.values.get("default_transaction_isolation").cloned(),
            is_read_only: is_on("default_transaction_read_only"),
            is_always_read_only: self.modes.is_always_read_only,
            is_deferrable: is_on("default_transaction_deferrable"),
            ..Modes::default()
        }
    }

    /// Records whether the transaction has savepoints.
    pub fn nest(&mut self, is_nested: bool) {
        self.transaction.progress.is_nested = is_nested;
    }

    /// Restores the settings of an earlier point in the transaction. Whether it has queried,
    /// written or used temporary tables is kept.
    pub fn go_back(&mut self, before: Self) {
        let (course, has_tables) = (self.transaction.progress, self.temporary.is_used);
        let undone = std::mem::replace(self, before);
        if self.catalog_version != undone.catalog_version {
            self.catalog_version = undone.catalog_version;
            self.see(undone.format.names.clone());
        }
        if undone.is_seeded {
            self.mark_seeded();
        }
        self.transaction.progress = course;
        if has_tables {
            self.use_temporary();
        }
    }

    /// The search path, in order, after the system schema. Its schemas need not exist.
    pub fn path(&self) -> &Arc<[String]> {
        &self.path.schemas
    }

    /// The state besides the catalog that name resolution depends on: the search path and the
    /// session's identity.
    pub fn names_rest_on(&self) -> &Arc<str> {
        &self.names_rest_on
    }

    /// `idle_session_timeout` in milliseconds; 0 is none.
    pub fn idle_session_timeout_ms(&self) -> u64 {
        self.timeouts.idle_session
    }

    fn refresh_parsed_values(&mut self) {
        self.format = Arc::new(self.read_format());
        self.format_key.take();
        self.timeouts = self.read_timeouts();
        let key = self.values.get(IDEMPOTENCY_KEY).filter(|key| !key.is_empty());
        self.idempotency_key = key.map(|key| key.as_str().into());
        self.reads = Reads::of(&self.values);
        self.modes = self.read_modes();
        self.read_path();
    }

    fn read_timeouts(&self) -> Timeouts {
        let ms = |name| self.values.get(name).and_then(|value| value.parse().ok()).unwrap_or(0);
        Timeouts {
            statement: ms("statement_timeout"),
            lock: ms("lock_timeout"),
            transaction: ms("transaction_timeout"),
            idle_session: ms("idle_session_timeout"),
            idle_in_transaction: ms("idle_in_transaction_session_timeout"),
        }
    }

    fn read_path(&mut self) {
        let default = find("search_path").map_or("", |known| known.default);
        let path = self.values.get("search_path").map_or(default, String::as_str);
        let (role, session) = (self.role(), self.session_role());
        let rest_on = format!("{path}\0{role}\0{session}\0{}", self.temporary.used());
        let rest_on = rest_on + &self.database.1.map_or_else(String::new, |oid| format!("|{oid}"));
        // The replication role decides which triggers a write is bound with.
        let rest_on = rest_on + if self.is_replica() { "|replica" } else { "" };
        let rest_on = rest_on + if self.is_applying_changes() { "|apply" } else { "" };
        let rest_on = rest_on + if self.refuses_policies() { "|all rows" } else { "" };
        let rest_on = rest_on + if self.is_seeded { "|seeded" } else { "" };
        self.path = path::schemas(path, role, &self.temporary);
        self.names_rest_on = rest_on.into();
        let names = self.format.names.clone();
        self.see(names);
    }

    /// Sets a value from the startup packet, which RESET then returns to.
    pub fn set_at_startup(&mut self, name: &str, value: &str) -> Result<()> {
        let lower = name.to_ascii_lowercase();
        if lower == roles::SESSION_USER {
            // As in PostgreSQL, it must be permitted, and the authenticated role then overrides it.
            return self.clone().set_any(name, Some(value));
        }
        if lower == REPLICATION_ROLE && self.format.names.is_superuser(self.login_role_oid()) {
            return self.set_from_catalog(name, value);
        }
        self.set_any(name, Some(value))?;
        let value = self.values.get(&lower).cloned().unwrap_or_default();
        Arc::make_mut(&mut self.startup).insert(lower, value);
        Ok(())
    }

    /// Like `set_at_startup`, for a value that is stored for the role or the database. Only such a value can
    /// change a fixed setting. The role that stored the value had the right to set it, so the session needs
    /// no privilege.
    pub fn set_from_catalog(&mut self, name: &str, value: &str) -> Result<()> {
        let lower = name.to_ascii_lowercase();
        let value = match find(&lower) {
            Some(setting) if matches!(setting.kind, SettingKind::Fixed) => value.to_owned(),
            Some(setting) if lower == REPLICATION_ROLE => {
                value::read(setting, value, &self.format)?
            }
            _ => return self.set_at_startup(name, value),
        };
        Arc::make_mut(&mut self.values).insert(lower.clone(), value.clone());
        Arc::make_mut(&mut self.startup).insert(lower, value);
        self.refresh_parsed_values();
        Ok(())
    }

    /// RESET ALL: restores the startup values, except the roles. It outlasts the transaction, as SET does.
    pub fn reset_all(&mut self) {
        if let Some(lasting) = &mut self.session_values {
            *lasting = after_reset(lasting, &self.startup);
            for name in self.values.keys().filter(|name| !roles::is_role_setting(name)) {
                *self.session_changes.entry(name.clone()).or_default() += 1;
            }
        }
        self.values = after_reset(&self.values, &self.startup);
        self.refresh_parsed_values();
    }

    /// The settings that ParameterStatus reports, with their values.
    pub fn reported(&self) -> Vec<(&'static str, String)> {
        SETTINGS
            .iter()
            .filter(|setting| setting.reported)
            .map(|setting| (setting.name, self.show(setting.name).expect("the setting is known")))
            .collect()
    }

    /// The session's formatting settings.
    pub fn format(&self) -> &Arc<SessionFormat> {
        &self.format
    }

    /// Sets the catalog view for name look-ups, adapted to the session's path, database and role.
    pub fn see(&mut self, names: CatalogView) {
        if roles::follow_renames(self, &names) {
            Arc::make_mut(&mut self.format).names = names;
            return self.read_path();
        }
        let names = names
            .with_search_path(Some(Arc::clone(&self.path.schemas)))
            .in_database(self.database.1);
        let role = names.role(self.role());
        let is_superuser = role.is_some_and(|role| names.is_superuser(role));
        let shown = if is_superuser { "on" } else { "off" };
        if self.values.get("is_superuser").is_none_or(|current| current != shown) {
            Arc::make_mut(&mut self.values).insert("is_superuser".into(), shown.into());
        }
        let asker = role.unwrap_or(roles::NO_ROLE);
        Arc::make_mut(&mut self.format).names = names.with_role((!is_superuser).then_some(asker));
    }

    /// Looks the role up again if the catalog has changed. The role may have lost SUPERUSER, or may only now
    /// exist.
    pub fn follow_catalog(&mut self, version: u64) {
        if self.catalog_version != version {
            self.catalog_version = version;
            self.see(self.format.names.clone());
        }
    }

    /// `phantom.idempotency_key`: the key under which the transaction commits at most once, if set.
    pub fn idempotency_key(&self) -> Option<&Arc<str>> {
        self.idempotency_key.as_ref()
    }

    /// The OID of the database, if the transaction must follow all commits that were acknowledged there before it.
    pub fn strict_order_in(&self) -> Option<u32> {
        let is_strict =
            self.reads.strict_order.unwrap_or_else(|| self.isolation() == Isolation::Serializable);
        is_strict.then(|| self.other_database().unwrap_or(FIRST_DATABASE))
    }

    /// How stale the session's reads may be (`phantom.follower_reads`).
    pub fn freshness(&self) -> Freshness {
        self.reads.freshness
    }

    /// A commit that reads must see (`phantom.session_token`). The lowest timestamp means none.
    pub fn session_token(&self) -> Timestamp {
        self.reads.token
    }

    /// `statement_timeout` in milliseconds; 0 is none.
    pub fn statement_timeout_ms(&self) -> u64 {
        self.timeouts.statement
    }

    /// `lock_timeout` in milliseconds; 0 is none.
    pub fn lock_timeout_ms(&self) -> u32 {
        u32::try_from(self.timeouts.lock).unwrap_or(u32::MAX)
    }

    /// Whether a message of this severity is sent to the client (`client_min_messages`). Errors
    /// always are.
    pub fn wants(&self, severity: Severity) -> bool {
        let least = self.values.get("client_min_messages").map_or("notice", String::as_str);
        match severity {
            Severity::Notice => !matches!(least, "warning" | "error"),
            Severity::Warning => least != "error",
            Severity::Info | Severity::Error | Severity::Fatal => true,
        }
    }

    /// The transaction's isolation level. READ UNCOMMITTED behaves as READ COMMITTED.
    pub fn isolation(&self) -> Isolation {
        match self.transaction.isolation.as_deref() {
            Some("repeatable read") => Isolation::RepeatableRead,
            Some("serializable") => Isolation::Serializable,
            _ => Isolation::ReadCommitted,
        }
    }

    /// These settings with the transaction modes of `others`.
    #[must_use]
    pub fn with_modes_of(mut self, others: &Self) -> Self {
        self.transaction = others.transaction.clone();
        self
    }

    /// The next transaction begins with the modes of the last (AND CHAIN).
    pub fn chain_transaction(&mut self) {
        self.transaction.progress = TransactionProgress::default();
        self.transaction.constraints = Constraints::default();
    }

    /// `transaction_timeout` in milliseconds; 0 is none.
    pub fn transaction_timeout_ms(&self) -> u64 {
        self.timeouts.transaction
    }

    /// `idle_in_transaction_session_timeout` in milliseconds; 0 is none.
    pub fn idle_in_transaction_timeout_ms(&self) -> u64 {
        self.timeouts.idle_in_transaction
    }

    /// Ends a READ ONLY that was set under a savepoint, which is being released.
    pub fn restore_read_only(&mut self, before: &Self) {
        self.transaction.is_read_only = before.transaction.is_read_only;
    }

    /// Whether writes are refused (25006).
    pub fn is_read_only(&self) -> bool {
        self.transaction.is_read_only || self.refuses_writes()
    }

    /// Makes all transactions of the session read-only, whatever its settings.
    pub fn refuse_writes(&mut self) {
        self.modes.is_always_read_only = true;
        self.transaction.is_always_read_only = true;
    }

    /// Whether `refuse_writes` was called.
    pub fn refuses_writes(&self) -> bool {
        self.modes.is_always_read_only
    }

    /// The settings that a plan depends on, as text: `names_rest_on`, and those for reading literals. It is
    /// part of the keys of the plan cache and of routines' plans.
    pub fn plan_key(&self) -> String {
        [&**self.format_key(), &self.names_rest_on].join("\0")
    }

    /// The settings for reading literals, as text.
    pub fn format_key(&self) -> &Arc<str> {
        self.format_key.get_or_init(|| self.read_format_key())
    }

    fn read_format_key(&self) -> Arc<str> {
        let values = FORMATS.map(|name| self.values.get(name).map_or("", String::as_str));
        // No value can contain NUL, so different settings give different keys.
        values.join("\0").into()
    }

    fn read_format(&self) -> SessionFormat {
        let names = self.format.names.clone();
        let mut format = SessionFormat::new(names);
        if let Some(value) = self.values.get("datestyle")
            && let Ok((output, order)) = date_style(value, &format)
        {
            (format.date_output, format.date_order) = (output, order);
        }
        if let Some(zone) =
            self.values.get("timezone").and_then(|name| TimeZone::from_setting(name))
        {
            format.time_zone = zone;
        }
        if let Some(digits) = self.values.get("extra_float_digits").and_then(|v| v.parse().ok()) {
            format.extra_float_digits = digits;
        }
        format.interval_output = match self.values.get("intervalstyle").map(String::as_str) {
            Some("postgres_verbose") => IntervalOutput::PostgresVerbose,
            Some("sql_standard") => IntervalOutput::SqlStandard,
            Some("iso_8601") => IntervalOutput::Iso8601,
            _ => IntervalOutput::Postgres,
        };
        if self.values.get("bytea_output").is_some_and(|output| output == "escape") {
            format.bytea_output = BytesOutput::Escape;
        }
        format.quotes_all =
            self.values.get("quote_all_identifiers").is_some_and(|value| value == "on");
        let locale = |name: &str| self.values.get(name).map_or("C", String::as_str);
        format.locales =
            Locales::named(locale("lc_numeric"), locale("lc_time"), locale("lc_monetary"));
        format.hnsw = self.search_settings();
        format.text = self.text_settings();
        format
    }
}

/// A setting's name in PostgreSQL's spelling. An unknown name is unchanged.
pub fn shown_name(name: &str) -> &str {
    find(&name.to_ascii_lowercase()).map_or(name, |known| known.name)
}

/// Whether a setting's value is a list, by its name in lower case.
pub fn is_list(lower: &str) -> bool {
    const LISTS: &[&str] = &[
        "datestyle",
        "listen_addresses",
        "local_preload_libraries",
        "log_destination",
        "restrict_nonsystem_relation_kind",
        "search_path",
        "session_preload_libraries",
        "shared_preload_libraries",
        "synchronous_standby_names",
        "temp_tablespaces",
        "unix_socket_directories",
        "wal_consistency_checking",
    ];
    LISTS.contains(&lower)
}

/// Checks that each dotted part of a custom name is an identifier (PostgreSQL's
/// `valid_custom_variable_name`).
fn check_custom_name(name: &str) -> Result<()> {
    let is_identifier = |part: &str| {
        part.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_' || !c.is_ascii())
            && part
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '$') || !c.is_ascii())
    };
    if name.split('.').all(is_identifier) {
        return Ok(());
    }
    let message = format!("invalid configuration parameter name \"{name}\"");
    Err(Error::new(sqlstate::INVALID_NAME, message).with_detail(
        "Custom parameter names must be two or more simple identifiers separated by dots.",
    ))
}

fn unknown(name: &str) -> Error {
    if is_foreign(&name.to_ascii_lowercase()) {
        return Error::unsupported(format!("parameter \"{name}\""));
    }
    let message = format!("unrecognized configuration parameter \"{name}\"");
    Error::new(sqlstate::UNDEFINED_OBJECT, message)
}

#[cfg(test)]
mod tests;
