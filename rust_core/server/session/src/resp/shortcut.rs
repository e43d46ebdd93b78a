//! The commands that the shortcut (the fast path that bypasses the control plane) answers, their statements,
//! and their replies.
//!
//! A command qualifies only in a plain and valid form, so that the control plane alone holds
//! Redis's rules for arguments. The statements assume the table of `phantomdb/server/redis`.

use std::fmt::Write as _;
use std::sync::Arc;

use phantom_base::Map;
use phantom_executor::point::{KEYS_MAX, ROWS_MAX};
use phantom_functions::builtins::cache::{integer, key_id};
use phantom_protocol::resp::{Command, reply};

use super::combiner::Write;
use super::{Entry, Mode, Shared, Store, Usage};
use crate::caller::{Parameter, RESULT_BYTES_MAX, Row, Rows};

/// Longer keys and values go to the control plane, which knows the limits.
const KEY_BYTES_MAX: usize = 1 << 10;
const VALUE_BYTES_MAX: usize = 256 << 10;
/// No further command joins a statement that writes this many bytes.
pub const JOINED_BYTES_MAX: usize = 256 << 10;
/// The most bytes of values that are copied into replies at once, counting each repetition of a key.
/// A larger reply is left to the control plane, which has the request's budget.
const REPLY_BYTES_MAX: usize = RESULT_BYTES_MAX;
/// Longer times to live go to the control plane, which checks for overflow: about 35,000 years.
const TTL_MS_MAX: i64 = 1 << 50;

/// Whether a row counts as a key, and the opposite for the existing row of an upsert. The kinds are
/// `Entry::FOLLOWER` here and `Entry::STRING` below.
const IS_LIVE: &str = "(kind <> 6 AND (expires IS NULL OR expires > phantom.clock()))";
const IS_DEAD: &str = "(k.kind = 6 OR k.expires <= phantom.clock())";
/// The assignments that make any row that of a string.
const AS_STRING: &str = "kind = 1, version = excluded.version, \
                         generation = NULL, count = NULL, bytes = NULL, head = NULL";

/// The kind of reply to a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Read {
    Get,
    Many,
    Exists,
    /// The time to live, in units of this many milliseconds.
    Ttl(i64),
}

impl Read {
    /// The bytes of an entry's value that the reply holds.
    fn value_bytes(self, entry: Option<&Entry<'_>>) -> usize {
        let value =
            entry.and_then(|entry| entry.string).filter(|_| matches!(self, Self::Get | Self::Many));
        value.map_or(0, <[u8]>::len)
    }
}

/// A command that the shortcut can answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SimpleCommand {
    Ping,
    /// The keys are all arguments.
    Read(Read),
    /// SET and its relatives. The key is the first argument, and the value is at `value`. MSET
    /// repeats the pair.
    Set {
        value: usize,
        pairs: usize,
        ttl_ms: Option<i64>,
        if_absent: bool,
    },
    Add(i64),
    /// The keys are all arguments.
    Delete,
    /// GET of a bound table's row: the statement, and the length of the prefix.
    Bound(Arc<str>, usize),
}

impl SimpleCommand {
    /// Recognises a command. `None` leaves it to the control plane.
    pub fn of(command: &Command, mode: &Mode, shared: &Shared) -> Option<Self> {
        let plain = Self::by_name(command)?;
        let is_short = |key: &[u8]| key.len() <= KEY_BYTES_MAX;
        let size_bytes: usize = command.iter().map(Vec::len).sum();
        let adds_data = matches!(plain, Self::Set { .. } | Self::Add(_));
        if !plain.keys(command).all(is_short)
            || size_bytes > VALUE_BYTES_MAX
            || adds_data && shared.is_full
        {
            return None;
        }
        let bindings = shared.bindings.iter().filter(|_| mode.database == 0);
        let mut prefixes =
            bindings.flat_map(|binding| binding.key_prefix.iter().chain(&binding.follow_prefix));
        let is_used =
            |prefix: &&String| plain.keys(command).any(|key| key.starts_with(prefix.as_bytes()));
        match prefixes.find(is_used) {
            None => Some(plain),
            Some(prefix) if plain == Self::Read(Read::Get) => {
                Some(Self::Bound(Arc::clone(shared.bound_gets.get(prefix)?), prefix.len()))
            }
            Some(_) => None,
        }
    }

    fn by_name(command: &Command) -> Option<Self> {
        let (given, arguments) = command.split_first()?;
        let mut name = [0; 6];
        let name = name.get_mut(..given.len())?;
        name.copy_from_slice(given);
        name.make_ascii_uppercase();
        let set = |value, pairs, ttl_ms| Self::Set { value, pairs, ttl_ms, if_absent: false };
        let are_keys = (1..=KEYS_MAX).contains(&arguments.len());
        Some(match (&*name, arguments) {
            (b"GET", [_]) => Self::Read(Read::Get),
            (b"SET", [_, _, options @ ..]) => Self::set(options)?,
            (b"PING", []) => Self::Ping,
            (b"MGET", _) if are_keys => Self::Read(Read::Many),
            (b"EXISTS", _) if are_keys => Self::Read(Read::Exists),
            (b"TTL", [_]) => Self::Read(Read::Ttl(1_000)),
            (b"PTTL", [_]) => Self::Read(Read::Ttl(1)),
            (b"SETEX", [_, ttl, _]) => set(3, 1, Some(ttl_ms(ttl, 1_000)?)),
            (b"PSETEX", [_, ttl, _]) => set(3, 1, Some(ttl_ms(ttl, 1)?)),
            (b"MSET", _) if are_keys && arguments.len() % 2 == 0 => {
                let mut keys: Vec<_> = arguments.iter().step_by(2).collect();
                keys.sort_unstable();
                keys.dedup();
                // One statement cannot write a row twice.
                (keys.len() * 2 == arguments.len()).then(|| set(2, keys.len(), None))?
            }
            (b"INCR", [_]) => Self::Add(1),
            (b"DECR", [_]) => Self::Add(-1),
            (b"INCRBY", [_, by]) => Self::Add(integer(by)?),
            (b"DECRBY", [_, by]) => Self::Add(integer(by)?.checked_neg()?),
            (b"DEL" | b"UNLINK", _) if are_keys => Self::Delete,
            _ => return None,
        })
    }

    fn set(mut options: &[Vec<u8>]) -> Option<Self> {
        let (mut ttl, mut if_absent) = (None, false);
        while let Some((option, rest)) = options.split_first() {
            options = rest;
            if option.eq_ignore_ascii_case(b"NX") {
                if_absent = true;
                continue;
            }
            let units = [(b"EX", 1_000), (b"PX", 1)];
            let (_, unit_ms) = units.iter().find(|(name, _)| option.eq_ignore_ascii_case(*name))?;
            let (amount, rest) = options.split_first().filter(|_| ttl.is_none())?;
            (ttl, options) = (Some(ttl_ms(amount, *unit_ms)?), rest);
        }
        Some(Self::Set { value: 2, pairs: 1, ttl_ms: ttl, if_absent })
    }

    /// The keys of the command.
    pub fn keys<'a>(&self, command: &'a Command) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let (count, step) = match self {
            Self::Ping => (0, 1),
            Self::Read(_) | Self::Delete => (usize::MAX, 1),
            Self::Set { pairs, .. } => (*pairs, 2),
            Self::Add(_) | Self::Bound(..) => (1, 1),
        };
        command[1..].iter().step_by(step).take(count).map(Vec::as_slice)
    }
}

fn ttl_ms(amount: &[u8], unit_ms: i64) -> Option<i64> {
    integer(amount)?.checked_mul(unit_ms).filter(|ms| (1..=TTL_MS_MAX).contains(ms))
}

/// The kinds of statements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shape {
    Select,
    Upsert,
    UpsertIfAbsent,
    Add,
    Delete,
}

/// The texts of statements, by shape, database and number of keys.
#[derive(Debug, Default)]
pub struct Texts(Map<(Shape, u8, usize), String>);

impl Texts {
    pub fn get(&mut self, shape: Shape, database: u8, keys: usize) -> &str {
        self.0.entry((shape, database, keys)).or_insert_with(|| text(shape, database, keys))
    }
}

/// A statement's text. A write's first parameter is its version; each row then has an id, a value
/// and a time to live.
fn text(shape: Shape, database: u8, keys: usize) -> String {
    let table = format!("kv.keys{database}");
    let list: Vec<String> = (1..=keys).map(|number| format!("${number}")).collect();
    let by_id =
        if keys == 1 { "id = $1".to_owned() } else { format!("id IN ({})", list.join(", ")) };

    // All writes but DELETE share this upsert.
    let mut upsert =
        format!("INSERT INTO {table} AS k (id, kind, value, expires, version) VALUES ");
    for row in 0..keys {
        let (comma, id) = (if row == 0 { "" } else { ", " }, 2 + 3 * row);
        let (value, ttl) = (id + 1, id + 2);
        _ = write!(upsert, "{comma}(${id}, 1, ${value}, phantom.clock() + ${ttl}::int8, $1)");
    }
    _ = write!(upsert, " ON CONFLICT (id) DO UPDATE SET {AS_STRING}");
    let replace = "value = excluded.value, expires = excluded.expires";

    match shape {
        Shape::Select => format!(
            "SELECT id, kind = 1, value, expires - phantom.clock() FROM {table} \
             WHERE {by_id} AND {IS_LIVE}"
        ),
        Shape::Upsert => format!("{upsert}, {replace}"),
        Shape::UpsertIfAbsent => format!("{upsert}, {replace} WHERE {IS_DEAD}"),
        Shape::Add => format!(
            "{upsert}, expires = CASE WHEN {IS_DEAD} THEN NULL ELSE k.expires END, \
             value = CASE WHEN {IS_DEAD} THEN excluded.value \
             ELSE phantom.kv_add(k.value, $5) END \
             WHERE k.kind = 1 OR {IS_DEAD} RETURNING value"
        ),
        Shape::Delete => format!("DELETE FROM {table} WHERE {by_id} RETURNING {IS_LIVE}"),
    }
}

/// The surroundings of one step of a connection.
pub struct Context<'a> {
    pub mode: &'a Mode,
    pub shared: &'a mut Shared,
    pub store: &'a mut dyn Store,
    pub now_ms: u64,
    /// The connection's number.
    pub connection: u64,
}

impl Context<'_> {
    fn touch(&mut self, id: &[u8]) {
        self.shared.usage.touch(id, self.now_ms, || self.store.draw());
    }

    /// Records that a read has found a key. As in Redis, EXISTS and TTL do not count as uses.
    fn note_use(&mut self, read: Read, id: &[u8]) {
        if matches!(read, Read::Get | Read::Many) {
            self.touch(id);
        }
    }

    /// The shard of a command that is a SET of one key, without a condition.
    pub fn shard_of_set(&mut self, plain: &SimpleCommand, command: &Command) -> Option<u32> {
        let is_simple = matches!(plain, SimpleCommand::Set { pairs: 1, if_absent: false, .. });
        is_simple.then(|| self.store.shard_of(self.mode, &key_id(&command[1])))?
    }

    /// Answers a read without a statement, if the node can. Otherwise `out` is unchanged.
    pub fn read_at_once(&mut self, read: Read, command: &Command, out: &mut Vec<u8>) -> bool {
        let (start, keys, mut bytes) = (out.len(), &command[1..], 0);
        let mut answer = Answer::begin(read, keys.len(), self, out);
        for key in keys {
            let (id, hits) = (key_id(key), answer.hits);
            let mut add = |entry: Option<Entry<'_>>| {
                bytes += read.value_bytes(entry.as_ref());
                if bytes <= REPLY_BYTES_MAX {
                    answer.add(entry, out);
                }
            };
            if !self.store.look_up(self.mode, &id, &mut add) || bytes > REPLY_BYTES_MAX {
                out.truncate(start);
                return false;
            }
            if answer.hits > hits {
                self.note_use(read, &id);
            }
        }
        answer.end(&self.shared.usage, out);
        true
    }
}

/// The reply to a read, while it is written.
struct Answer {
    read: Read,
    is_resp3: bool,
    keys: usize,
    hits: usize,
}

impl Answer {
    fn begin(read: Read, keys: usize, context: &Context<'_>, out: &mut Vec<u8>) -> Self {
        if read == Read::Many {
            reply::length(out, b'*', keys);
        }
        Self { read, is_resp3: context.mode.is_resp3, keys, hits: 0 }
    }

    fn add(&mut self, entry: Option<Entry<'_>>, out: &mut Vec<u8>) {
        self.hits += usize::from(entry.is_some());
        match (self.read, entry) {
            (Read::Get, Some(Entry { string: None, .. })) => out.extend(reply::WRONG_TYPE),
            (Read::Get | Read::Many, entry) => {
                reply::bulk(out, entry.and_then(|entry| entry.string), self.is_resp3);
            }
            (Read::Exists, _) => {}
            (Read::Ttl(unit_ms), entry) => {
                let rounded = |ms: i64| ms.saturating_add(unit_ms / 2) / unit_ms;
                // As in Redis, -2 means that the key does not exist, and -1 that it does not expire.
                reply::number(
                    out,
                    b':',
                    entry.map_or(-2, |entry| entry.ttl_ms.map_or(-1, rounded)),
                );
            }
        }
    }

    fn end(self, usage: &Usage, out: &mut Vec<u8>) {
        usage.hits.add(self.hits);
        usage.misses.add(self.keys - self.hits);
        if self.read == Read::Exists {
            reply::length(out, b':', self.hits);
        }
    }
}

/// Consecutive commands that one statement answers.
#[derive(Debug)]
pub struct Batch {
    commands: Vec<(SimpleCommand, Command)>,
    /// The ids of the commands' keys, in their order.
    ids: Vec<Vec<u8>>,
    size_bytes: usize,
}

impl Batch {
    pub fn new(plain: SimpleCommand, command: Command) -> Self {
        let mut batch = Self { commands: Vec::new(), ids: Vec::new(), size_bytes: 0 };
        batch.add(plain, command);
        batch
    }

    pub fn add(&mut self, plain: SimpleCommand, command: Command) {
        self.ids.extend(plain.keys(&command).map(key_id));
        self.size_bytes += command[1..].iter().map(Vec::len).sum::<usize>();
        self.commands.push((plain, command));
    }

    /// Whether the batch's statement can answer this command too.
    pub fn accepts(&self, plain: &SimpleCommand, command: &Command) -> bool {
        let keys = self.ids.len() + plain.keys(command).count();
        let is_new = |key: &[u8]| self.ids.iter().all(|id| id[8..] != *key);
        match (&self.commands[0].0, plain) {
            (SimpleCommand::Read(_), SimpleCommand::Read(_)) => keys <= KEYS_MAX,
            (
                SimpleCommand::Set { if_absent: false, .. },
                SimpleCommand::Set { if_absent: false, .. },
            ) => {
                keys <= ROWS_MAX
                    && self.size_bytes < JOINED_BYTES_MAX
                    && plain.keys(command).all(is_new)
            }
            _ => false,
        }
    }

    /// Whether all further keys are in `shard`, which is that of the first.
    pub fn is_within(&self, shard: u32, context: &mut Context<'_>) -> bool {
        self.ids.iter().skip(1).all(|id| context.store.shard_of(context.mode, id) == Some(shard))
    }

    /// The rows that a batch of SETs writes.
    pub fn writes(&self) -> Vec<Write<'_>> {
        let (mut ids, mut writes) = (self.ids.iter(), Vec::with_capacity(self.ids.len()));
        for (plain, command) in &self.commands {
            let SimpleCommand::Set { value, pairs, ttl_ms, .. } = plain else { continue };
            let values = command[*value..].iter().step_by(2).take(*pairs);
            writes.extend(values.zip(&mut ids).map(|(value, id)| (&id[..], &value[..], *ttl_ms)));
        }
        writes
    }

    pub fn is_write(&self) -> bool {
        matches!(
            self.commands[0].0,
            SimpleCommand::Set { .. } | SimpleCommand::Add(_) | SimpleCommand::Delete
        )
    }

    pub fn into_commands(self) -> Vec<Command> {
        self.commands.into_iter().map(|(_, command)| command).collect()
    }

    /// Starts the statement. Returns false if it could not start.
    pub fn start(&self, context: &mut Context<'_>) -> bool {
        let Context { mode, shared, store, .. } = context;
        let role = mode.role.as_deref().expect("the shortcut is for authenticated clients");
        let ids = self.ids.iter().map(|id| Parameter::Binary(id));
        let mut parameters = Vec::with_capacity(3 * self.ids.len() + 2);
        let (first, amount);
        let (shape, keys) = match &self.commands[0] {
            (SimpleCommand::Ping, _) => unreachable!("PING needs no statement"),
            (SimpleCommand::Bound(text, prefix), command) => {
                return store.start(role, text, &[Parameter::Text(&command[1][*prefix..])]);
            }
            (plain @ (SimpleCommand::Read(_) | SimpleCommand::Delete), _) => {
                // Keys are repeated up to a power of two, so that there are few statements.
                parameters.extend(ids.cycle().take(self.ids.len().next_power_of_two()));
                (
                    if *plain == SimpleCommand::Delete { Shape::Delete } else { Shape::Select },
                    parameters.len(),
                )
            }
            (SimpleCommand::Set { if_absent, .. }, _) => {
                parameters.push(Parameter::Int8(store.draw().cast_signed()));
                for (id, value, ttl_ms) in self.writes() {
                    let ttl = ttl_ms.map_or(Parameter::Null, Parameter::Int8);
                    parameters.extend([Parameter::Binary(id), Parameter::Binary(value), ttl]);
                }
                (if *if_absent { Shape::UpsertIfAbsent } else { Shape::Upsert }, self.ids.len())
            }
            (SimpleCommand::Add(by), _) => {
                (first, amount) = (by.to_string(), Parameter::Int8(*by));
                parameters.push(Parameter::Int8(store.draw().cast_signed()));
                parameters.extend(ids.chain([
                    Parameter::Binary(first.as_bytes()),
                    Parameter::Null,
                    amount,
                ]));
                (Shape::Add, 1)
            }
        };
        store.start(role, shared.texts.get(shape, mode.database, keys), &parameters)
    }

    /// Removes and returns the reads whose replies, after those before them, would be too large.
    /// `rows` is the statement's result, sorted.
    pub fn split_off_oversized(&mut self, rows: &[Row]) -> Vec<Command> {
        let (mut ids, mut bytes) = (self.ids.iter(), 0);
        let is_oversized = |(plain, command): &(SimpleCommand, Command)| {
            let SimpleCommand::Read(read) = plain else { return false };
            let entries = ids.by_ref().take(command.len() - 1).map(|id| find_entry(rows, id));
            bytes += entries.map(|entry| read.value_bytes(entry.as_ref())).sum::<usize>();
            bytes > REPLY_BYTES_MAX
        };
        let Some(at) = self.commands.iter().position(is_oversized) else { return Vec::new() };
        self.commands.drain(at..).map(|(_, command)| command).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Writes the commands' replies from the statement's result, whose rows are sorted.
    pub fn reply(&self, result: &Rows, context: &mut Context<'_>, out: &mut Vec<u8>) {
        let is_resp3 = context.mode.is_resp3;
        context.shared.usage.commands.add(self.commands.len());
        if matches!(self.commands[0].0, SimpleCommand::Set { .. } | SimpleCommand::Add(_))
            && result.count > 0
        {
            context.shared.usage.bytes_written.add(self.size_bytes + 8 * self.ids.len());
            self.ids.iter().for_each(|id| context.touch(id));
        }

        // Answer each command of the batch from the shared result.
        let mut ids = self.ids.iter();
        let first = result.rows.first().and_then(|row| row.first()?.as_deref());
        for (plain, command) in &self.commands {
            match plain {
                SimpleCommand::Ping => unreachable!("PING needs no statement"),
                SimpleCommand::Read(read) => {
                    let mut answer = Answer::begin(*read, command.len() - 1, context, out);
                    for id in ids.by_ref().take(command.len() - 1) {
                        let entry = find_entry(&result.rows, id);
                        if entry.is_some() {
                            context.note_use(*read, id);
                        }
                        answer.add(entry, out);
                    }
                    answer.end(&context.shared.usage, out);
                }
                SimpleCommand::Bound(..) => {
                    let usage = &context.shared.usage;
                    if first.is_some() { &usage.hits } else { &usage.misses }.add(1);
                    reply::bulk(out, first, is_resp3);
                }
                SimpleCommand::Set { .. } if result.count == 0 => reply::bulk(out, None, is_resp3),
                SimpleCommand::Set { .. } => out.extend(reply::OK),
                SimpleCommand::Add(_) => match first.and_then(integer) {
                    Some(sum) => reply::number(out, b':', sum),
                    None => out.extend(reply::WRONG_TYPE),
                },
                SimpleCommand::Delete => {
                    let was_live = |row: &&Row| row[0].as_deref() == Some(&[1]);
                    reply::length(out, b':', result.rows.iter().filter(was_live).count());
                }
            }
        }
    }

    /// Writes an error as the reply to each command. `text` makes it from the command's name.
    pub fn fail(&self, out: &mut Vec<u8>, text: impl Fn(&str) -> String) {
        for (_, command) in &self.commands {
            reply::error(out, &text(&String::from_utf8_lossy(&command[0]).to_uppercase()));
        }
    }
}

/// Finds a key among the sorted rows of the statement `Shape::Select`.
fn find_entry<'a>(rows: &'a [Row], id: &[u8]) -> Option<Entry<'a>> {
    let row = &rows[rows.binary_search_by_key(&Some(id), |row| row[0].as_deref()).ok()?];
    let is_string = row[1].as_deref() == Some(&[1]);
    let ttl_ms =
        row[3].as_deref().and_then(<[u8]>::first_chunk).map(|bytes| i64::from_be_bytes(*bytes));
    Some(Entry { string: is_string.then(|| row[2].as_deref().unwrap_or_default()), ttl_ms })
}
