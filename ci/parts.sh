# shellcheck shell=bash
# Schedules the parts of ci/nightly. The caller defines `run_part NAME`, which fails if that part does.

# run_in_turn PART..: runs all of the parts, and fails if any did.
run_in_turn() {
    local part status=0
    for part; do run_part "$part" || status=1; done
    return "$status"
}

# run_in_background PART: runs a part at a low priority, and prints its output once it has ended.
run_in_background() {
    local log="test-results/$1.log" status=0
    mkdir -p test-results
    renice -n 10 -p "$BASHPID" >/dev/null
    run_part "$1" >"$log" 2>&1 || status=1
    cat "$log"
    return "$status"
}

# run_schedule ALONE BACKGROUND PART..: runs the parts, and fails if any did. The part ALONE comes first.
# The part BACKGROUND runs beside the rest. Those take turns: each starts as many nodes as the cores can serve.
run_schedule() {
    local part alone=() background=() rest=() status=0
    for part in "${@:3}"; do
        case "$part" in
        "$1") alone=("$part") ;;
        "$2") background=("$part") ;;
        *) rest+=("$part") ;;
        esac
    done
    run_in_turn "${alone[@]}" || status=1
    if [ "${#background[@]}" = 0 ] || [ "${#rest[@]}" = 0 ]; then
        run_in_turn "${background[@]}" "${rest[@]}" || status=1
        return "$status"
    fi
    # Unlike a job started with &, both sides of a pipeline receive Ctrl-C.
    run_in_background "$2" </dev/null | {
        run_in_turn "${rest[@]}" </dev/null || status=1
        cat
        exit "$status"
    } || status=1
    return "$status"
}
