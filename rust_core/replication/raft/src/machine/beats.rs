//! Coalesced heartbeats: one message per pair of nodes, whatever the number of groups.
//!
//! A group has a *line* in the heartbeat only while its leader or follower has an update for the
//! other (`Group::lines`). Otherwise it is covered by the *sum*, a hash of all groups and terms
//! that the sender leads with a replica on the receiver. The receiver answers with the sum of the
//! groups in which it follows the sender. Equal sums count as a heartbeat in each group, so an idle
//! group costs no bytes. A lost step-down message is harmless, because it makes the sums differ,
//! and then every group gets a line until they agree.
//!
//! - Safety never depends on a sum: it only resets timers and carries the free space level. Commit,
//!   apply and release indexes and promises travel in lines, which repeat until answered.
//! - A hash collision would keep a former leader trusted for too long. Sums have 64 bits and change
//!   with each election.

use phantom_base::{GroupId, Map, Nanos, NodeId, Term};

use super::Machine;
use crate::{Contradiction, FreeSpace, Heartbeat, HeartbeatAnswer, Line, Parcel};

/// The heartbeat state for one peer.
#[derive(Debug, Default)]
pub(super) struct PeerHeartbeats {
    /// The sum in the last heartbeat to the peer.
    led: u64,
    /// The peer answered with another sum, so every group gets a line.
    differs: bool,
}

/// The contribution of a group and its term to a sum: two rounds of `SplitMix64`'s mixing (Steele
/// et al., 2014).
fn group_hash(gid: GroupId, term: Term) -> u64 {
    let mix = |number: u64| {
        let number = (number ^ number >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let number = (number ^ number >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        number ^ number >> 31
    };
    mix(mix(gid.0.wrapping_add(0x9e37_79b9_7f4a_7c15)).wrapping_add(term.0))
}

impl Machine {
    /// Sends each peer a heartbeat for the groups that this node leads.
    pub(super) fn send_heartbeats(&mut self, now: Nanos) {
        let mut beats: Map<NodeId, (u64, Vec<Line>)> = Map::new();
        let pairs = std::mem::take(&mut self.pairs);
        let (cx, groups) = self.split(now);
        for (gid, group) in groups.all() {
            for (peer, line, is_needed) in group.lines(&cx) {
                let (led, lines) = beats.entry(peer).or_default();
                *led = led.wrapping_add(group_hash(*gid, group.term()));
                if is_needed || pairs.get(&peer).is_some_and(|pair| pair.differs) {
                    lines.push(line);
                }
            }
        }
        self.pairs = pairs;
        for (peer, (led, lines)) in beats {
            self.pairs.entry(peer).or_default().led = led;
            let beat = Heartbeat { incarnation: self.identity.incarnation, led: Some(led), lines };
            self.out.messages.push((peer, Parcel::Heartbeat(beat)));
        }
    }

    pub(super) fn on_heartbeat(
        &mut self,
        now: Nanos,
        from: NodeId,
        beat: &Heartbeat,
    ) -> Result<(), Contradiction> {
        let local_lines = beat.lines.iter().filter(|line| self.groups.contains_key(&line.gid));
        self.changed.extend(local_lines.map(|line| line.gid));

        // Pass each line to its group, and stop at the first contradiction.
        let (mut cx, groups) = self.split(now);
        let mut lines = Vec::with_capacity(beat.lines.len());
        let mut validated = Ok(());
        for line in &beat.lines {
            let Some(group) = groups.get_mut(&line.gid) else { continue };
            match group.on_line(from, line, &mut cx) {
                Ok(answer) => lines.extend(answer),
                Err(contradiction) => {
                    validated = Err(contradiction);
                    break;
                }
            }
        }
        self.touched.extend(lines.iter().map(|line| line.gid));
        validated?;

        // One reply covers all groups, and reports this node's free space.
        let follows = beat.led.map(|led| self.follow_all(now, from, led));
        if !lines.is_empty() || follows.is_some() {
            let free_space = match (self.free_space, follows) {
                (FreeSpace::None, _) | (FreeSpace::Short, None) => FreeSpace::Scarce,
                (free_space, _) => free_space,
            };
            let answer = HeartbeatAnswer { free_space, follows, lines };
            self.out.messages.push((from, Parcel::HeartbeatAnswer(answer)));
        }
        Ok(())
    }

    /// Returns the sum of the groups that follow `leader`, and resets their timers if it equals
    /// `led`.
    fn follow_all(&mut self, now: Nanos, leader: NodeId, led: u64) -> u64 {
        let (mut cx, groups) = self.split(now);
        let followed = || groups.all().iter().filter(|(_, group)| group.follows(leader));
        let hashes = followed().map(|(gid, group)| group_hash(*gid, group.term()));
        let sum = hashes.fold(0, u64::wrapping_add);
        if sum == led {
            let all = groups.all_mut().values_mut().filter(|group| group.follows(leader));
            all.for_each(|group| group.hear_leader(&mut cx));
        } else {
            phantom_base::mark!("what_is_led_is_not_what_is_followed");
        }
        sum
    }

    pub(super) fn on_heartbeat_answer(
        &mut self,
        now: Nanos,
        from: NodeId,
        answer: &HeartbeatAnswer,
    ) {
        let (mut cx, groups) = self.split(now);
        for line in &answer.lines {
            if let Some(group) = groups.get_mut(&line.gid) {
                group.on_line_answer(from, line, answer.free_space, &mut cx);
            }
        }
        self.touched.extend(answer.lines.iter().map(|line| line.gid));
        let Some(follows) = answer.follows else { return };
        let pair = self.pairs.entry(from).or_default();
        pair.differs = follows != pair.led;
        if pair.differs {
            return;
        }
        for (gid, group) in self.groups.all_mut() {
            if group.hear_follower(now, from, answer.free_space) {
                self.touched.insert(*gid);
            }
        }
    }
}
