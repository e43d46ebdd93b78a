//! Authentication: looks up the role, and runs SCRAM if the connection does not already prove it.
//!
//! - Only an authenticated client learns that a role does not exist or may not log in.
//! - A failed password check is reported at the end of the exchange, with the same message whatever
//!   the cause.

use phantom_base::{Result, sqlstate};
use phantom_protocol::pg::codec;
use phantom_protocol::scram::{Challenge, Exchange};

use super::{Admission, fatal, find, truncate_name};
use crate::pg::activity::{Activity, Phase};
use crate::pg::buffers::Output;
use crate::pg::message::{Login, Outcome, Request};
use crate::pg::session::PgSession;

/// The subtype codes of the SASL authentication messages.
const AUTHENTICATION_SASL: u32 = 10;
const AUTHENTICATION_SASL_CONTINUE: u32 = 11;
const AUTHENTICATION_SASL_FINAL: u32 = 12;

/// A client that has sent its startup packet, and is being authenticated.
#[derive(Debug)]
pub struct Authentication {
    pub role: String,
    pub minor: u16,
    pub parameters: Vec<(String, String)>,
    /// The role's login information and the SCRAM state, if a password is required.
    asked: Option<(Login, Proof)>,
    /// That information once the client is authenticated, while its role's sessions are counted.
    pub proved: Option<Login>,
}

/// The stage of the SCRAM exchange.
#[derive(Debug)]
enum Proof {
    /// The client must choose a mechanism.
    Begun(Exchange),
    /// The client has chosen a mechanism, but not sent its first message.
    Chosen(Exchange, String),
    /// The challenge was sent, and the client's proof is awaited.
    Challenged(Challenge),
}

impl Authentication {
    pub fn new(role: String, minor: u16, parameters: Vec<(String, String)>) -> Self {
        Self { role, minor, parameters, asked: None, proved: None }
    }

    /// The login of an authenticated client, now that its role's sessions are counted.
    fn counted(&mut self, has_room: bool) -> Result<Login> {
        if !has_room {
            let message = format!("too many connections for role \"{}\"", self.role);
            return Err(fatal(sqlstate::TOO_MANY_CONNECTIONS, message));
        }
        let login = self.proved.take().expect("the client is authenticated");
        Ok(Login { connection_limit: None, ..login })
    }

    /// The requested database, which defaults to the role's name.
    pub fn database(&self) -> &str {
        let requested = find(&self.parameters, "database").filter(|name| !name.is_empty());
        truncate_name(requested.unwrap_or(&self.role))
    }
}

impl Output {
    /// Sends an authentication message at once, because the client waits for it.
    fn authentication(&mut self, subtype: u32, data: &[u8]) {
        codec::write_message(&mut self.bytes, b'R', |out| {
            out.extend_from_slice(&subtype.to_be_bytes());
            out.extend_from_slice(data);
        });
        self.flush();
    }
}

impl PgSession {
    /// Requests the role's login information from the driver.
    pub(super) fn find_role(&mut self, entering: Authentication) {
        let by_password = matches!(self.admission, Admission::Password(_));
        let (role, database) = (entering.role.clone(), entering.database().to_owned());
        let request = Request::Login { role, database, by_password };
        self.entering = Some(Box::new(entering));
        self.phase = Phase::Entering;
        self.ask(request, Activity::Entering);
    }

    /// Continues the login with the result of the role look-up.
    pub(in crate::pg) fn login_outcome(&mut self, outcome: Outcome) {
        let result = match outcome {
            Outcome::Login(login) => self.on_role_found(*login),
            Outcome::Admitted(has_room) => {
                let mut entering = self.entering.take().expect("a login is in progress");
                entering.counted(has_room).and_then(|login| self.enter(*entering, login))
            }
            Outcome::Failed(error) => Err(error),
            other => unreachable!("expected a role lookup, got {other:?}"),
        };
        if let Err(error) = result {
            self.end(&error);
        }
    }

    fn on_role_found(&mut self, login: Login) -> Result<()> {
        let mut entering = self.entering.take().expect("a login is in progress");
        let Admission::Password(end_point) = &self.admission else {
            return self.enter(*entering, login);
        };
        let exchange = Exchange::new(login.verifier.clone(), login.nonce, end_point.clone());
        let mut mechanisms = Vec::new();
        for mechanism in exchange.mechanisms() {
            codec::write_text(&mut mechanisms, mechanism);
        }
        mechanisms.push(0);
        self.out.authentication(AUTHENTICATION_SASL, &mechanisms);
        entering.asked = Some((login, Proof::Begun(exchange)));
        self.entering = Some(entering);
        Ok(())
    }

    /// Handles the client's next SASL response.
    ///
    /// # Errors
    /// `28P01` for a wrong password, `08P01` for a malformed response. Both end the session.
    pub(in crate::pg) fn sasl_response(&mut self, response: &[u8]) -> Result<()> {
        let mut entering = self.entering.take().expect("a password was requested");
        let (login, proof) = entering.asked.take().expect("a password was requested");
        let next = match proof {
            Proof::Begun(exchange) => match codec::read_first_response(response)? {
                (mechanism, Some(message)) => {
                    Proof::Challenged(exchange.challenge(&mechanism, message)?)
                }
                (mechanism, None) => Proof::Chosen(exchange, mechanism),
            },
            Proof::Chosen(exchange, mechanism) => {
                Proof::Challenged(exchange.challenge(&mechanism, response)?)
            }
            Proof::Challenged(challenge) => {
                let Some(server_proof) = challenge.finish(response)? else {
                    let role = entering.role;
                    let message = format!("password authentication failed for user \"{role}\"");
                    self.requests.send(Request::WrongPassword(role));
                    return Err(fatal(sqlstate::INVALID_PASSWORD, message));
                };
                self.out.authentication(AUTHENTICATION_SASL_FINAL, server_proof.as_bytes());
                return self.enter(*entering, login);
            }
        };
        let server_message = match &next {
            Proof::Challenged(challenge) => challenge.message(),
            Proof::Begun(_) | Proof::Chosen(..) => "",
        };
        self.out.authentication(AUTHENTICATION_SASL_CONTINUE, server_message.as_bytes());
        entering.asked = Some((login, next));
        self.entering = Some(entering);
        Ok(())
    }
}

#[cfg(test)]
pub(super) mod tests {
    use phantom_base::Error;
    use phantom_protocol::scram::Verifier;
    use phantom_protocol::scram::client_final_message;

    use super::*;
    use crate::pg::{Identity, Progress};

    impl Login {
        /// The login of a role that may log in without a password.
        pub fn trusted() -> Self {
            let verifier = Verifier::mock(b"", "");
            Self {
                verifier,
                role: 10,
                nonce: [0; 18],
                refusal: None,
                may_replicate: false,
                connection_limit: None,
                is_read_only: false,
                settings: Vec::new(),
                database: Some(5),
            }
        }
    }

    /// The first message of a client.
    pub fn packet(role: &str) -> Vec<u8> {
        let parameters = format!("user\0{role}\0database\0postgres\0\0");
        let length = u32::try_from(parameters.len() + 8).unwrap();
        [&length.to_be_bytes()[..], &[0, 3, 0, 0], parameters.as_bytes()].concat()
    }

    fn response(body: &[u8]) -> Vec<u8> {
        let mut message = Vec::new();
        codec::write_message(&mut message, b'p', |out| out.extend_from_slice(body));
        message
    }

    fn first(mechanism: &str, message: &str) -> Vec<u8> {
        let length = u32::try_from(message.len()).unwrap().to_be_bytes();
        response(&[mechanism.as_bytes(), b"\0", &length, message.as_bytes()].concat())
    }

    const FIRST: &str = "n,,n=,r=abc";

    /// A session whose client is asked for the password of "ada", which is "pencil".
    struct Asked {
        session: PgSession,
        /// How many bytes come at once.
        piece: usize,
    }

    impl Asked {
        fn new(piece: usize, refusal: Option<Error>) -> Self {
            let mut session = PgSession::new(Identity { pid: 1, secret: 2 });
            session.admit(Admission::Password(None));
            let mut asked = Self { session, piece };
            asked.say(&packet("ada"));
            let request = asked.session.next_request();
            let Some(Request::Login { role, by_password: true, .. }) = request else { panic!() };
            assert_eq!(role, "ada");
            let (verifier, nonce) = (Verifier::of("pencil", [3; 16]), [4; 18]);
            let settings = vec![("application_name".to_owned(), "hers".to_owned())];
            let login = Login { verifier, nonce, refusal, settings, ..Login::trusted() };
            asked.session.resume(Outcome::Login(Box::new(login)));
            assert_eq!(asked.session.step(0), Progress::Idle);
            assert_eq!(asked.heard(), "R\0\0\0\u{17}\0\0\0\u{a}SCRAM-SHA-256\0\0");
            asked
        }

        fn say(&mut self, bytes: &[u8]) {
            for piece in bytes.chunks(self.piece) {
                assert_eq!(self.session.feed(piece), piece.len());
                self.session.step(0);
            }
        }

        fn heard(&mut self) -> String {
            let bytes = self.session.take_out(1 << 20).unwrap_or_default();
            String::from_utf8_lossy(&bytes).into_owned()
        }

        /// Sends a proof for `password`, and returns the server's reply.
        fn try_password(&mut self, password: &str) -> String {
            self.say(&first("SCRAM-SHA-256", FIRST));
            let challenge = self.heard();
            let (_, challenge) = challenge.split_at(9);
            self.say(&response(
                client_final_message(password, FIRST, challenge, b"n,,").as_bytes(),
            ));
            self.heard()
        }
    }

    #[test]
    fn the_right_password_is_accepted_however_the_input_is_split() {
        let mut all = [1, 2, 3, 5, 7, 11, 100, 1_000].map(|piece| {
            let mut asked = Asked::new(piece, None);
            let heard = asked.try_password("pencil");
            assert_eq!(asked.session.role(), "ada");
            assert_eq!(asked.session.settings().show("application_name"), Ok("hers".into()));
            assert!(heard.contains("v=") && heard.ends_with("Z\0\0\0\u{5}I"), "{heard:?}");
            heard
        });
        all.sort_unstable();
        assert_eq!(all.first(), all.last());
    }

    #[test]
    fn a_wrong_password_is_reported_to_the_client_and_the_driver() {
        let why = fatal(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, "it may not log in");
        for refusal in [None, Some(why)] {
            let mut asked = Asked::new(1_000, refusal);
            let heard = asked.try_password("pencils");
            assert!(heard.starts_with('E') && heard.contains("C28P01\0"), "{heard:?}");
            assert!(heard.contains("Mpassword authentication failed for user \"ada\"\0"));
            let told = asked.session.next_request();
            assert!(matches!(told, Some(Request::WrongPassword(role)) if role == "ada"));
            assert_eq!(asked.session.step(0), Progress::Closing);
        }
        let why = fatal(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, "it may not log in");
        let heard = Asked::new(1_000, Some(why)).try_password("pencil");
        assert!(heard.contains("Mit may not log in\0"), "{heard:?}");
    }

    #[test]
    fn a_client_may_choose_a_mechanism_without_an_initial_response() {
        let mut asked = Asked::new(1_000, None);
        asked.say(&response(b"SCRAM-SHA-256\0\xff\xff\xff\xff"));
        assert_eq!(asked.heard(), "R\0\0\0\u{8}\0\0\0\u{b}");
        asked.say(&response(FIRST.as_bytes()));
        assert!(asked.heard().contains("r=abc"));
    }

    #[test]
    fn any_other_message_during_authentication_ends_the_session() {
        let wrong = [
            b"Q\0\0\0\x0dSELECT 1\0".to_vec(),
            first("PLAIN", "ada"),
            first("SCRAM-SHA-256-PLUS", FIRST),
            first("SCRAM-SHA-256", ""),
            response(b""),
            response(b"SCRAM-SHA-256\0\0\0\0\x05n,,"),
            b"p\xff\xff\xff\xff".to_vec(),
            b"p\0\0\x04\x01".to_vec(),
        ];
        for message in wrong {
            let mut asked = Asked::new(1_000, None);
            asked.say(&message);
            let heard = asked.heard();
            assert!(heard.starts_with('E') && heard.contains("C08P01\0"), "{heard:?}");
            assert_eq!(asked.session.step(0), Progress::Closing);
            assert_eq!(asked.session.role(), "");
        }
    }
}
