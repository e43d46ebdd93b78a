//! `ts_headline`: an excerpt of a text, with the words of a query marked.
//!
//! A *cover* is a shortest run of tokens that matches the query. The excerpt is the best cover, widened
//! or cut to the wanted length; or with `MaxFragments`, the best pieces of all covers.

use phantom_base::{Error, Result, sqlstate};

use crate::Budget;
use crate::characters::is_space;
use crate::config::{Config, LEXEME_BYTES_MAX, Lexized};
use crate::query::Query;
use crate::tokens::{self, TokenKind};
use crate::vector::Position;

/// The options of a headline.
struct Options {
    words_max: usize,
    words_min: usize,
    /// An excerpt avoids ending with a word of at most this many bytes.
    short_bytes: usize,
    fragments_max: usize,
    highlights_all: bool,
    /// The texts before and after a match: `StartSel` and `StopSel`.
    marks: (String, String),
    delimiter: String,
}

/// Reads a name or a value, which may be quoted. `ends` are the characters that end a bare one.
fn read_word(rest: &mut &str, ends: char) -> Option<String> {
    let mut characters = rest.chars();
    let Some(quote) = characters.next().filter(|c| matches!(c, '"' | '\'')) else {
        let word;
        (word, *rest) =
            rest.split_at(rest.find(|c| c == ends || is_space(c)).unwrap_or(rest.len()));
        return (!word.is_empty()).then(|| word.to_owned());
    };
    let mut word = String::new();
    loop {
        let c = characters.next()?;
        let is_doubled =
            (c == quote || (c, quote) == ('\\', '\'')) && characters.as_str().starts_with(c);
        if c == quote && !is_doubled {
            *rest = characters.as_str();
            return Some(word);
        }
        word.push(if is_doubled { characters.next()? } else { c });
    }
}

/// Reads `name = value, ..`.
fn read_list(mut rest: &str) -> Option<Vec<(String, String)>> {
    let mut list = Vec::new();
    loop {
        rest = rest.trim_start_matches(|c| c == ',' || is_space(c));
        if rest.is_empty() {
            return Some(list);
        }
        let name = read_word(&mut rest, '=')?;
        rest = rest.trim_start().strip_prefix('=')?.trim_start();
        list.push((name, read_word(&mut rest, ',')?));
    }
}

/// Checks the length of an option that is copied into the headline.
fn marker(option: &str, value: String) -> Result<String> {
    if i16::try_from(value.len()).is_ok() {
        return Ok(value);
    }
    Err(Error::new(
        sqlstate::INVALID_PARAMETER_VALUE,
        format!("value for \"{option}\" is too long"),
    ))
}

impl Options {
    fn read(text: &str) -> Result<Self> {
        let invalid = |message: String| Error::new(sqlstate::INVALID_PARAMETER_VALUE, message);
        let list = read_list(text).ok_or_else(|| {
            Error::new(sqlstate::SYNTAX_ERROR, format!("invalid parameter list format: \"{text}\""))
        })?;

        // Apply the options over PostgreSQL's defaults.
        let ([mut most, mut least, mut short, mut fragments], mut has_all) =
            ([35, 15, 3, 0], false);
        let [mut start, mut stop, mut delimiter] = ["<b>", "</b>", " ... "].map(str::to_owned);
        for (name, value) in list {
            let number = || {
                value.trim().parse::<i32>().map_err(|_| {
                    let message = format!("invalid input syntax for type integer: \"{value}\"");
                    Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message)
                })
            };
            match name.to_ascii_lowercase().as_str() {
                "maxwords" => most = number()?,
                "minwords" => least = number()?,
                "shortword" => short = number()?,
                "maxfragments" => fragments = number()?,
                "startsel" => start = marker("StartSel", value)?,
                "stopsel" => stop = marker("StopSel", value)?,
                "fragmentdelimiter" => delimiter = marker("FragmentDelimiter", value)?,
                "highlightall" => {
                    has_all = ["1", "on", "true", "t", "y", "yes"]
                        .contains(&&*value.to_ascii_lowercase());
                }
                _ => return Err(invalid(format!("unrecognized headline parameter: \"{name}\""))),
            }
        }

        // Validate them together. HighlightAll waives these rules.
        let rules = [
            (least < most, "MinWords should be less than MaxWords"),
            (least > 0, "MinWords should be positive"),
            (short >= 0, "ShortWord should be >= 0"),
            (fragments >= 0, "MaxFragments should be >= 0"),
        ];
        if let Some((_, broken)) = rules.into_iter().find(|(holds, _)| !holds && !has_all) {
            return Err(invalid(broken.to_owned()));
        }
        let [words_max, words_min, short_bytes, fragments_max] =
            [most.max(1), least, short, fragments].map(|number| number.max(0) as usize);
        Ok(Self {
            words_max,
            words_min,
            short_bytes,
            fragments_max,
            highlights_all: has_all,
            marks: (start, stop),
            delimiter,
        })
    }
}

/// A token of the text. One that matches several operands is repeated for each further one.
#[derive(Clone, Copy)]
struct Token<'t> {
    text: &'t str,
    kind: TokenKind,
    position: usize,
    /// The number of the operand that it matches.
    operand: Option<usize>,
    is_repeated: bool,
    is_shown: bool,
}

impl Token<'_> {
    /// Whether its parts follow it as tokens of their own.
    fn is_compound(&self) -> bool {
        matches!(
            self.kind,
            TokenKind::Url
                | TokenKind::Hyphenated
                | TokenKind::AsciiHyphenated
                | TokenKind::NumHyphenated
        )
    }

    fn is_word(&self) -> bool {
        !matches!(self.kind, TokenKind::Blank | TokenKind::Tag) && !self.is_compound()
    }

    fn is_match(&self) -> bool {
        self.operand.is_some() && !self.is_repeated
    }
}

/// A run of tokens, with the number of its words and of its matches.
#[derive(Clone, Copy)]
struct Run {
    first: usize,
    last: usize,
    words: usize,
    matches: usize,
}

impl Run {
    fn add(&mut self, token: &Token<'_>) {
        self.words += usize::from(token.is_word());
        self.matches += usize::from(token.is_match());
    }

    fn remove(&mut self, token: &Token<'_>) {
        self.words = self.words.saturating_sub(token.is_word().into());
        self.matches = self.matches.saturating_sub(token.is_match().into());
    }
}

struct Headline<'t> {
    tokens: Vec<Token<'t>>,
    options: Options,
    budget: &'t dyn Budget,
}

/// The headline of a text for an unpacked query.
///
/// # Errors
/// `42601`, `22P02` or `22023` for bad options; those of the budget.
pub fn of(
    config: &Config,
    (text, options): (&str, &str),
    query: &Query<'_>,
    budget: &dyn Budget,
) -> Result<String> {
    let (options, operands) = (Options::read(options)?, query.operands());

    // Tokenize the text. A token that matches several operands is repeated for each.
    let (mut tokens, mut last) = (Vec::new(), 0);
    tokens::split(text, budget, |kind, text| {
        let lexized = config.lexize(kind, text);
        last += usize::from(!matches!(lexized, Lexized::Ignored));
        let position = Position::of(last).at.into();
        let token =
            Token { text, kind, position, operand: None, is_repeated: false, is_shown: false };
        let lexeme = if let Lexized::Lexeme(lexeme) = &lexized { lexeme.as_str() } else { "" };
        let mut matched = operands.iter().filter_map(|operand| {
            (operand.lexeme == lexeme || operand.is_prefix && lexeme.starts_with(&*operand.lexeme))
                .then_some(operand.number)
        });
        tokens.extend(
            (text.len() <= LEXEME_BYTES_MAX).then(|| Token { operand: matched.next(), ..token }),
        );
        tokens.extend(matched.map(|number| Token {
            operand: Some(number),
            is_repeated: true,
            ..token
        }));
        budget.spend(256 + operands.len())?;
        budget.afford(2 * size_of_val(tokens.as_slice()))
    })?;

    // Choose the tokens to show.
    let mut headline = Headline { tokens, options, budget };
    if headline.options.highlights_all && headline.options.fragments_max == 0 {
        headline.tokens.iter_mut().for_each(|token| token.is_shown = true);
    } else {
        let covers = headline.covers(query)?;
        headline.choose(&covers)?;
    }
    headline.text()
}

impl Headline<'_> {
    /// Whether an excerpt should not begin or end with a token.
    fn is_bad_end(&self, at: usize) -> bool {
        use TokenKind::{Decimal, Entity, Protocol, Scientific, Signed, Unsigned, Version};
        let token = &self.tokens[at];
        let is_odd = matches!(
            token.kind,
            Scientific | Version | Decimal | Signed | Unsigned | Protocol | Entity
        );
        (is_odd || !token.is_word() || token.text.len() <= self.options.short_bytes)
            && !token.is_match()
    }

    /// The first and last token of each cover. Covers that would be far too long are not looked for.
    fn covers(&self, query: &Query<'_>) -> Result<Vec<(usize, usize)>> {
        let longest = (self.options.words_max * 10)
            .max(100)
            .saturating_mul(self.options.fragments_max.max(1));
        let hits = self
            .tokens
            .iter()
            .enumerate()
            .filter_map(|(at, token)| Some((at, token.operand?, token.position)));
        let (hits, mut covers): (Vec<_>, _) = (hits.collect(), Vec::new());
        let mut positions = vec![Vec::new(); query.operands().len()];
        for (skipped, (first, ..)) in hits.iter().enumerate() {
            self.budget.spend(positions.len())?;
            positions.iter_mut().for_each(Vec::clear);
            for (last, operand, position) in
                hits[skipped..].iter().take_while(|(at, ..)| at - first < longest)
            {
                positions[*operand].push(*position);
                if query.is_in(&positions, self.budget)? {
                    covers.push((*first, *last));
                    break;
                }
            }
        }
        Ok(covers)
    }

    /// The run from `first` to at most `last` that has at most so many words.
    fn run(&self, first: usize, last: usize, words_max: usize) -> Result<Run> {
        let mut run = Run { first, last: first, words: 0, matches: 0 };
        for (at, token) in self.tokens.iter().enumerate().take(last + 1).skip(first) {
            if run.words >= words_max {
                break;
            }
            run.add(token);
            run.last = at;
        }
        self.budget.spend(run.last - first).map(|()| run)
    }

    fn show(&mut self, run: Run) {
        self.tokens[run.first..=run.last]
            .iter_mut()
            .for_each(|token| token.is_shown = !token.is_repeated);
    }

    /// Marks the tokens of the excerpt. Without a cover, that is the beginning of the text.
    fn choose(&mut self, covers: &[(usize, usize)]) -> Result<()> {
        if covers.is_empty() {
            if let Some(last) =
                self.tokens.len().checked_sub(1).filter(|_| self.options.words_min > 0)
            {
                self.show(self.run(0, last, self.options.words_min)?);
            }
            return Ok(());
        }
        if self.options.fragments_max > 0 {
            return self.choose_fragments(covers);
        }
        let mut best: Option<(Run, (bool, usize, bool))> = None;
        for &(first, last) in covers {
            let run = self.excerpt(first, last)?;
            self.budget.spend(run.last - run.first)?;
            // Prefer an excerpt with the whole cover, then one with more matches, then one with a good end.
            let merit = (run.last >= last, run.matches, !self.is_bad_end(run.last));
            best = best.filter(|(_, best_merit)| *best_merit >= merit).or(Some((run, merit)));
        }
        self.show(best.expect("a cover was found").0);
        Ok(())
    }

    /// Widens or cuts a cover to the wanted length, and to good ends.
    fn excerpt(&self, first: usize, last: usize) -> Result<Run> {
        let Options { words_max, words_min, .. } = self.options;
        let mut run = self.run(first, last, words_max)?;
        // The cover is too long: cut it back to a good end.
        if run.words >= words_max {
            let mut at = last.min(run.last + 1);
            while run.words > words_min && at > first && self.is_bad_end(at) {
                run.remove(&self.tokens[at]);
                at -= 1;
                run.last = at;
            }
            return Ok(run);
        }

        // The cover is short enough: extend it to the right, and then to the left if it lacks words.
        let is_enough = |run: &Run, end: usize| {
            run.words >= words_max || run.words >= words_min && !self.is_bad_end(end)
        };
        while !is_enough(&run, run.last) && run.last + 1 < self.tokens.len() {
            run.last += 1;
            run.add(&self.tokens[run.last]);
        }
        let is_short = run.words < words_min;
        while is_short && !is_enough(&run, run.first) && run.first > 0 {
            run.first -= 1;
            run.add(&self.tokens[run.first]);
        }
        Ok(run)
    }

    /// Cuts a cover into pieces of at most the wanted length, which begin and end with matches.
    fn add_fragments(&self, (mut from, last): (usize, usize), out: &mut Vec<Run>) -> Result<()> {
        while from <= last {
            let first = (from..last).find(|at| self.tokens[*at].is_match()).unwrap_or(last);
            let mut run = self.run(first, last, self.options.words_max)?;
            let is_cut = run.last + 1 < last;
            run.last = if is_cut { run.last + 1 } else { last };
            while is_cut && run.last > first && !self.tokens[run.last].is_match() {
                run.remove(&self.tokens[run.last]);
                run.last -= 1;
            }
            from = run.last + 1;
            out.push(run);
        }
        self.budget.afford(2 * size_of_val(out.as_slice()))
    }

    /// Marks the fragments with the most matches, and among those the shortest.
    fn choose_fragments(&mut self, covers: &[(usize, usize)]) -> Result<()> {
        let mut fragments = Vec::new();
        covers.iter().try_for_each(|cover| self.add_fragments(*cover, &mut fragments))?;
        for _ in 0..self.options.fragments_max {
            self.budget.spend(fragments.len())?;
            let best = fragments
                .iter()
                .min_by_key(|fragment| (std::cmp::Reverse(fragment.matches), fragment.words));
            let Some(run) = best.map(|best| self.widened(*best)) else { break };
            self.show(run);
            fragments.retain(|other| other.last < run.first || other.first > run.last);
        }
        Ok(())
    }

    /// Widens a fragment at both ends, but not into one that is shown.
    fn widened(&self, core: Run) -> Run {
        let (mut run, words_max) = (core, self.options.words_max);
        let is_free = |at: usize| self.tokens.get(at).is_some_and(|token| !token.is_shown);
        let half = core.words + words_max.saturating_sub(core.words) / 2;
        while run.words < half && is_free(run.first.wrapping_sub(1)) {
            run.first -= 1;
            run.add(&self.tokens[run.first]);
        }
        while run.first < core.first && self.is_bad_end(run.first) {
            run.remove(&self.tokens[run.first]);
            run.first += 1;
        }
        while run.words < words_max && is_free(run.last + 1) {
            run.last += 1;
            run.add(&self.tokens[run.last]);
        }
        while run.last > core.last && self.is_bad_end(run.last) {
            run.last -= 1;
        }
        run
    }

    fn text(&self) -> Result<String> {
        let Options { marks: (start, stop), delimiter, highlights_all: has_all, .. } =
            &self.options;
        let (mut out, mut has_begun, mut is_inside) = (String::new(), false, false);
        for token in self.tokens.iter().filter(|token| !token.is_repeated) {
            let was_inside = std::mem::replace(&mut is_inside, token.is_shown);
            if is_inside && !was_inside && std::mem::replace(&mut has_begun, true) {
                out.push_str(delimiter);
            }
            match token.kind {
                _ if !is_inside || token.is_compound() => {}
                TokenKind::Tag if !has_all => out.push(' '),
                _ if token.operand.is_some() => out.extend([start, token.text, stop]),
                _ => out.push_str(token.text),
            }
            self.budget.afford(out.len())?;
        }
        Ok(out)
    }
}
