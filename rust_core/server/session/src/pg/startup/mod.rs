//! Session startup: declines encryption, validates parameters and reports settings.
//!
//! The connection's owner handles TLS before bytes arrive here, and supplies an `Admission`: the
//! client is trusted, has proved a role by certificate, or must prove a password (see `login`).

mod login;

pub(super) use login::Authentication;
use phantom_base::{Error, Result, Severity, sqlstate};
use phantom_protocol::pg::codec;
use phantom_protocol::pg::codec::Startup;
use phantom_settings::{READ_LISTENER_HINT, Settings};

use super::activity::{Activity, Phase};
use super::message::{Login, Request};
use super::session::PgSession;
use crate::pg::buffers::Output;

/// The longest name, in bytes, as PostgreSQL has it.
const NAME_BYTES_MAX: usize = 63;

/// How a client must authenticate, as determined by its connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The client is trusted, and may use any role.
    Anyone,
    /// The client has proved this role with a certificate.
    Role(String),
    /// The client must prove a password. Holds the server certificate's hash for channel binding,
    /// if any.
    Password(Option<Vec<u8>>),
    /// The client is refused with this error, but may still send a cancel request.
    Nobody(Error),
}

impl Output {
    /// Reports to a newer client that this server supports protocol 3.0.
    fn negotiate(&mut self, unknown_options: &[String]) {
        codec::write_message(&mut self.bytes, b'v', |out| {
            out.extend_from_slice(&(3_u32 << 16).to_be_bytes());
            let count = u32::try_from(unknown_options.len()).expect("a startup packet is short");
            out.extend_from_slice(&count.to_be_bytes());
            for option in unknown_options {
                codec::write_text(out, option);
            }
        });
    }

    pub(super) fn parameter_status(&mut self, settings: &Settings, name: &str, value: &str) {
        let encoding = settings.client_encoding();
        codec::write_message(&mut self.bytes, b'S', |out| {
            codec::write_text(out, name);
            codec::write_encoded(out, value, encoding);
        });
    }
}

impl PgSession {
    pub(super) fn startup(&mut self, startup: Startup, plaintext_follows: bool) -> Result<()> {
        match startup {
            Startup::Encrypt => {
                // Bytes after the request were not encrypted, and must not be read as if they had
                // been sent later (CVE-2021-23214).
                if plaintext_follows {
                    let message = "received unencrypted data after SSL request";
                    return Err(fatal(sqlstate::PROTOCOL_VIOLATION, message));
                }
                self.out.bytes.push(b'N');
                self.out.flush();
            }
            Startup::Cancel { pid, secret } => {
                self.requests.send(Request::Cancel { pid, secret });
                self.phase = Phase::Closing;
            }
            Startup::Begin { minor, parameters } => self.begin(minor, parameters)?,
        }
        Ok(())
    }

    fn begin(&mut self, minor: u16, parameters: Vec<(String, String)>) -> Result<()> {
        let role = find(&parameters, "user").filter(|role| !role.is_empty()).ok_or_else(|| {
            let message = "no PostgreSQL user name specified in startup packet";
            fatal(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, message)
        })?;
        let role = truncate_name(role).to_owned();
        match &self.admission {
            Admission::Anyone | Admission::Password(_) => {}
            Admission::Role(proved) if *proved == role => {}
            Admission::Role(proved) => {
                let message = format!("certificate authentication failed for user \"{role}\"");
                return Err(fatal(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, message)
                    .with_hint(format!("The certificate is for role \"{proved}\".")));
            }
            Admission::Nobody(why) => return Err(why.clone()),
        }
        self.find_role(Authentication::new(role, minor, parameters));
        Ok(())
    }

    /// Starts the session of an authenticated client, or first has its role's sessions counted.
    fn enter(&mut self, mut entering: Authentication, login: Login) -> Result<()> {
        if let Some(why) = login.refusal {
            return Err(make_fatal(why));
        }
        // Only now does the client count, so that strangers cannot use up a role's connections.
        if let Some(limit) = login.connection_limit {
            let request = Request::Admit { role: login.role, limit };
            entering.proved = Some(login);
            self.entering = Some(Box::new(entering));
            self.ask(request, Activity::Entering);
            return Ok(());
        }
        let name = entering.database().to_owned();
        let Authentication { role, minor, parameters, .. } = entering;
        let Some(database) = login.database else {
            let message = format!("database \"{name}\" does not exist");
            return Err(fatal(sqlstate::INVALID_CATALOG_NAME, message));
        };
        let mode =
            super::replication::mode_of(find(&parameters, "replication"), login.may_replicate);
        self.replication = mode.map_err(make_fatal)?;
        if login.is_read_only && self.replication != super::ReplicationMode::Off {
            let message = "logical decoding cannot be used while in recovery";
            return Err(
                fatal(sqlstate::FEATURE_NOT_SUPPORTED, message).with_hint(READ_LISTENER_HINT)
            );
        }

        // Apply the stored settings, and then those of the startup packet.
        self.begin_as(&role);
        self.settings.pin_login_role(login.role);
        self.settings.enter_database(&name, database);
        self.role = role;
        if login.is_read_only {
            self.settings.refuse_writes();
        }
        for (name, value) in &login.settings {
            // A stored setting may have become invalid, which must not block the login.
            let _ = self.settings.set_from_catalog(name, value);
        }
        let mut unknown_options = Vec::new();
        for (name, value) in &parameters {
            match name.as_str() {
                "user" | "database" | "replication" => {}
                "options" => apply_options(&mut self.settings, value)?,
                option if option.starts_with("_pq_.") => unknown_options.push(option.to_owned()),
                name => self.settings.set_at_startup(name, value).map_err(make_fatal)?,
            }
        }

        // Complete the handshake.
        if minor > 0 || !unknown_options.is_empty() {
            self.out.negotiate(&unknown_options);
        }
        self.standby.is_shown = self.settings.presents_standby(self.standby.is_replica);
        self.settings.stand_by(self.standby.is_shown);
        self.greet();
        self.phase = Phase::Ready;
        Ok(())
    }

    fn greet(&mut self) {
        codec::write_message(&mut self.out.bytes, b'R', |out| {
            out.extend_from_slice(&0_u32.to_be_bytes());
        });
        for (name, value) in self.settings.reported() {
            self.out.parameter_status(&self.settings, name, &value);
        }
        let identity = self.identity;
        codec::write_message(&mut self.out.bytes, b'K', |out| {
            out.extend_from_slice(&identity.pid.to_be_bytes());
            out.extend_from_slice(&identity.secret.to_be_bytes());
        });
        self.ready();
    }
}

/// The value of a parameter; the last one counts.
fn find<'p>(parameters: &'p [(String, String)], name: &str) -> Option<&'p str> {
    parameters.iter().rev().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
}

/// Truncates a name to `NAME_BYTES_MAX`.
fn truncate_name(name: &str) -> &str {
    let mut end = name.len().min(NAME_BYTES_MAX);
    while !name.is_char_boundary(end) {
        end -= 1;
    }
    name.get(..end).unwrap_or_default()
}

#[track_caller]
fn fatal(code: phantom_base::SqlState, message: impl Into<String>) -> Error {
    Error::new(code, message).with_severity(Severity::Fatal)
}

fn make_fatal(error: Error) -> Error {
    error.with_severity(Severity::Fatal)
}

/// `-c name=value` and `--name=value` of the `options` parameter; a backslash keeps a blank.
fn apply_options(settings: &mut Settings, options: &str) -> Result<()> {
    let mut words: Vec<String> = Vec::new();
    let mut word = String::new();
    let mut characters = options.chars();
    while let Some(c) = characters.next() {
        match c {
            '\\' => word.extend(characters.next()),
            c if c.is_ascii_whitespace() => {
                if !word.is_empty() {
                    words.push(std::mem::take(&mut word));
                }
            }
            c => word.push(c),
        }
    }
    if !word.is_empty() {
        words.push(word);
    }
    let mut words = words.into_iter();
    while let Some(word) = words.next() {
        let assignment = match word.as_str() {
            "-c" => words.next(),
            other => {
                other.strip_prefix("--").or_else(|| other.strip_prefix("-c")).map(str::to_owned)
            }
        };
        let pair = assignment.as_deref().and_then(|text| text.split_once('='));
        let Some((name, value)) = pair else {
            let message = format!("invalid command-line argument for server process: {word}");
            return Err(fatal(sqlstate::SYNTAX_ERROR, message));
        };
        let name = name.replace('-', "_");
        settings.set_at_startup(&name, value).map_err(make_fatal)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use phantom_base::sqlstate;

    use super::login::tests::packet;
    use super::*;
    use crate::pg::{Identity, Outcome, Progress};

    const CANCEL: &[u8] = b"\0\0\0\x10\x04\xd2\x16\x2e\0\0\0\x07\0\0\0\x09";

    fn refusing_admission() -> Admission {
        let code = sqlstate::INVALID_AUTHORIZATION_SPECIFICATION;
        Admission::Nobody(fatal(code, "a client from elsewhere must show a certificate"))
    }

    /// The server's reply to a client that connects as `role`.
    fn heard(admission: Admission, role: &str) -> String {
        let mut session = PgSession::new(Identity { pid: 1, secret: 2 });
        session.admit(admission);
        session.feed(&packet(role));
        if session.step(0) == Progress::Waiting {
            session.resume(Outcome::Login(Box::new(Login::trusted())));
        }
        let progress = session.step(0);
        assert_eq!(progress == Progress::Closing, session.role().is_empty());
        String::from_utf8_lossy(&session.take_out(1 << 20).unwrap()).into_owned()
    }

    #[test]
    fn the_admission_decides_which_roles_a_client_may_use() {
        assert!(heard(Admission::Anyone, "alice").starts_with('R'));
        assert!(heard(Admission::Role("alice".to_owned()), "alice").starts_with('R'));
        let other = heard(Admission::Role("alice".to_owned()), "bob");
        assert!(other.contains("C28000\0") && other.contains("for user \"bob\""), "{other}");
        assert!(heard(refusing_admission(), "alice").contains("must show a certificate"));
    }

    #[test]
    fn a_cancel_request_needs_no_admission() {
        let mut session = PgSession::new(Identity { pid: 1, secret: 2 });
        session.admit(refusing_admission());
        session.feed(CANCEL);
        assert_eq!(session.step(0), Progress::Closing);
        let asked = session.next_request();
        assert!(matches!(asked, Some(Request::Cancel { pid: 7, secret: 9 })), "{asked:?}");
        assert_eq!(session.take_out(1 << 20), None);
    }
}
