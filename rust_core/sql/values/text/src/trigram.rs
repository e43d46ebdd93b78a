//! Trigrams, as `pg_trgm` defines them: runs of three characters in the lower-cased words of a text,
//! each word with two spaces before it and one behind.
//!
//! Indexes store trigrams, so the trigrams of a text must never change.

use phantom_base::Result;

use crate::Budget;
use crate::characters::is_alphanumeric;

/// Three ASCII characters, or three bytes of the checksum of other ones. PostgreSQL sorts them as
/// signed bytes.
pub type Trigram = [i8; 3];

/// The memory that a character of a text needs while its trigrams are compared.
const CHARACTER_BYTES: usize = 48;

/// PostgreSQL's legacy CRC-32, which shifts left although its table is the reflected one.
fn checksum(bytes: &[u8]) -> u32 {
    let entry = |at: u32| (0..8).fold(at, |crc, _| (crc >> 1) ^ (0xEDB8_8320 * (crc & 1)));
    !bytes.iter().fold(u32::MAX, |sum, byte| entry((sum >> 24) ^ u32::from(*byte)) ^ (sum << 8))
}

fn trigram_of(run: &[char]) -> Trigram {
    if run.iter().all(char::is_ascii) {
        return [run[0] as i8, run[1] as i8, run[2] as i8];
    }
    let [a, b, c, _] = checksum(String::from_iter(run).as_bytes()).to_le_bytes();
    [a as i8, b as i8, c as i8]
}

/// Appends the trigrams of a part of a word. `edges` says whether that part is at the word's start, and
/// whether it is at its end.
fn add_word(word: impl Iterator<Item = char>, edges: (bool, bool), out: &mut Vec<Trigram>) {
    let before = if edges.0 { "  " } else { "" };
    let padded: Vec<char> = before.chars().chain(word).chain(edges.1.then_some(' ')).collect();
    out.extend(padded.windows(3).map(trigram_of));
}

/// The trigrams of a lower-cased text in their order, and the position after each word's last.
fn trigrams_and_word_ends(lowered: &str) -> (Vec<Trigram>, Vec<usize>) {
    let (mut all, mut ends) = (Vec::new(), Vec::new());
    for word in lowered.split(|c| !is_alphanumeric(c)).filter(|word| !word.is_empty()) {
        add_word(word.chars(), (true, true), &mut all);
        ends.push(all.len());
    }
    (all, ends)
}

fn distinct(mut trigrams: Vec<Trigram>) -> Vec<Trigram> {
    trigrams.sort_unstable();
    trigrams.dedup();
    trigrams
}

/// The distinct trigrams of a lower-cased text, sorted.
pub fn of_text(lowered: &str, budget: &dyn Budget) -> Result<Vec<Trigram>> {
    budget.afford(lowered.len() * 2 * size_of::<Trigram>())?;
    budget.spend(lowered.len() * 8)?;
    Ok(distinct(trigrams_and_word_ends(lowered).0))
}

/// The trigrams that occur in every text that matches a lower-cased LIKE pattern.
pub fn of_pattern(lowered: &str) -> Vec<Trigram> {
    let (mut all, mut word, mut follows_wildcard) = (Vec::new(), String::new(), false);
    let mut characters = lowered.chars();
    loop {
        let written = characters.next();
        let is_wildcard = matches!(written, Some('%' | '_'));
        let meant = if written == Some('\\') { characters.next() } else { written };
        if let Some(c) = meant.filter(|c| is_alphanumeric(*c)) {
            word.push(c);
            continue;
        }
        if !word.is_empty() {
            add_word(word.drain(..), (!follows_wildcard, !is_wildcard), &mut all);
        }
        if meant.is_none() {
            return distinct(all);
        }
        follows_wildcard = is_wildcard;
    }
}

/// A trigram as `show_trgm` prints it.
pub fn shown(trigram: Trigram) -> String {
    let [a, b, c] = trigram.map(|byte| byte as u8);
    if [a, b, c].iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b' ') {
        return [a, b, c].into_iter().map(char::from).collect();
    }
    format!("0x{a:02x}{b:02x}{c:02x}")
}

/// The fraction of two sets' union that is in both, given the sizes of their intersection and of each set.
fn jaccard_index(common: usize, a: usize, b: usize) -> f32 {
    if common == 0 { 0.0 } else { common as f32 / (a + b - common) as f32 }
}

/// The similarity of two sorted sets of trigrams.
pub fn similarity(a: &[Trigram], b: &[Trigram]) -> f32 {
    jaccard_index(
        a.iter().filter(|trigram| b.binary_search(trigram).is_ok()).count(),
        a.len(),
        b.len(),
    )
}

/// A run of a text's trigrams.
#[derive(Clone, Copy)]
struct Extent {
    first: usize,
    /// Its distinct trigrams, and how many of them are wanted.
    distinct: usize,
    common: usize,
}

/// The greatest similarity between the `wanted` trigrams and a run of those of a lower-cased text.
/// With `is_strict`, the run consists of whole words.
///
/// Like PostgreSQL's, the search is greedy: the start of the run never moves back.
pub fn word_similarity(
    wanted: &[Trigram],
    lowered: &str,
    is_strict: bool,
    budget: &dyn Budget,
) -> Result<f32> {
    budget.afford(lowered.len() * CHARACTER_BYTES)?;

    // Number the text's distinct trigrams, and mark the wanted ones.
    let (text, ends) = trigrams_and_word_ends(lowered);
    let kinds = distinct(text.clone());
    let kind_of = |trigram| kinds.binary_search(trigram).expect("the kind is listed");
    let text: Vec<(usize, bool)> = text
        .iter()
        .map(|trigram| (kind_of(trigram), wanted.binary_search(trigram).is_ok()))
        .collect();
    let is_boundary = |at: usize| at == 0 || ends.binary_search(&at).is_ok();
    let first = if is_strict { Some(0) } else { text.iter().position(|(_, is_wanted)| *is_wanted) };
    let Some(first) = first else { return Ok(0.0) };

    // Extend the run by one trigram at a time.
    let rate = |extent: Extent| jaccard_index(extent.common, wanted.len(), extent.distinct);
    let (mut extent, mut best) = (Extent { first, distinct: 0, common: 0 }, 0.0_f32);
    let mut last_seen: Vec<Option<usize>> = vec![None; kinds.len()];
    for (last, &(kind, is_wanted)) in text.iter().enumerate().skip(first) {
        if last_seen[kind].replace(last).is_none_or(|at| at < extent.first) {
            extent.distinct += 1;
            extent.common += usize::from(is_wanted);
        }
        if !(if is_strict { is_boundary(last + 1) } else { is_wanted }) {
            continue;
        }

        // At each possible end, advance the start if that improves the similarity.
        budget.spend(last + 1 - extent.first)?;
        let mut shorter = extent;
        while shorter.first <= last {
            if (!is_strict || is_boundary(shorter.first)) && rate(shorter) > rate(extent) {
                extent = shorter;
            }
            let (kind, is_wanted) = text[shorter.first];
            if last_seen[kind] == Some(shorter.first) {
                shorter.distinct -= 1;
                shorter.common -= usize::from(is_wanted);
            }
            shorter.first += 1;
        }
        best = best.max(rate(extent));
    }
    Ok(best)
}
