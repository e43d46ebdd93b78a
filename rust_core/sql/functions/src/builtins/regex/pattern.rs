//! A compiled regular expression with POSIX semantics: the leftmost match, and of those the
//! longest, or the shortest for a non-greedy pattern.
//!
//! One engine, the *finder*, finds where a match starts. A second, the *follower*, explores all alternatives
//! from there. The follower is the library's `PikeVM` if that is certain to fill the groups as PostgreSQL does,
//! and otherwise the automaton of `groups`. Patterns with lookaround or back references use neither of the
//! library's engines.

use std::cell::{OnceCell, RefCell};

use phantom_base::Result;
use phantom_memory::Meter;
use phantom_types::regex::syntax::{Flags, TranslatedPattern, too_complex, write};
use regex_automata::nfa::thompson::pikevm::PikeVM;
use regex_automata::nfa::thompson::{self};
use regex_automata::util::primitives::NonMaxUsize;
use regex_automata::{Anchored, Input, Match, MatchKind, meta};

use super::passes::{Found, Search};
use super::program::Program;

/// The maximum size of a compiled pattern, in bytes.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// A compiled pattern.
pub(super) struct Pattern {
    written: TranslatedPattern,
    finder: Option<meta::Regex>,
    /// The second engine, built on first use when a match's extent or groups are needed.
    follower: OnceCell<Follower>,
}

enum Follower {
    Library(PikeVM, Box<RefCell<thompson::pikevm::Cache>>),
    Groups(Box<Program>),
}

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// As `syntax::write`; `2201B` if the pattern is too large.
    pub fn new(pattern: &str, flags: Flags) -> Result<Self> {
        let written = write(pattern, flags)?;
        if written.tree.has_references || !written.lookarounds.is_empty() {
            let follower = Follower::Groups(Box::new(Program::new(&written)?));
            return Ok(Self { written, finder: None, follower: follower.into() });
        }
        let config = meta::Config::new().nfa_size_limit(Some(COMPILED_BYTES_MAX));
        let finder = meta::Regex::builder().configure(config).build(&written.pattern);
        Ok(Self {
            written,
            finder: Some(finder.map_err(|_| too_complex())?),
            follower: OnceCell::new(),
        })
    }

    /// The number of capture groups.
    pub fn groups(&self) -> usize {
        self.written.groups
    }

    /// Whether the pattern matches anywhere in `text`.
    pub fn is_match(&self, text: &str, meter: &Meter) -> Result<bool> {
        match &self.finder {
            Some(finder) => Ok(finder.is_match(text)),
            None => Ok(self.matches(text, meter).find(0)?.is_some()),
        }
    }

    /// Prepares searches in a text.
    pub fn matches<'a>(&'a self, text: &'a str, meter: &'a Meter) -> Matches<'a> {
        Matches { pattern: self, text, meter, search: None, starts: Vec::new() }
    }

    fn follower(&self) -> Result<&Follower> {
        if let Some(follower) = self.follower.get() {
            return Ok(follower);
        }
        self.new_follower().map(|new| self.follower.get_or_init(|| new))
    }

    fn new_follower(&self) -> Result<Follower> {
        let TranslatedPattern { pattern, tree, flags, .. } = &self.written;
        if !flags.ignores_groups && !tree.has_perl_groups() {
            return Ok(Follower::Groups(Box::new(Program::new(&self.written)?)));
        }

        let config = thompson::Config::new().nfa_size_limit(Some(COMPILED_BYTES_MAX));
        let engine = PikeVM::builder()
            .thompson(config)
            .configure(PikeVM::config().match_kind(MatchKind::All))
            .build(pattern)
            .map_err(|_| too_complex())?;
        let cache = engine.create_cache();
        Ok(Follower::Library(engine, Box::new(cache.into())))
    }
}

/// The searches of a pattern in one text, which share their passes over it.
pub(super) struct Matches<'a> {
    pattern: &'a Pattern,
    text: &'a str,
    meter: &'a Meter,
    search: Option<Search<'a>>,
    /// For a pattern without a finder, whether a match may start at each position.
    starts: Vec<bool>,
}

impl<'a> Matches<'a> {
    /// The first match that starts at or after `from`.
    ///
    /// # Errors
    /// `2201B` if the pattern is too large for the second engine, `54001` if its back references take
    /// too many steps; as `Meter::spend`.
    pub fn find(&mut self, from: usize) -> Result<Option<Found>> {
        let pattern = self.pattern;
        let input = Input::new(self.text).range(from..);
        let first = pattern.finder.as_ref().and_then(|finder| finder.search(&input));
        if first.is_none() && pattern.finder.is_some() {
            return Ok(None);
        }
        let (engine, cache) = match pattern.follower()? {
            Follower::Library(engine, cache) => (engine, cache),
            Follower::Groups(program) => return self.run(program, from, first),
        };

        let first = first.expect("the library follows only its own finder");
        let is_shortest = pattern.written.tree.is_shortest();
        let input = input.range(first.start()..).anchored(Anchored::Yes).earliest(is_shortest);
        let mut slots: Vec<Option<NonMaxUsize>> =
            vec![None; engine.get_nfa().group_info().slot_len()];
        let found = engine.search_slots(&mut cache.borrow_mut(), &input, &mut slots);
        assert!(found.is_some(), "both engines find a match, or none");
        let (places, _) = slots.as_chunks::<2>();
        let place = |[start, end]: &[Option<NonMaxUsize>; 2]| {
            Some(start.as_ref()?.get()..end.as_ref()?.get())
        };
        // The library omits trailing groups under `{0}`.
        Ok(Some((0..=pattern.groups()).map(|number| places.get(number).and_then(place)).collect()))
    }

    fn run(
        &mut self,
        program: &'a Program,
        from: usize,
        first: Option<Match>,
    ) -> Result<Option<Found>> {
        let search = match &mut self.search {
            Some(search) => search,
            none => {
                none.insert(Search::new(program, self.pattern.groups(), self.text, self.meter)?)
            }
        };
        search.found.fill(None);

        if let Some(first) = first {
            search.match_at(first.start(), Some(first.end()))?;
        } else {
            if self.starts.is_empty() {
                self.starts = search.all_starts(&program.root)?;
            }
            let mut starts = (from..self.starts.len()).filter(|at| self.starts[*at]);
            if program.root.has_references {
                search.try_starts(starts)?;
            } else if let Some(start) = starts.next() {
                search.match_at(start, None)?;
            }
        }
        search.settle()?;
        Ok(search.found[0].is_some().then(|| search.found.clone()))
    }
}
