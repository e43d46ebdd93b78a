//! Porter's stemmer for English ("An algorithm for suffix stripping", 1980), with his later rules for `bli` and `logi`.
//!
//! Lucene's `english` analyzer uses this version. Snowball's two English stemmers both give other stems.

#[rustfmt::skip] // A table.
const DOUBLE_SUFFIXES: [(&str, &str); 21] = [
    ("ational", "ate"), ("tional", "tion"), ("enci", "ence"), ("anci", "ance"), ("izer", "ize"), ("bli", "ble"),
    ("alli", "al"), ("entli", "ent"), ("eli", "e"), ("ousli", "ous"), ("ization", "ize"), ("ation", "ate"),
    ("ator", "ate"), ("alism", "al"), ("iveness", "ive"), ("fulness", "ful"), ("ousness", "ous"), ("aliti", "al"),
    ("iviti", "ive"), ("biliti", "ble"), ("logi", "log"),
];
#[rustfmt::skip] // A table.
const SUFFIXES: [(&str, &str); 7] = [
    ("icate", "ic"), ("ative", ""), ("alize", "al"), ("iciti", "ic"), ("ical", "ic"), ("ful", ""), ("ness", ""),
];
const LAST_SUFFIXES: [&str; 19] = [
    "al", "ance", "ence", "er", "ic", "able", "ible", "ant", "ement", "ment", "ent", "ion", "ou",
    "ism", "ate", "iti", "ous", "ive", "ize",
];

/// For each letter, whether it is a vowel. A `y` is a vowel after a consonant.
fn vowels(word: &str) -> impl Iterator<Item = bool> {
    word.chars().scan(true, |is_vowel, letter| {
        *is_vowel = "aeiou".contains(letter) || letter == 'y' && !*is_vowel;
        Some(*is_vowel)
    })
}

/// How often a consonant follows a vowel.
fn measure(word: &str) -> usize {
    let mut before = false;
    vowels(word).filter(|is_vowel| std::mem::replace(&mut before, *is_vowel) && !is_vowel).count()
}

/// Whether a word ends like `hop`: a consonant, a vowel, and a consonant other than `w`, `x` and `y`.
fn is_short(word: &str) -> bool {
    let last = vowels(word).fold([true; 3], |[_, second, third], next| [second, third, next]);
    last == [false, true, false] && !word.ends_with(['w', 'x', 'y'])
}

fn ends_doubled(word: &str) -> bool {
    let mut letters = word.chars().rev();
    letters.next() == letters.next() && vowels(word).last() == Some(false)
}

/// Removes plurals, `-ed` and `-ing`.
fn strip_inflection(word: &mut String) {
    if word.ends_with("sses") || word.ends_with("ies") {
        word.truncate(word.len() - 2);
    } else if word.ends_with('s') && !word.ends_with("ss") {
        word.pop();
    }
    if let Some(stem) = word.strip_suffix("eed") {
        if measure(stem) > 0 {
            word.pop();
        }
        return;
    }
    let stem = word.strip_suffix("ed").or_else(|| word.strip_suffix("ing"));
    let Some(length) = stem.filter(|stem| vowels(stem).any(|is_vowel| is_vowel)).map(str::len)
    else {
        return;
    };
    word.truncate(length);
    if ends_doubled(word) {
        if !word.ends_with(['l', 's', 'z']) {
            word.pop();
        }
    } else if ["at", "bl", "iz"].iter().any(|ending| word.ends_with(ending))
        || measure(word) == 1 && is_short(word)
    {
        word.push('e');
    }
}

/// The stem of a word in lower case.
pub(super) fn stem(word: &str) -> String {
    let mut word = word.to_owned();
    if word.chars().nth(2).is_none() {
        return word;
    }
    strip_inflection(&mut word);
    if word.strip_suffix('y').is_some_and(|stem| vowels(stem).any(|is_vowel| is_vowel)) {
        word.replace_range(word.len() - 1.., "i");
    }
    for table in [&DOUBLE_SUFFIXES[..], &SUFFIXES] {
        let found = table.iter().find_map(|(old, new)| Some((word.strip_suffix(old)?.len(), new)));
        if let Some((length, new)) = found.filter(|(length, _)| measure(&word[..*length]) > 0) {
            word.replace_range(length.., new);
        }
    }
    if let Some(suffix) = LAST_SUFFIXES.into_iter().find(|ending| word.ends_with(ending)) {
        let stem = &word[..word.len() - suffix.len()];
        if measure(stem) > 1 && (suffix != "ion" || stem.ends_with(['s', 't'])) {
            word.truncate(stem.len());
        }
    }
    if word.strip_suffix('e').is_some_and(|stem| measure(stem) > usize::from(is_short(stem))) {
        word.pop();
    }
    if word.ends_with("ll") && measure(&word) > 1 {
        word.pop();
    }
    word
}
