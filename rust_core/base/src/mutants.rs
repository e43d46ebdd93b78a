//! Mutation testing: classic bugs that a test build can enable, one at a time, to prove that a test
//! catches each.
//!
//! `if mutant!("ack_before_sync") { .. }` is constantly false in the build that users install. In the test
//! build, which has debug assertions, an environment variable selects the
//! active mutant: `PHANTOM_MUTANT=ack_before_sync`. `NAMES` is the complete list.

/// The names of all mutants.
pub const NAMES: &[&str] = &[
    "sync_does_nothing",
    "answer_before_sync",
    "segments_name_unsynced",
    "used_segment_keeps_its_header",
    "earlier_life_taken_for_damage",
    "older_term_committed_by_count",
    "barrier_skipped",
    "vote_before_sync",
    "released_above_the_flushed_position",
    "freeze_without_deferred_writes",
    "deferred_delete_without_a_tombstone",
    "table_ingested_before_its_log",
    "ingested_table_seen_by_older_snapshots",
    "ingestion_cuts_no_empty_span",
    "ingested_into_a_compaction",
    "compaction_outputs_overlap",
    "older_table_stays_in_level_0",
    "table_removed_under_its_reader",
    "catch_up_keeps_old_entries",
    "catch_up_ignores_duplicates",
    "switch_without_a_last_catch_up",
    "put_cuts_no_claim",
    "put_cuts_no_empty_span",
    "empty_span_skipped_by_an_older_snapshot",
    "empty_span_skipped_at_an_older_timestamp",
    "hidden_tombstone_skipped",
    "unseen_tombstone_recorded",
    "own_tombstone_recorded",
    "lease_kept_after_transfer",
    "support_withdrawn_early",
    "promise_forgotten_at_restart",
    "read_below_an_expired_lease",
    "own_epoch_shared_by_peers",
    "second_poll_has_work",
    "update_over_a_newer_version",
    "reads_not_compared",
    "gaps_not_read",
    "stored_writes_not_compared",
    "read_beyond_its_limit",
    "skipped_keys_not_read",
    "fetched_rows_not_read",
    "index_entries_not_compared",
    "removed_keys_not_compared",
    "large_commit_not_compared",
    "large_commit_fails_all_readers",
    "reads_merged_across_tables",
    "merged_reads_lose_keys",
    "stored_pieces_not_loaded",
    "lost_locks_trusted",
    "session_token_ignored",
    "writes_of_a_former_term",
    "forgotten_commits_denied",
    "lost_intents_trusted",
    "bulk_latch_ignored",
    "bulk_latch_over_a_lock",
    "bulk_latch_over_another",
    "load_overwrites_intents",
    "load_skips_lookups",
    "load_ignores_buffered_rows",
    "load_ignores_decided_rows",
    "load_repeats_a_key",
    "commit_with_a_vote_missing",
    "no_fence",
    "later_shard_unfenced",
    "schema_checked_in_the_first_shard",
    "unread_table_unchecked",
    "read_after_an_earlier_barrier",
    "read_waits_for_a_lagging_replica",
    "references_read_at_their_newest",
    "references_of_an_earlier_request",
    "prepared_locks_lost",
    "unlisted_locks_lost",
    "decided_rows_unseen",
    "scan_passes_a_decided_part",
    "entry_before_a_pending_resolution",
    "decision_is_no_recent_write",
    "frontier_passes_a_decided_part",
    "read_below_a_decision",
    "parts_out_of_order",
    "forget_too_early",
    "reads_not_checked_at_prepare",
    "intents_seen_before_their_commit",
    "record_forgotten_early",
    "collected_below_a_running_read",
    "key_used_again",
    "primary_without_a_lease",
    "change_counts_from_its_commit",
    "truncated_change_kept",
    "change_forgotten_at_restart",
    "change_before_an_own_commit",
    "two_changes_at_once",
    "stale_change_accepted",
    "leader_gives_up_its_own_vote",
    "lagging_learner_promoted",
    "change_without_a_live_majority",
    "learner_commits",
    "learner_campaigns",
    "learner_confirms_a_round",
    "learner_supports_a_lease",
    "learner_keeps_a_leader_alive",
    "learner_stands_in_for_a_voter",
    "learner_ignores_candidates",
    "learner_breaks_its_promise",
    "learner_sent_uncommitted_entries",
    "lease_kept_over_a_change",
    "unlisted_replica_ignored",
    "promise_to_an_unlisted_replica_forgotten",
    "all_have_kept_over_a_change",
    "all_have_of_another_list",
    "late_too_far_behind_believed",
    "installing_replica_appends",
    "snapshot_terms_ignored",
    "snapshot_older_than_its_receiver",
    "conflicting_tail_kept",
    "replica_made_twice",
    "dropped_for_an_older_list",
    "snapshot_without_a_purge",
    "no_proxies_of_parents",
    "parents_not_confirmed",
    "gate_admits_an_older_snapshot",
    "gate_reopened_for_older_snapshots",
    "gate_outlasts_its_lease",
    "gate_open_for_a_wide_commit",
    "gate_open_for_a_commit",
    "gate_open_for_a_schema_change",
    "gate_open_for_a_prepared_part",
    "gate_open_for_a_restored_part",
    "gate_open_after_a_step_down",
    "gate_open_over_a_change_of_members",
    "gate_read_of_a_former_schema",
    "gate_read_sees_open_intents",
    "vote_at_the_time_of_the_hold",
    "reader_passes_a_vote",
    "reads_not_restored",
    "validation_passes_held_rows",
    "request_sent_over_a_later_link",
    "home_sequence_unchecked",
    "reservations_outlive_their_term",
    "moved_sequence_starts_again",
    "setval_passes_a_move",
    "move_misses_new_tables",
    "locks_follow_the_tables",
    "locks_in_another_group_unverified",
    "snapshot_from_one_leader",
    "demand_after_a_partial_round",
    "demanded_shards_not_read",
    "tasks_miss_own_writes",
    "lost_task_repeats_its_rows",
    "split_misses_a_joining_table",
    "search_index_split",
];

/// Whether the mutant `name` is active in this process.
#[cfg(debug_assertions)]
pub fn is_alive(name: &str) -> bool {
    use std::sync::OnceLock;
    static CHOSEN: OnceLock<String> = OnceLock::new();
    let chosen = CHOSEN.get_or_init(|| std::env::var("PHANTOM_MUTANT").unwrap_or_default());
    if chosen.is_empty() {
        return false;
    }
    assert!(NAMES.contains(&name), "{name} is not in the list of mutants");
    assert!(NAMES.contains(&chosen.as_str()), "unknown mutant {chosen}");
    chosen == name
}

/// Whether a mutant is active in this process: never, outside the test build.
#[cfg(not(debug_assertions))]
#[inline]
pub const fn is_alive(_name: &str) -> bool {
    false
}

/// Marks the place where a mutant of that name changes the behaviour.
#[macro_export]
macro_rules! mutant {
    ($name:literal) => {
        $crate::mutants::is_alive($name)
    };
}
