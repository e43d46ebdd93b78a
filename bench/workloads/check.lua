-- For wrk: a balancer's check. Ends with the rate, the 99th percentile in microseconds, and the checks that failed.
wrk.method = "OPTIONS"

function done(summary, latency)
    local rate = summary.requests / summary.duration * 1e6
    local failed = summary.errors.status + summary.errors.timeout
    io.write(string.format("%f %d %d\n", rate, latency:percentile(99), failed))
end
