//! HTTP health checks for load balancers and orchestrators, with the paths, codes and bodies of
//! Patroni 4.
//!
//! Each answer carries the term and the clock at which it was true, also in a header, since OPTIONS
//! has no body. A check for two primaries must compare these: arrival times would give false
//! alarms.

use phantom_base::Nanos;
use phantom_functions::catalog::default_format;
use phantom_protocol::http::{Request, Response};
use phantom_types::{Datum, format};

use super::{Phase, Profile, RoleStatus, time_of};

/// A disk call that takes longer than this counts as a stall.
const STALL_NS: Nanos = 1_000_000_000;
/// A replica that may lag more than this gets no clients: its bounded-staleness reads would go to
/// the leader.
const LAG_MS_MAX: u64 = 5_000;
/// A control plane that is silent for this long counts as stalled.
const SILENCE_NS: Nanos = 10_000_000_000;

/// The inputs of a health check.
#[derive(Clone, Copy, Debug)]
pub struct Health<'a> {
    /// The role status from the core.
    pub role_status: RoleStatus,
    /// The latest profile from the control plane.
    pub profile: &'a Profile,
    /// The age of that profile.
    pub age_ns: Nanos,
}

/// The answer to a check.
#[derive(Debug)]
pub struct CheckResponse {
    /// The HTTP response.
    pub response: Response,
    /// Whether the response makes a load balancer send clients to this node.
    pub invites: bool,
}

impl Health<'_> {
    /// Answers a request, if it is a check.
    pub fn check(&self, request: &Request) -> Option<CheckResponse> {
        if !matches!(request.method.as_str(), "GET" | "HEAD" | "OPTIONS") {
            return None;
        }

        // Determine which kinds of traffic this node can take.
        let RoleStatus { is_primary, has_leaders, term, hlc, .. } = self.role_status;
        let serves = self.profile.phase == Phase::Serving;
        let is_fit =
            serves && self.role_status.disk_waits_ns <= STALL_NS && self.age_ns < SILENCE_NS;
        let primary = serves && is_primary;
        let has_tags = self.has_tags_of(request);
        let takes_reads =
            is_fit && !is_primary && has_tags && !self.has_tag("noloadbalance", "true");
        let replica = takes_reads
            && self.is_within_requested_lag(request)
            && self.profile.lag.is_some_and(|(_, ms)| ms <= LAG_MS_MAX);
        let is_voter = !self.profile.is_learner;

        // Evaluate the route's condition.
        let path = request.path.strip_suffix('/').unwrap_or(&request.path);
        let (passes, routes_clients) = match path {
            "" | "/primary" | "/read-write" | "/master" | "/leader" => (primary, true),
            "/replica" => (replica, true),
            // Commits wait for a majority of the voters, and never for a learner.
            "/sync" | "/synchronous" | "/quorum" => (replica && is_voter, true),
            "/async" | "/asynchronous" => (replica && !is_voter, true),
            "/standby-leader" | "/standby_leader" => (false, true),
            "/read-only-sync" | "/read-only-synchronous" | "/read-only-quorum" => {
                (primary && has_tags || replica && is_voter, true)
            }
            "/read-only" => {
                (primary && has_tags || takes_reads && self.is_within_requested_lag(request), true)
            }
            "/writable" => (is_fit && has_leaders, true),
            "/health" => (serves, false),
            "/readiness" => {
                (is_fit && has_leaders && (is_primary || self.is_current(request)), false)
            }
            "/liveness" | "/patroni" => (true, false),
            _ => return None,
        };

        let body = match path {
            _ if request.method == "OPTIONS" => String::new(),
            "/liveness" => r#"{"state": "running"}"#.to_owned(),
            "/readiness" => self.readiness(passes),
            _ => self.description(),
        };
        let mut response = Response::json(if passes { 200 } else { 503 }, body);
        response.headers.push(("phantomdb-moment".to_owned(), format!("{} {}", term.0, hlc.0)));
        Some(CheckResponse { response, invites: passes && routes_clients })
    }

    fn has_tag(&self, name: &str, value: &str) -> bool {
        self.profile
            .tags
            .iter()
            .any(|(tag, tag_value)| tag == name && tag_value.eq_ignore_ascii_case(value))
    }

    /// Whether the node has each tag requested by `tag_NAME=VALUE`.
    fn has_tags_of(&self, request: &Request) -> bool {
        let mut asked = request
            .parameters()
            .filter_map(|(name, value)| Some((name.strip_prefix("tag_")?, value)));
        asked.all(|(name, value)| self.has_tag(name, value))
    }

    /// Whether the lag is within `lag=`, or else within the cluster's limit.
    fn is_current(&self, request: &Request) -> bool {
        if request.parameters().any(|(name, _)| name == "lag") {
            return self.is_within_requested_lag(request);
        }
        self.profile.lag.is_some_and(|(bytes, _)| bytes <= self.profile.lag_bytes_max)
    }

    /// Whether the lag is within `lag=`, in bytes or in time. An invalid amount fails the check.
    fn is_within_requested_lag(&self, request: &Request) -> bool {
        let allows = |amount: &str| {
            let (bytes, ms) = self.profile.lag?;
            let unit = amount.trim_start_matches(|character: char| character.is_ascii_digit());
            let number: u64 = amount.strip_suffix(unit)?.parse().ok()?;
            let (lag, factor) = match unit {
                "" | "B" => (bytes, 1),
                "kB" => (bytes, 1 << 10),
                "MB" => (bytes, 1 << 20),
                "GB" => (bytes, 1 << 30),
                "TB" => (bytes, 1 << 40),
                "ms" => (ms, 1),
                "s" => (ms, 1_000),
                _ => return None,
            };
            Some(lag <= number.saturating_mul(factor))
        };
        request.parameters().all(|(name, amount)| name != "lag" || allows(amount) == Some(true))
    }

    fn readiness(&self, is_ready: bool) -> String {
        let RoleStatus { has_leaders, disk_waits_ns, is_short, .. } = self.role_status;
        let json_string = |why: &str| format!("\"{why}\"");
        let (state, why) = match self.profile.phase {
            Phase::Stopping => ("stopping", String::new()),
            Phase::Starting => ("starting", self.profile.why.clone()),
            Phase::Serving if disk_waits_ns > STALL_NS => {
                let seconds = std::time::Duration::from_nanos(disk_waits_ns).as_secs_f64();
                ("stalled", json_string(&format!("its disk has not answered for {seconds:.1} s")))
            }
            Phase::Serving if self.age_ns >= SILENCE_NS => {
                ("stalled", json_string("its control plane does not answer"))
            }
            Phase::Serving if !self.profile.why.is_empty() => {
                ("degraded", self.profile.why.clone())
            }
            Phase::Serving if !has_leaders => ("degraded", json_string("a group has no leader")),
            Phase::Serving if !is_ready => ("serving", json_string("it lags")),
            Phase::Serving if is_short => ("degraded", json_string("its disk is full")),
            Phase::Serving => ("serving", String::new()),
        };
        let why = if why.is_empty() { why } else { format!(r#", "why": {why}"#) };
        format!(r#"{{"ready": {is_ready}, "state": "{state}"{why}}}"#)
    }

    fn description(&self) -> String {
        let RoleStatus { is_primary, term, hlc, position, newest, .. } = self.role_status;
        let state = match self.profile.phase {
            Phase::Starting => "starting",
            Phase::Serving => "running",
            Phase::Stopping => "stopping",
        };
        let (role, log) = if is_primary {
            ("primary", format!(r#""location": {position}"#))
        } else {
            let places =
                format!(r#""received_location": {position}, "replayed_location": {position}"#);
            let time = time_of(newest).map_or_else(|| "null".to_owned(), json_timestamp);
            ("replica", format!(r#"{places}, "replayed_timestamp": {time}, "paused": false"#))
        };
        let moment = format!(r#""timeline": {}, "hlc": {}"#, term.0, hlc.0);
        let rest = &self.profile.description;
        format!(r#"{{"state": "{state}", "role": "{role}", "xlog": {{{log}}}, {moment}{rest}}}"#)
    }
}

/// Microseconds since 2000-01-01 UTC as a string of JSON.
fn json_timestamp(time: i64) -> String {
    let mut text = String::new();
    let format = default_format();
    format::write_text(&Datum::TimestampTz(time), &format, &mut text);
    format!("\"{text}:00\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    const ASKED: &str = "/primary /replica /replica?lag=1kB /replica?lag=1s /replica?lag=x /replica?tag_zone=a /async \
                         /read-only /writable /health /readiness /liveness";

    /// The checks that a serving replica passes after a change.
    fn passed(change: impl FnOnce(&mut RoleStatus, &mut Profile, &mut Nanos)) -> String {
        passed_of(ASKED, change)
    }

    fn passed_of(
        asked: &str,
        change: impl FnOnce(&mut RoleStatus, &mut Profile, &mut Nanos),
    ) -> String {
        let mut role_status = RoleStatus { has_leaders: true, ..RoleStatus::default() };
        let mut profile = Profile {
            phase: Phase::Serving,
            lag: Some((1_025, 1_001)),
            lag_bytes_max: 1_025,
            ..Profile::default()
        };
        let mut age_ns = 0;
        change(&mut role_status, &mut profile, &mut age_ns);
        let passes = |target: &&str| {
            let (path, query) = target.split_once('?').unwrap_or((target, ""));
            let request = Request {
                method: "GET".into(),
                path: path.into(),
                query: query.into(),
                ..Request::default()
            };
            let checked = Health { role_status, profile: &profile, age_ns }.check(&request);
            checked.expect("it is a check").response.status == 200
        };
        asked.split(' ').filter(passes).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn readiness_applies_the_lag_limit_unless_the_check_names_one() {
        let asked = "/readiness /readiness/ /readiness?lag=2kB /readiness?lag=1kB";
        assert_eq!(passed_of(asked, |_, _, _| ()), "/readiness /readiness/ /readiness?lag=2kB");
        assert_eq!(
            passed_of(asked, |_, profile, _| profile.lag_bytes_max = 1_024),
            "/readiness?lag=2kB"
        );
        assert_eq!(
            passed_of(asked, |own, profile, _| (own.is_primary, profile.lag) = (true, None)),
            asked
        );
    }

    #[test]
    fn each_path_follows_role_phase_lag_and_tags() {
        const FIT: &str = "/writable /health /readiness /liveness";
        let tag = |name: &str, value: &str| vec![(name.to_owned(), value.to_owned())];
        let reads = |passed: &str| format!("{passed}/read-only {FIT}");
        assert_eq!(passed(|_, _, _| ()), reads("/replica "));
        assert_eq!(passed(|status, _, _| status.is_primary = true), reads("/primary "));
        assert_eq!(
            passed(|_, profile, _| profile.lag = Some((1_024, 1_000))),
            reads("/replica /replica?lag=1kB /replica?lag=1s ")
        );
        assert_eq!(passed(|_, profile, _| profile.lag = Some((0, LAG_MS_MAX + 1))), reads(""));
        assert_eq!(passed(|_, profile, _| profile.is_learner = true), reads("/replica /async "));
        assert_eq!(
            passed(|_, profile, _| profile.lag = None),
            "/read-only /writable /health /liveness"
        );
        assert_eq!(
            passed(|_, profile, _| profile.tags = tag("zone", "a")),
            reads("/replica /replica?tag_zone=a ")
        );
        assert_eq!(passed(|_, profile, _| profile.tags = tag("noloadbalance", "true")), FIT);
        assert_eq!(
            passed(|status, _, _| status.has_leaders = false),
            "/replica /read-only /health /liveness"
        );
        assert_eq!(passed(|status, _, _| status.disk_waits_ns = STALL_NS + 1), "/health /liveness");
        assert_eq!(passed(|_, _, age| *age = SILENCE_NS), "/health /liveness");
        for phase in [Phase::Starting, Phase::Stopping] {
            assert_eq!(
                passed(|own, profile, _| (own.is_primary, profile.phase) = (true, phase)),
                "/liveness"
            );
        }
    }
}
