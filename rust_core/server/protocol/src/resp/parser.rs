//! The parser of commands: arrays of bulk strings, and inline commands. Error texts are Redis's.
//!
//! The parser consumes each argument once it is whole, so a large command is not scanned again as
//! it arrives. No memory is reserved for a length that a client merely announces.

use super::Command;
use phantom_functions::builtins::cache::integer;

/// The longest inline command, and the longest line that announces a length.
const LINE_BYTES_MAX: usize = 64 << 10;
const ARGUMENTS_MAX: usize = 1 << 20;
const ARGUMENT_BYTES_MAX: usize = 16 << 20;
const COMMAND_BYTES_MAX: usize = 64 << 20;
/// The limits before authentication.
const ANONYMOUS_ARGUMENTS_MAX: usize = 10;
const ANONYMOUS_ARGUMENT_BYTES_MAX: usize = 16 << 10;

/// The reason why the input cannot be parsed.
pub type ParseError = String;

/// The command that is being parsed.
#[derive(Debug, Default)]
pub struct Parser {
    arguments: Command,
    /// The number of arguments still to come.
    missing: usize,
    size_bytes: usize,
}

impl Parser {
    /// Parses the next command and advances `input`. Returns `None` if more input is needed.
    pub fn parse(
        &mut self,
        input: &mut &[u8],
        is_authenticated: bool,
    ) -> Result<Option<Command>, ParseError> {
        // Between commands, read an array's header or a whole inline command.
        while self.missing == 0 {
            match input.first() {
                None => return Ok(None),
                Some(b'*') => {
                    let Some((line, rest)) = line(input, "mbulk count string")? else {
                        return Ok(None);
                    };
                    self.missing = argument_count(&line[1..], is_authenticated)?;
                    self.arguments.reserve(self.missing.min(16));
                    *input = rest;
                }
                Some(_) => {
                    let Some((line, rest)) = line(input, "inline request")? else {
                        return Ok(None);
                    };
                    *input = rest;
                    let words = words(line).ok_or("unbalanced quotes in request")?;
                    if !words.is_empty() {
                        return Ok(Some(words));
                    }
                }
            }
        }

        // Complete arguments are kept across calls.
        while self.missing > 0 {
            let Some(argument) = self.argument(input, is_authenticated)? else { return Ok(None) };
            self.size_bytes += argument.len();
            self.arguments.push(argument.to_vec());
            self.missing -= 1;
        }

        self.size_bytes = 0;
        Ok(Some(std::mem::take(&mut self.arguments)))
    }

    fn argument<'a>(
        &self,
        input: &mut &'a [u8],
        is_authenticated: bool,
    ) -> Result<Option<&'a [u8]>, ParseError> {
        match input.first() {
            None => return Ok(None),
            Some(b'$') => {}
            Some(other) => return Err(format!("expected '$', got '{}'", other.escape_ascii())),
        }
        let Some((line, rest)) = line(input, "bulk count string")? else { return Ok(None) };
        let length = integer(&line[1..]).and_then(|length| usize::try_from(length).ok());
        let length =
            length.filter(|length| *length <= ARGUMENT_BYTES_MAX).ok_or("invalid bulk length")?;
        if !is_authenticated && length > ANONYMOUS_ARGUMENT_BYTES_MAX {
            return Err("unauthenticated bulk length".into());
        }
        if self.size_bytes + length > COMMAND_BYTES_MAX {
            return Err(format!("a command exceeds the limit of {COMMAND_BYTES_MAX} bytes"));
        }
        let Some((argument, rest)) = rest.split_at_checked(length + 2) else { return Ok(None) };
        *input = rest;
        Ok(Some(argument.strip_suffix(b"\r\n").ok_or("expected CRLF after bulk data")?))
    }
}

/// A line without its ending, and the input after it.
type Line<'a> = (&'a [u8], &'a [u8]);

fn line<'a>(input: &'a [u8], what: &str) -> Result<Option<Line<'a>>, ParseError> {
    match input.iter().take(LINE_BYTES_MAX).position(|byte| *byte == b'\n') {
        Some(end) => {
            let line = &input[..end];
            Ok(Some((line.strip_suffix(b"\r").unwrap_or(line), &input[end + 1..])))
        }
        None if input.len() >= LINE_BYTES_MAX => Err(format!("too big {what}")),
        None => Ok(None),
    }
}

/// Parses an array's length. An empty or null array is skipped, as in Redis.
fn argument_count(digits: &[u8], is_authenticated: bool) -> Result<usize, ParseError> {
    let count = integer(digits).map(|count| usize::try_from(count).unwrap_or(0));
    let count = count.filter(|count| *count <= ARGUMENTS_MAX).ok_or("invalid multibulk length")?;
    if !is_authenticated && count > ANONYMOUS_ARGUMENTS_MAX {
        return Err("unauthenticated multibulk length".into());
    }
    Ok(count)
}

/// Splits an inline command into words, with Redis's quoting. `None` if a quote is unbalanced.
fn words(mut line: &[u8]) -> Option<Command> {
    let mut words = Vec::new();
    loop {
        line = line.trim_ascii_start();
        if line.is_empty() {
            return Some(words);
        }
        let end = line.iter().position(|byte| byte.is_ascii_whitespace() || b"\"'".contains(byte));
        let (word, rest) = line.split_at(end.unwrap_or(line.len()));
        let mut word = word.to_vec();
        line = match rest {
            [quote @ (b'"' | b'\''), rest @ ..] => quoted(*quote, rest, &mut word)?,
            _ => rest,
        };
        words.push(word);
    }
}

/// Appends the text up to the closing `quote` to `word`, and returns the input after it.
fn quoted<'a>(quote: u8, mut rest: &'a [u8], word: &mut Vec<u8>) -> Option<&'a [u8]> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    loop {
        let (byte, length) = match (quote, rest) {
            (_, []) => return None,
            (b'"', [b'\\', b'x', a, b, ..]) if a.is_ascii_hexdigit() && b.is_ascii_hexdigit() => {
                ((digit(a)? * 16 + digit(b)?) as u8, 4)
            }
            (b'"', [b'\\', escaped, ..]) => {
                let known = b"nrtba".iter().position(|letter| letter == escaped);
                (known.map_or(*escaped, |at| b"\n\r\t\x08\x07"[at]), 2)
            }
            (_, [b'\\', b'\'', ..]) => (b'\'', 2),
            (_, [byte, after @ ..]) if *byte == quote => {
                return after.first().is_none_or(u8::is_ascii_whitespace).then_some(after);
            }
            (_, [byte, ..]) => (*byte, 1),
        };
        word.push(byte);
        rest = &rest[length..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses input that arrives in pieces of `step` bytes.
    fn commands(input: &[u8], step: usize) -> Result<Vec<Command>, ParseError> {
        let (mut parser, mut held, mut all) = (Parser::default(), Vec::new(), Vec::new());
        for piece in input.chunks(step) {
            held.extend_from_slice(piece);
            let mut rest = &held[..];
            while let Some(command) = parser.parse(&mut rest, true)? {
                all.push(command);
            }
            held = rest.to_vec();
        }
        Ok(all)
    }

    #[test]
    fn commands_are_the_same_however_the_input_is_split() {
        let input = b"*2\r\n$3\r\nGET\r\n$0\r\n\r\n*0\r\n*-1\r\n\r\n set 'a\\'b' k\"\\x41\\n\"\n";
        let words = |words: &[&str]| words.iter().map(|word| word.as_bytes().to_vec()).collect();
        let expected: Vec<Command> = vec![words(&["GET", ""]), words(&["set", "a'b", "kA\n"])];
        for step in 1..=input.len() {
            assert_eq!(commands(input, step).as_ref(), Ok(&expected));
        }
    }

    #[test]
    fn fuzzed_input_is_parsed_alike_however_it_is_split() {
        let samples: &[&[u8]] = &[
            b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$0\r\n\r\n*1\r\n$4\r\nPING\r\n",
            b"set 'a\\'b' \"\\x41\\n\" c\r\nget k\n",
        ];
        phantom_base::fuzz::run(samples, |input| {
            assert_eq!(commands(input, 3), commands(input, usize::MAX));
            let _ = Parser::default().parse(&mut &input[..], false);
        });
    }
}
