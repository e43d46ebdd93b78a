//! `ts_rank` and `ts_rank_cd`. Each step has the precision that it has in PostgreSQL, so that ranks
//! agree to the last bit.

use std::f64::consts::LN_2;

use phantom_base::{Map, Result};

use crate::Budget;
use crate::query::{Node, Operand, Operator, Query};
use crate::vector::{Entry, POSITION_MAX, Position, Vector};

/// The default weights of D, C, B and A.
pub const WEIGHTS: [f32; 4] = [0.1, 0.2, 0.4, 1.0];

/// The flags of a normalisation. All but the last divide the rank.
const BY_LOG_OF_LENGTH: i32 = 1;
const BY_LENGTH: i32 = 2;
const BY_DISTANCE_OF_COVERS: i32 = 4;
const BY_LEXEMES: i32 = 8;
const BY_LOG_OF_LEXEMES: i32 = 16;
const BELOW_ONE: i32 = 32;

/// The sum of 1 / n², which scales the rank of repeated lexemes.
const SUM_OF_INVERSE_SQUARES: f64 = 1.644_934_066_85;

/// The arguments of both functions.
pub struct Ranking<'a> {
    /// The document.
    pub vector: Vector<'a>,
    /// An unpacked query.
    pub query: &'a Query<'a>,
    /// The weights of D, C, B and A.
    pub weights: [f32; 4],
    /// The flags of the normalisation.
    pub flags: i32,
    /// The statement's limits.
    pub budget: &'a dyn Budget,
}

/// The positions of a lexeme. A stripped one counts as one occurrence at the very end.
fn occurrences(entry: Entry<'_>) -> impl Iterator<Item = Position> + Clone {
    entry.positions().chain(entry.is_stripped().then(|| Position::of(usize::MAX)))
}

/// The factor for two lexemes at a distance.
fn closeness(distance: u16) -> f32 {
    if distance > 100 {
        return 1e-30;
    }
    (1.0 / (1.005 + 0.05 * (f64::from(distance) / 1.5 - 2.0).exp())) as f32
}

impl Ranking<'_> {
    fn weight(&self, position: Position) -> f32 {
        self.weights[usize::from(position.weight)]
    }

    fn entries(&self, operand: &Operand<'_>) -> Vec<Entry<'_>> {
        let found = self.vector.find(operand.lexeme.as_bytes(), operand.is_prefix);
        found.map(|at| self.vector.entry(at)).collect()
    }

    fn length(&self) -> f64 {
        self.vector.entries().map(|entry| entry.positions().len().max(1)).sum::<usize>() as f64
    }

    /// `ts_rank`: by the frequency of the lexemes, or under AND and FOLLOWED BY by their closeness.
    pub fn by_frequency(&self) -> Result<f32> {
        let Some(root) = self.query.0.as_ref().filter(|_| self.vector.count() > 0) else {
            return Ok(0.0);
        };
        let mut operands = self.query.operands();
        operands.sort_by(|a, b| a.lexeme.cmp(&b.lexeme));
        operands.dedup_by(|a, b| a.lexeme == b.lexeme);
        let needs_all = matches!(root, Node::Binary(operator, _) if *operator != Operator::Or);
        let mut rank = if needs_all && operands.len() > 1 {
            self.rank_and(&operands)?.unwrap_or(1e-20)
        } else {
            self.rank_or(&operands)?
        };
        let has = |flag: i32| self.flags & flag != 0;
        let by_log = |rank: f32, count: f64| (f64::from(rank) / ((count + 1.0).ln() / LN_2)) as f32;
        if has(BY_LOG_OF_LENGTH) {
            rank = by_log(rank, self.length());
        }
        if has(BY_LENGTH) {
            rank /= self.length() as f32;
        }
        if has(BY_LEXEMES) {
            rank /= self.vector.count() as f32;
        }
        if has(BY_LOG_OF_LEXEMES) {
            rank = by_log(rank, self.vector.count() as f64);
        }
        Ok(if has(BELOW_ONE) { rank / (rank + 1.0) } else { rank })
    }

    /// The mean rank of the operands. The n-th occurrence counts 1 / n², and the weightiest in full.
    fn rank_or(&self, operands: &[&Operand<'_>]) -> Result<f32> {
        let mut rank = 0.0_f32;
        for entry in operands.iter().flat_map(|operand| self.entries(operand)) {
            self.budget.spend(16 + entry.positions().len())?;
            let (mut sum, mut most, mut share_of_most) = (0.0_f32, -1.0_f32, 0.0_f32);
            for (nth, position) in (1_u32..).zip(occurrences(entry)) {
                let (weight, square) = (self.weight(position), (nth * nth) as f32);
                sum += weight / square;
                if weight > most {
                    (most, share_of_most) = (weight, weight / square);
                }
            }
            let entry_rank = f64::from(most + sum - share_of_most) / SUM_OF_INVERSE_SQUARES;
            rank = (f64::from(rank) + entry_rank) as f32;
        }
        Ok(rank / operands.len() as f32)
    }

    /// Combines the closeness of all pairs of occurrences like independent probabilities.
    fn rank_and(&self, operands: &[&Operand<'_>]) -> Result<Option<f32>> {
        let (mut rank, mut earlier): (Option<f32>, Vec<Entry<'_>>) = (None, Vec::new());
        for operand in operands {
            let entries = self.entries(operand);
            for (own, other) in
                entries.iter().flat_map(|own| earlier.iter().map(move |other| (*own, *other)))
            {
                self.budget.spend(16 * (1 + own.positions().len() * other.positions().len()))?;
                for (a, b) in occurrences(own).flat_map(|a| occurrences(other).map(move |b| (a, b)))
                {
                    let distance = match a.at.abs_diff(b.at) {
                        0 if own.is_stripped() || other.is_stripped() => POSITION_MAX,
                        0 => continue,
                        distance => distance,
                    };
                    let pair = (self.weight(a) * self.weight(b) * closeness(distance)).sqrt();
                    let either = |rank| 1.0 - (1.0 - f64::from(rank)) * (1.0 - f64::from(pair));
                    rank = Some(rank.map_or(pair, |rank| either(rank) as f32));
                }
            }
            // Of the lexemes that a prefix matches, only the last pairs with later operands.
            earlier.extend(entries.last());
        }
        Ok(rank)
    }

    /// `ts_rank_cd`: by the density of *covers*, the shortest runs of a document that match.
    pub fn by_covers(&self) -> Result<f32> {
        let hits = self.hits()?;
        if hits.is_empty() {
            return Ok(0.0);
        }

        // Find each cover's end by searching forward, then its start by searching backward.
        let (mut rank, mut nearness, mut covers) = (0.0, 0.0, 0.0);
        let (mut from, mut previous) = (0, None);
        while let Some(last) = self.first_match(&hits, from..hits.len())? {
            let first = self.first_match(&hits, (from..=last).rev())?.unwrap_or(from);
            let inverse = |hit: &Hit| 1.0 / f64::from(self.weight(hit.0));
            let density =
                (last - first + 1) as f64 / hits[first..=last].iter().map(inverse).sum::<f64>();

            // Words inside the cover that do not match lower its rank.
            let (start, end) = (usize::from(hits[first].0.at), usize::from(hits[last].0.at));
            let noise = (end - start).checked_sub(last - first).unwrap_or((last - first) / 2);
            rank += density / (1 + noise) as f64;
            let middle = (start + end) as f64 / 2.0;
            if let Some(previous) = previous.replace(middle).filter(|earlier| middle > *earlier) {
                nearness += 1.0 / (middle - previous);
            }
            (from, covers) = (first + 1, covers + 1.0);
        }

        // Apply the normalizations that the flags select.
        let (length, lexemes) = (self.length(), self.vector.count() as f64);
        let divisors = [
            (BY_LOG_OF_LENGTH, (length + 1.0).ln()),
            (BY_LENGTH, length),
            (BY_DISTANCE_OF_COVERS, if nearness > 0.0 { covers / nearness } else { 1.0 }),
            (BY_LEXEMES, lexemes),
            (BY_LOG_OF_LEXEMES, (lexemes + 1.0).ln() / LN_2),
        ];
        let asked = divisors.into_iter().filter(|(flag, _)| self.flags & flag != 0);
        let rank = asked.fold(rank, |rank, (_, divisor)| rank / divisor);
        Ok(if self.flags & BELOW_ONE == 0 { rank } else { rank / (rank + 1.0) } as f32)
    }

    /// The occurrences of the query's lexemes, in the order of the document.
    fn hits(&self) -> Result<Vec<Hit>> {
        let (mut hits, mut count) = (Map::<(Position, usize), Vec<usize>>::new(), 0);
        for operand in self.query.operands() {
            for at in self.vector.find(operand.lexeme.as_bytes(), operand.is_prefix) {
                for position in self
                    .vector
                    .entry(at)
                    .positions()
                    .filter(|position| operand.matches_weight(*position))
                {
                    hits.entry((position, at)).or_default().push(operand.number);
                    count += 1;
                }
                self.budget.afford(count * 2 * size_of::<Hit>())?;
            }
        }
        Ok(hits.into_iter().map(|((position, _), operands)| (position, operands)).collect())
    }

    /// Adds hits in the given order, and returns the first hit at which those added so far match the query.
    fn first_match(
        &self,
        hits: &[Hit],
        order: impl Iterator<Item = usize>,
    ) -> Result<Option<usize>> {
        let mut positions = vec![Vec::new(); self.query.operands().len()];
        for at in order {
            let (position, operands) = &hits[at];
            for operand in operands {
                positions[*operand].push(usize::from(position.at));
            }
            if self.query.is_in(&positions, self.budget)? {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }
}

/// An occurrence of a lexeme, with the numbers of the operands that it matches.
type Hit = (Position, Vec<usize>);
