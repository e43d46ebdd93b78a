//! Formats records and messages for the transcripts of scripts.

use phantom_raft::{Body, HardState, LeadershipTransfer, LogRecord, Members, Parcel, Promise};

pub fn show_record(record: &LogRecord) -> String {
    match record {
        LogRecord::State { state, .. } => {
            let HardState { term, vote, commit, lead, lead_epoch } = state;
            let epoch = show_epoch(*lead_epoch);
            format!("state {term} vote={vote} commit={commit} lead={lead}{epoch}")
        }
        LogRecord::Support(state) => {
            let withdrawn: Vec<_> =
                state.withdrawn.iter().map(|(n, e)| format!(" {n}:{}", show_numbers(*e))).collect();
            format!("promises bound={} withdrawn={withdrawn:?}", state.bound.ms())
        }
        LogRecord::Append { entries, .. } => format!("append {entries:?}"),
        LogRecord::Installing { .. } => "installing".to_owned(),
        LogRecord::Installed { at, truncates, .. } => {
            format!("installed {at:?} truncates={truncates}")
        }
    }
}

pub fn show_members(members: &Members) -> String {
    let nodes =
        |list: &[phantom_raft::Member]| list.iter().map(|member| member.node.0).collect::<Vec<_>>();
    let (voters, learners) = (nodes(&members.voters), nodes(&members.learners));
    format!("members at {}: voters {voters:?} learners {learners:?}", members.index)
}

pub fn show_parcel(parcel: &Parcel) -> String {
    match parcel {
        Parcel::Group(message) => {
            let text = match &message.body {
                Body::Append { prev, commit, entries } => {
                    format!("Append after {prev:?} commit={commit} {entries:?}")
                }
                Body::Round { context } => format!("Round {}", show_context(*context)),
                Body::RoundAnswer { context } => format!("RoundAnswer {}", show_context(*context)),
                Body::Ask { request } => format!("Ask {}", show_context(*request)),
                Body::Answer { request, index, timestamp: stamp } => {
                    format!("Answer {} {index} {stamp:?}", show_context(*request))
                }
                Body::PreVote { last } => format!("PreVote {{ last: {last:?} }}"),
                Body::Vote { last, permit } if *permit == LeadershipTransfer::default() => {
                    format!("Vote {{ last: {last:?} }}")
                }
                Body::PreVoteAnswer { granted, .. } => {
                    format!("PreVoteAnswer {{ granted: {granted} }}")
                }
                Body::Resignation { .. } => "Resignation".to_owned(),
                Body::Handover { transfer_target, .. } => {
                    format!("Handover {{ transfer target: {transfer_target:?} }}")
                }
                Body::Accepted { matched, epoch } => {
                    format!("Accepted {{ matched: {matched:?} }}{}", show_epoch(*epoch))
                }
                other => format!("{other:?}"),
            };
            format!("{} {text}", message.term)
        }
        Parcel::Heartbeat(beat) => {
            let Some(line) = beat.lines.first() else { return "Heartbeat, all quiet".into() };
            format!("{} Heartbeat commit={} all_have={}", line.term, line.commit, line.all_have)
        }
        Parcel::HeartbeatAnswer(answer) => {
            let Some(line) = answer.lines.first() else {
                return "HeartbeatAnswer, all quiet".into();
            };
            let epoch = show_epoch(line.epoch);
            format!("{} HeartbeatAnswer applied={}{epoch}", line.term, line.applied)
        }
        Parcel::SupportAsked(wish) => format!("SupportAsked {}", show_promise(*wish)),
        Parcel::SupportGiven(given) => format!("SupportGiven {}", show_promise(*given)),
    }
}

/// An epoch: incarnation and number.
fn show_numbers(epoch: u64) -> String {
    format!("{}.{}", epoch >> 32, epoch & u64::from(u32::MAX))
}

/// An epoch, or an empty string if there is none.
fn show_epoch(epoch: u64) -> String {
    if epoch == 0 { String::new() } else { format!(" epoch={}", show_numbers(epoch)) }
}

fn show_promise(promise: Promise) -> String {
    let until = promise.until.ms();
    let epoch = show_numbers(promise.epoch);
    if until == 0 { format!("withdrawn={epoch}") } else { format!("epoch={epoch} until={until}") }
}

/// Incarnation and number.
fn show_context(context: u64) -> String {
    format!("{}.{}", context >> 40, context & ((1 << 40) - 1))
}
