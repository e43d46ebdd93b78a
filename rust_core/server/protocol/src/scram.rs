//! The server side of SCRAM-SHA-256 and SCRAM-SHA-256-PLUS (RFC 5802, RFC 7677).
//!
//! A client proves that it knows a password, which is neither sent nor stored.
//!
//! - The server stores a *verifier* in PostgreSQL's format. A stolen verifier allows guessing, but
//!   not logging in.
//! - A role without a password gets a mock exchange with a stable salt. Failure is reported only at
//!   the end, and without a cause.
//! - `-PLUS` binds the proof to the certificate that the client saw, which defeats a man in the
//!   middle.
//! - This module knows no roles, messages or sockets. The caller supplies randomness.

use std::fmt;
use std::num::NonZeroU32;

use aws_lc_rs::{constant_time, digest, hmac, pbkdf2};
use base64ct::{Base64, Encoding};
use phantom_base::{Error, Result, sqlstate};

/// How often a password is hashed: the least that RFC 7677 allows, and PostgreSQL's number.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4_096).expect("4096 is not zero");
const KEY_BYTES: usize = digest::SHA256_OUTPUT_LEN;
/// The length of a salt, in bytes.
pub const SALT_BYTES: usize = 16;
/// The length of the server's random nonce, in bytes.
pub const NONCE_BYTES: usize = 18;
/// How a proof is bound to a connection (RFC 5929).
const END_POINT: &str = "tls-server-end-point";
/// The names of the mechanisms without and with channel binding.
const MECHANISM: &str = "SCRAM-SHA-256";
const MECHANISM_PLUS: &str = "SCRAM-SHA-256-PLUS";

type Key = [u8; KEY_BYTES];

/// The hash for `tls-server-end-point`, which follows the certificate's signature (RFC 5929,
/// section 4.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndPointHash {
    /// SHA-256, also used for MD5 and SHA-1 signatures.
    Sha256,
    /// SHA-384.
    Sha384,
    /// SHA-512.
    Sha512,
}

impl EndPointHash {
    /// The hash of a certificate, as DER.
    pub fn of(self, certificate: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha384 => &digest::SHA384,
            Self::Sha512 => &digest::SHA512,
        };
        digest::digest(algorithm, certificate).as_ref().to_vec()
    }
}

/// An unpredictable generator of random bytes: the HMAC of a counter under a secret key.
#[derive(Clone)]
pub struct Source {
    secret: Key,
    next: u64,
}

impl Source {
    /// Creates a generator from a secret.
    pub fn new(secret: [u8; 32]) -> Self {
        Self { secret, next: 0 }
    }

    /// The next bytes, at most 32.
    pub fn draw<const N: usize>(&mut self) -> [u8; N] {
        self.next += 1;
        let random = sign(&self.secret, &self.next.to_be_bytes());
        *random.first_chunk().expect("no more than a signature has")
    }

    /// Derives an independent generator.
    #[must_use]
    pub fn fork(&mut self) -> Self {
        Self::new(self.draw())
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Source")
    }
}

fn sign(key: &[u8], message: &[u8]) -> Key {
    let key = hmac::Key::new(hmac::HMAC_SHA256, key);
    hmac::sign(&key, message).as_ref().try_into().expect("HMAC-SHA-256 has 32 bytes")
}

fn hash(bytes: &[u8]) -> Key {
    digest::digest(&digest::SHA256, bytes).as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// The stored form of a password.
#[derive(Clone, PartialEq, Eq)]
pub struct Verifier {
    iterations: NonZeroU32,
    salt: Vec<u8>,
    /// A hash of the key by which a client proves itself.
    stored_key: Key,
    /// The key with which the server proves that it holds the verifier.
    server_key: Key,
}

impl Verifier {
    /// Derives the verifier of a password with a random salt.
    pub fn of(password: &str, salt: [u8; SALT_BYTES]) -> Self {
        Self::derived(password, &salt, ITERATIONS)
    }

    /// Checks a plaintext password against the verifier.
    ///
    /// A role can choose any iteration count, and here the server does the hashing, so verifiers
    /// with too many iterations never match.
    pub fn is_of(&self, password: &str) -> bool {
        const ITERATIONS_MAX: u32 = 100_000;
        self.iterations.get() <= ITERATIONS_MAX && {
            let sent = Self::derived(password, &self.salt, self.iterations).stored_key;
            aws_lc_rs::constant_time::verify_slices_are_equal(&sent, &self.stored_key).is_ok()
        }
    }

    fn derived(password: &str, salt: &[u8], iterations: NonZeroU32) -> Self {
        // As in PostgreSQL, a password that cannot be normalized, or would become empty, is used
        // unchanged.
        let prepared = stringprep::saslprep(password).ok().filter(|prepared| !prepared.is_empty());
        let prepared = prepared.unwrap_or(password.into());
        let mut salted = [0; KEY_BYTES];
        let algorithm = pbkdf2::PBKDF2_HMAC_SHA256;
        pbkdf2::derive(algorithm, iterations, salt, prepared.as_bytes(), &mut salted);
        let stored_key = hash(&sign(&salted, b"Client Key"));
        let server_key = sign(&salted, b"Server Key");
        Self { iterations, salt: salt.to_vec(), stored_key, server_key }
    }

    /// A mock verifier that no password matches. It looks real, and is stable for a given `secret`
    /// and role.
    pub fn mock(secret: &[u8], role: &str) -> Self {
        let derive_key = |what: &str| sign(secret, format!("{what}\0{role}").as_bytes());
        let salt = derive_key("salt").iter().copied().take(SALT_BYTES).collect();
        let (stored_key, server_key) = (derive_key("stored key"), derive_key("server key"));
        Self { iterations: ITERATIONS, salt, stored_key, server_key }
    }

    /// Reads PostgreSQL's form, which `Display` writes; `None` for anything else.
    pub fn read(text: &str) -> Option<Self> {
        let (iterations, rest) = text.strip_prefix("SCRAM-SHA-256$")?.split_once(':')?;
        let (salt, keys) = rest.split_once('$')?;
        let (stored_key, server_key) = keys.split_once(':')?;
        let key = |text| Key::try_from(Base64::decode_vec(text).ok()?).ok();
        let salt = Base64::decode_vec(salt).ok()?;
        Some(Self {
            iterations: iterations.parse().ok()?,
            salt,
            stored_key: key(stored_key)?,
            server_key: key(server_key)?,
        })
    }
}

impl fmt::Display for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [salt, stored, server] =
            [&self.salt[..], &self.stored_key, &self.server_key].map(Base64::encode_string);
        write!(f, "SCRAM-SHA-256${}:{salt}${stored}:{server}", self.iterations)
    }
}

impl fmt::Debug for Verifier {
    /// Hides the content, which would allow offline guessing.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Verifier")
    }
}

/// A SCRAM exchange that awaits the client's first message.
#[derive(Debug)]
pub struct Exchange {
    verifier: Verifier,
    /// The node's half of the nonce.
    nonce: String,
    /// A hash of the node's certificate, if the client has seen one.
    end_point: Option<Vec<u8>>,
}

impl Exchange {
    /// Starts an exchange for a verifier, with a random nonce.
    pub fn new(verifier: Verifier, nonce: [u8; NONCE_BYTES], end_point: Option<Vec<u8>>) -> Self {
        Self { verifier, nonce: Base64::encode_string(&nonce), end_point }
    }

    /// The offered SASL mechanisms, in order of preference.
    pub fn mechanisms(&self) -> &'static [&'static str] {
        if self.end_point.is_some() { &[MECHANISM_PLUS, MECHANISM] } else { &[MECHANISM] }
    }

    /// Handles the client's first message.
    ///
    /// # Errors
    /// `08P01` if it is malformed, `28000` for a channel binding mismatch, `0A000` for an
    /// unsupported feature.
    pub fn challenge(self, mechanism: &str, message: &[u8]) -> Result<Challenge> {
        let is_bound = match mechanism {
            MECHANISM => false,
            MECHANISM_PLUS if self.end_point.is_some() => true,
            _ => {
                let message = "client selected an invalid SASL authentication mechanism";
                return Err(Error::new(sqlstate::PROTOCOL_VIOLATION, message));
            }
        };

        // Parse the client's first message.
        let text = text_of(message)?;
        let flag_end = text.find(',').ok_or_else(|| malformed(ENDS))?;
        let (flag, rest) = text.split_at(flag_end);
        self.check_flag(flag, is_bound)?;
        let Some(bare) = rest.strip_prefix(",,") else {
            if rest.starts_with(",a") {
                let what = "client uses authorization identity, but it";
                return Err(Error::unsupported(what));
            }
            return Err(malformed("Unexpected attribute in client-first-message."));
        };
        if bare.starts_with('m') {
            let message = "client requires an unsupported SCRAM extension";
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
        let mut attributes = bare.split(',');
        value(attributes.next(), 'n')?; // The startup packet has already named the role.
        let nonce = value(attributes.next(), 'r')?;
        if nonce.is_empty() || !nonce.bytes().all(|byte| byte.is_ascii_graphic()) {
            let message = "non-printable characters in SCRAM nonce";
            return Err(Error::new(sqlstate::PROTOCOL_VIOLATION, message));
        }

        // Answer with the combined nonce, the salt and the iteration count.
        let nonce = format!("{nonce}{}", self.nonce);
        let Verifier { salt, iterations, .. } = &self.verifier;
        let said = format!("r={nonce},s={},i={iterations}", Base64::encode_string(salt));
        // The channel binding data that the client must repeat in its final message.
        let mut header = format!("{flag},,").into_bytes();
        header.extend(self.end_point.filter(|_| is_bound).unwrap_or_default());
        let header = Base64::encode_string(&header);
        let before = format!("{bare},{said}");
        Ok(Challenge {
            verifier: self.verifier,
            is_bound,
            header,
            nonce,
            server_first: said,
            first_messages: before,
        })
    }

    /// Checks the client's channel binding flag against the chosen mechanism and the offered ones.
    fn check_flag(&self, flag: &str, is_bound: bool) -> Result<()> {
        match flag {
            "n" | "y" if is_bound => Err(malformed(
                "The client selected SCRAM-SHA-256-PLUS, but the SCRAM message does not include \
                 channel binding data.",
            )),
            "n" => Ok(()),
            "y" if self.end_point.is_none() => Ok(()),
            // A man in the middle has removed the offer of channel binding.
            "y" => {
                let message = "SCRAM channel binding negotiation error";
                let code = sqlstate::INVALID_AUTHORIZATION_SPECIFICATION;
                Err(Error::new(code, message).with_detail(
                    "The client supports SCRAM channel binding but thinks the server does not.  \
                     However, this server does support channel binding.",
                ))
            }
            _ => match flag.strip_prefix("p=") {
                Some(END_POINT) if is_bound => Ok(()),
                Some(_) if !is_bound => Err(malformed(
                    "The client selected SCRAM-SHA-256 without channel binding, but the SCRAM \
                     message includes channel binding data.",
                )),
                Some(kind) => {
                    let message = format!("unsupported SCRAM channel-binding type \"{kind}\"");
                    Err(Error::new(sqlstate::PROTOCOL_VIOLATION, message))
                }
                None => Err(malformed("Unexpected channel-binding flag.")),
            },
        }
    }
}

/// A SCRAM exchange that awaits the client's proof.
#[derive(Debug)]
pub struct Challenge {
    verifier: Verifier,
    is_bound: bool,
    header: String,
    nonce: String,
    server_first: String,
    /// Both first messages, which the proof covers.
    first_messages: String,
}

impl Challenge {
    /// The server's first message, with nonce, salt and iteration count.
    pub fn message(&self) -> &str {
        &self.server_first
    }

    /// Verifies the client's final message. Returns the server's signature, or `None` if the proof
    /// is wrong.
    ///
    /// # Errors
    /// `08P01` if the message is malformed, `28000` if it is bound to another certificate.
    pub fn finish(&self, message: &[u8]) -> Result<Option<String>> {
        let text = text_of(message)?;
        let (covered, proof) = text.rsplit_once(",p=").ok_or_else(|| malformed(ENDS))?;
        let mut attributes = covered.split(',');

        // The channel binding and the nonce must match those of the first messages.
        if value(attributes.next(), 'c')? != self.header {
            let (code, message) = if self.is_bound {
                let code = sqlstate::INVALID_AUTHORIZATION_SPECIFICATION;
                (code, "SCRAM channel binding check failed")
            } else {
                let what = "unexpected SCRAM channel-binding attribute in client-final-message";
                (sqlstate::PROTOCOL_VIOLATION, what)
            };
            return Err(Error::new(code, message));
        }
        if value(attributes.next(), 'r')? != self.nonce {
            return Err(Error::new(sqlstate::PROTOCOL_VIOLATION, "invalid SCRAM response")
                .with_detail("Nonce does not match."));
        }

        // Recover the client key from the proof, and compare its hash in constant time.
        let proof = Base64::decode_vec(proof).ok().and_then(|proof| Key::try_from(proof).ok());
        let proof = proof.ok_or_else(|| malformed("Malformed proof in client-final-message."))?;
        let signed = format!("{},{covered}", self.first_messages);
        let mut client_key = sign(&self.verifier.stored_key, signed.as_bytes());
        client_key.iter_mut().zip(proof).for_each(|(byte, proof)| *byte ^= proof);
        let is_right =
            constant_time::verify_slices_are_equal(&hash(&client_key), &self.verifier.stored_key);
        if is_right.is_err() {
            return Ok(None);
        }

        let signature = sign(&self.verifier.server_key, signed.as_bytes());
        Ok(Some(format!("v={}", Base64::encode_string(&signature))))
    }
}

const ENDS: &str = "Attribute expected, but found end of string.";

fn malformed(why: &str) -> Error {
    Error::new(sqlstate::PROTOCOL_VIOLATION, "malformed SCRAM message").with_detail(why)
}

fn text_of(message: &[u8]) -> Result<&str> {
    match std::str::from_utf8(message) {
        Ok("") => Err(malformed("The message is empty.")),
        Ok(text) if !text.contains('\0') => Ok(text),
        _ => Err(malformed("Message length does not match input length.")),
    }
}

/// The value of a required attribute; an error if it is missing or has another name.
fn value(attribute: Option<&str>, name: char) -> Result<&str> {
    let attribute = attribute.filter(|text| !text.is_empty()).ok_or_else(|| malformed(ENDS))?;
    let found = attribute.strip_prefix(name).ok_or_else(|| {
        let found = attribute.chars().next().unwrap_or_default().escape_default();
        malformed(&format!("Expected attribute \"{name}\" but found \"{found}\"."))
    })?;
    found
        .strip_prefix('=')
        .ok_or_else(|| malformed(&format!("Expected character \"=\" for attribute \"{name}\".")))
}

/// The final message of a client that knows the password, with this channel binding data.
/// A node is no client: tests of logins use this.
pub fn client_final_message(
    password: &str,
    first: &str,
    challenge: &str,
    binding: &[u8],
) -> String {
    let (_, bare) = first.split_once(",,").expect("a well-formed message");
    let attributes: Vec<&str> = challenge.split(',').map(|attribute| &attribute[2..]).collect();
    let salt = Base64::decode_vec(attributes[1]).expect("a well-formed message");
    let iterations = attributes[2].parse().expect("a well-formed message");
    let mut salted = [0; KEY_BYTES];
    let algorithm = pbkdf2::PBKDF2_HMAC_SHA256;
    pbkdf2::derive(algorithm, iterations, &salt, password.as_bytes(), &mut salted);
    let key = sign(&salted, b"Client Key");
    let covered = format!("c={},r={}", Base64::encode_string(binding), attributes[0]);
    let signature = sign(&hash(&key), format!("{bare},{challenge},{covered}").as_bytes());
    let proof: Vec<u8> = key.iter().zip(signature).map(|(key, mask)| key ^ mask).collect();
    format!("{covered},p={}", Base64::encode_string(&proof))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 7677, section 3: the password is "pencil".
    const NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const FIRST: &str = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
    const CHALLENGE: &str = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
        s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    const LAST: &str = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
        p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    const PROOF: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

    fn pencil() -> Verifier {
        let salt = Base64::decode_vec("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        Verifier::of("pencil", salt.try_into().unwrap())
    }

    fn exchange() -> Exchange {
        Exchange { verifier: pencil(), nonce: NONCE.to_owned(), end_point: None }
    }

    #[test]
    fn the_exchange_matches_the_example_of_the_rfc() {
        let challenge = exchange().challenge(MECHANISM, FIRST.as_bytes()).unwrap();
        assert_eq!(challenge.message(), CHALLENGE);
        assert_eq!(challenge.finish(LAST.as_bytes()), Ok(Some(PROOF.to_owned())));
        assert_eq!(client_final_message("pencil", FIRST, CHALLENGE, b"n,,"), LAST);
    }

    #[test]
    fn a_verifier_is_kept_in_the_form_of_postgresql() {
        // PostgreSQL 15's verifier for "pencil", with the salt of the RFC.
        let text = "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==\
            $WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=\
            :wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=";
        assert_eq!(pencil().to_string(), text);
        assert_eq!(Verifier::read(text), Some(pencil()));
        let others = ["", "md5abc", "SCRAM-SHA-256$0:AA==$AA==:AA==", &text[..text.len() - 1]];
        for other in others {
            assert_eq!(Verifier::read(other), None, "{other}");
        }
        assert!(!format!("{:?}", pencil()).contains("WG5"));
    }

    #[test]
    fn draws_and_forks_differ_and_a_seed_repeats_them() {
        let mut source = Source::new([1; 32]);
        let mut fork = source.fork();
        let drawn = [source.draw::<16>(), source.draw(), fork.draw(), fork.draw()];
        assert!((1..4).all(|at| !drawn[..at].contains(&drawn[at])));
        assert_eq!(Source::new([1; 32]).fork().draw::<16>(), drawn[2], "a seed repeats them");
    }

    #[test]
    fn passwords_are_normalized() {
        let salt = [7; SALT_BYTES];
        // RFC 4013, section 3: a soft hyphen is nothing, a Roman numeral is its letters.
        assert_eq!(Verifier::of("I\u{ad}X", salt), Verifier::of("\u{2168}", salt));
        assert_ne!(Verifier::of("a\u{7}", salt), Verifier::of("a", salt), "as it is");
    }

    #[test]
    fn a_wrong_password_fails_without_a_stated_cause() {
        let challenge = exchange().challenge(MECHANISM, FIRST.as_bytes()).unwrap();
        let wrong = client_final_message("pencils", FIRST, challenge.message(), b"n,,");
        assert_eq!(challenge.finish(wrong.as_bytes()), Ok(None));
        let nobody = |secret: &[u8], role| Verifier::mock(secret, role);
        assert_eq!(nobody(b"1", "eve"), nobody(b"1", "eve"));
        assert_ne!(nobody(b"1", "eve").salt, nobody(b"1", "ada").salt);
        assert_ne!(nobody(b"1", "eve").salt, nobody(b"2", "eve").salt);
        let asked = Exchange::new(nobody(b"1", "eve"), [1; NONCE_BYTES], None);
        let challenge = asked.challenge(MECHANISM, FIRST.as_bytes()).unwrap();
        let guess = client_final_message("", FIRST, challenge.message(), b"n,,");
        assert_eq!(challenge.finish(guess.as_bytes()), Ok(None));
    }

    #[test]
    fn a_proof_is_bound_to_the_certificate_that_was_seen() {
        let bound = || Exchange::new(pencil(), [1; NONCE_BYTES], Some(b"own".to_vec()));
        assert_eq!(bound().mechanisms(), [MECHANISM_PLUS, MECHANISM]);
        let first = FIRST.replace("n,,", "p=tls-server-end-point,,");
        for (seen, is_right) in [("own", true), ("another", false)] {
            let challenge = bound().challenge(MECHANISM_PLUS, first.as_bytes()).unwrap();
            let binding = format!("p=tls-server-end-point,,{seen}");
            let last =
                client_final_message("pencil", &first, challenge.message(), binding.as_bytes());
            let end = challenge.finish(last.as_bytes());
            match end {
                Ok(Some(_)) => assert!(is_right),
                Ok(None) => panic!("the password is right"),
                Err(error) => {
                    assert!(!is_right);
                    assert_eq!(error.message, "SCRAM channel binding check failed");
                }
            }
        }
        // A client that was offered no channel binding has suffered a downgrade.
        let first = FIRST.replace("n,,", "y,,");
        let error = bound().challenge(MECHANISM, first.as_bytes()).unwrap_err();
        assert_eq!(error.message, "SCRAM channel binding negotiation error");
        exchange().challenge(MECHANISM, first.as_bytes()).expect("there is none");
    }

    #[test]
    fn malformed_messages_are_errors() {
        let firsts = [
            "",
            "n",
            "n,",
            "n,,",
            "x,,n=,r=a",
            "n,a=eve,n=,r=a",
            "n,,r=a",
            "n,,n=",
            "n,,n=,r=",
            "n,,m=1,n=,r=a",
            "n,,n=,r=\u{e9}",
            "n,,n,r=a",
            "p=tls-unique,,n=,r=a",
            "n,,n=\0,r=a",
        ];
        for first in firsts {
            assert!(exchange().challenge(MECHANISM, first.as_bytes()).is_err(), "{first:?}");
        }
        assert!(exchange().challenge(MECHANISM_PLUS, FIRST.as_bytes()).is_err());
        assert!(exchange().challenge("PLAIN", FIRST.as_bytes()).is_err());
        let challenge = exchange().challenge(MECHANISM, FIRST.as_bytes()).unwrap();
        for end in 0..LAST.len() {
            assert!(challenge.finish(&LAST.as_bytes()[..end]).is_err(), "{end}");
        }
        for (part, other) in [("biws", "eSws"), ("r=r", "r=s"), ("c=", "d="), ("p=d", "p=dd")] {
            let last = LAST.replace(part, other);
            assert!(challenge.finish(last.as_bytes()).is_err(), "{last}");
        }
    }
}
