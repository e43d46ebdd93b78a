//! The settings of a running routine: SECURITY DEFINER and `SET` clauses, and the role for triggers.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};

use super::Settings;
use super::known::{APPLIED_FOREIGN_KEYS, APPLIES_CHANGES};
use super::roles::{SESSION_USER, pinned_by_name};

/// The name of the setting that chooses which triggers fire.
pub(super) const REPLICATION_ROLE: &str = "session_replication_role";
/// The settings that only a superuser may change.
pub(super) const SUPERUSER_SETTINGS: [&str; 3] =
    [REPLICATION_ROLE, APPLIES_CHANGES, APPLIED_FOREIGN_KEYS];

/// The values to restore when a routine ends.
#[derive(Clone, Debug, Default)]
pub struct SavedSettings {
    values: Vec<(String, Option<String>)>,
    is_definer: bool,
    /// `Settings::session_changes` when the routine began.
    session_changes: Map<String, u64>,
}

impl Settings {
    /// Switches to the role of a routine's `definer`, and applies its `SET` clauses.
    ///
    /// # Errors
    /// As `set`. The settings are then unchanged.
    pub fn enter_routine(
        &mut self,
        definer: Option<&str>,
        clauses: &[(String, String)],
    ) -> Result<SavedSettings> {
        // The values that outlast the transaction must not include the routine's role and `SET` clauses.
        if self.session_values.is_none() {
            self.session_values = Some(self.values.clone());
        }
        let mut replaced = SavedSettings {
            values: Vec::new(),
            is_definer: definer.is_some(),
            session_changes: self.session_changes.clone(),
        };
        if let Some(role) = definer {
            self.callers_values.get_or_insert_with(|| Arc::clone(&self.values));
            let role = pinned_by_name(role, &self.format.names);
            let before = Arc::make_mut(&mut self.values).insert("role".to_owned(), role);
            replaced.values.push(("role".to_owned(), before));
            self.definer_depth += 1;
            self.read_path();
        }
        for (name, value) in clauses {
            let lower = name.to_ascii_lowercase();
            let before = self.values.get(&lower).cloned();
            // A new session user ends SET ROLE.
            if lower == SESSION_USER {
                replaced.values.push(("role".to_owned(), self.values.get("role").cloned()));
            }
            if let Err(error) = self.set_local(name, Some(value)) {
                self.leave_routine(replaced);
                return Err(error);
            }
            // A custom setting stays known once it was set.
            replaced.values.push((lower, before.or_else(|| name.contains('.').then(String::new))));
        }
        Ok(replaced)
    }

    /// Begins a security-restricted operation, which runs as an object's owner. `go_back` ends it.
    pub fn enter_restricted(&mut self, owner: &str) {
        self.enter_routine(Some(owner), &[]).expect("only a SET clause can fail");
        self.is_restricted = true;
    }

    /// Whether a security-restricted operation is running.
    pub fn is_restricted(&self) -> bool {
        self.is_restricted
    }

    /// Whether `random()` follows a seed of the session.
    pub fn is_seeded(&self) -> bool {
        self.is_seeded
    }

    /// Records that the session has called `setseed`, which invalidates the session's plans.
    pub fn mark_seeded(&mut self) {
        if !std::mem::replace(&mut self.is_seeded, true) {
            self.read_path();
        }
    }

    /// Checks that a trigger may be deferred.
    ///
    /// # Errors
    /// `42501` in a security-restricted operation, because the trigger would later run as the session's role.
    pub fn check_may_defer(&self) -> Result<()> {
        if !self.is_restricted {
            return Ok(());
        }
        let message = "cannot fire deferred trigger within security-restricted operation";
        Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message))
    }

    /// Restores what `enter_routine` has replaced. A SET without LOCAL outlasts the routine.
    pub fn leave_routine(&mut self, replaced: SavedSettings) {
        self.definer_depth -= u32::from(replaced.is_definer);
        self.callers_values.take_if(|_| self.definer_depth == 0);
        for (name, value) in replaced.values.into_iter().rev() {
            let is_definers_role = replaced.is_definer && name == "role";
            if !is_definers_role
                && self.session_changes.get(&name) != replaced.session_changes.get(&name)
            {
                continue;
            }
            match value {
                Some(value) => Arc::make_mut(&mut self.values).insert(name, value),
                None => Arc::make_mut(&mut self.values).remove(&name),
            };
        }
        self.refresh_parsed_values();
    }

    /// Whether `session_replication_role` is `replica`. Ordinary triggers then do not fire.
    pub fn is_replica(&self) -> bool {
        self.values.get(REPLICATION_ROLE).is_some_and(|role| role == "replica")
    }

    /// Whether the session applies a subscription's changes. It may then update identity columns, and read a
    /// row's stored key as `ctid`. The switch needs the replica role.
    pub fn is_applying_changes(&self) -> bool {
        self.is_replica() && self.values.get(APPLIES_CHANGES).is_some_and(|value| value == "on")
    }

    /// Whether the session's writes skip the checks and actions of foreign keys. The replica role does, except in a
    /// link between clusters, which applies changes but needs foreign keys for its repairs.
    pub(super) fn skips_foreign_keys(&self) -> bool {
        let is_off = self.values.get(APPLIED_FOREIGN_KEYS).is_some_and(|value| value == "off");
        self.is_replica() && (is_off || !self.is_applying_changes())
    }

    /// Whether a SECURITY DEFINER routine is running.
    pub fn is_in_definer(&self) -> bool {
        self.definer_depth > 0
    }

    /// Refuses a change of the role inside a SECURITY DEFINER routine or a security-restricted operation.
    pub(super) fn check_not_in_definer(&self, name: &str) -> Result<()> {
        if !self.is_in_definer() {
            return Ok(());
        }
        let place = if self.is_restricted { "restricted operation" } else { "definer function" };
        let message = format!("cannot set parameter \"{name}\" within security-{place}");
        Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message))
    }

    /// Refuses a change of one of `SUPERUSER_SETTINGS` by another role.
    pub(super) fn check_superuser_sets(&self, name: &str) -> Result<()> {
        if self.values.get("is_superuser").is_some_and(|value| value == "on") {
            return Ok(());
        }
        let message = format!("permission denied to set parameter \"{name}\"");
        Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message))
    }
}
