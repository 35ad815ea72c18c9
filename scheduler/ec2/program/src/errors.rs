//! What EC2's error codes mean for a call.
//!
//! Source: "Error codes for the Amazon EC2 API", and the error codes of fleets in the EC2 user guide.

use rebound_core::state::Lack;

/// What one of EC2's error codes means for a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// EC2 cannot provide the requested kind of machine at present, for this reason; other kinds may be available.
    Lacks(Lack),
    /// There were too many calls. Nothing happened; repeat the call later.
    Throttled,
    /// The call changed nothing, and a repeated call would fail too, until somebody corrects the configuration, a
    /// permission or the account.
    Refused,
    /// The call changed nothing; the next attempt may succeed.
    Later,
    /// One machine in the request makes the whole request fail; without that machine it may succeed for the others.
    OfOne,
    /// It is unknown whether the call changed anything.
    Unknown,
}

/// Known error codes of EC2, with their meaning. The meaning of other codes depends on the HTTP status.
const CODES: [(&str, Meaning); 37] = [
    ("InsufficientInstanceCapacity", Meaning::Lacks(Lack::Capacity)),
    ("InsufficientHostCapacity", Meaning::Lacks(Lack::Capacity)),
    (
        "InsufficientReservedInstanceCapacity",
        Meaning::Lacks(Lack::Capacity),
    ),
    ("InsufficientCapacity", Meaning::Lacks(Lack::Capacity)),
    ("InsufficientCapacityOnHost", Meaning::Lacks(Lack::Capacity)),
    ("ReservationCapacityExceeded", Meaning::Lacks(Lack::Capacity)),
    ("UnfulfillableCapacity", Meaning::Lacks(Lack::Capacity)),
    // The zone does not offer this instance type.
    ("Unsupported", Meaning::Lacks(Lack::Capacity)),
    ("SpotMaxPriceTooLow", Meaning::Lacks(Lack::Capacity)),
    ("InstanceLimitExceeded", Meaning::Lacks(Lack::Quota)),
    ("VcpuLimitExceeded", Meaning::Lacks(Lack::Quota)),
    ("MaxSpotInstanceCountExceeded", Meaning::Lacks(Lack::Quota)),
    ("MaxSpotFleetRequestCountExceeded", Meaning::Lacks(Lack::Quota)),
    ("MaxFleetCountExceeded", Meaning::Lacks(Lack::Quota)),
    ("VolumeLimitExceeded", Meaning::Lacks(Lack::Quota)),
    ("MaxIOPSLimitExceeded", Meaning::Lacks(Lack::Quota)),
    ("NetworkInterfaceLimitExceeded", Meaning::Lacks(Lack::Quota)),
    // A limit on resources, not on the rate of calls.
    ("ResourceLimitExceeded", Meaning::Lacks(Lack::Quota)),
    (
        "InsufficientFreeAddressesInSubnet",
        Meaning::Lacks(Lack::Addresses),
    ),
    ("InsufficientAddressCapacity", Meaning::Lacks(Lack::Addresses)),
    ("RequestLimitExceeded", Meaning::Throttled),
    ("EC2ThrottledException", Meaning::Throttled),
    ("Throttling", Meaning::Throttled),
    ("ThrottlingException", Meaning::Throttled),
    ("RequestThrottled", Meaning::Throttled),
    ("SlowDown", Meaning::Throttled),
    // A recently started machine may not be visible in all of EC2 yet (eventual consistency).
    ("InvalidInstanceID.NotFound", Meaning::OfOne),
    ("IncorrectInstanceState", Meaning::OfOne),
    // Somebody has turned on the machine's termination protection.
    ("OperationNotPermitted", Meaning::OfOne),
    // This server's clock is wrong, or its credentials have just changed.
    ("RequestExpired", Meaning::Later),
    ("ExpiredToken", Meaning::Later),
    // An earlier call with this idempotency token started machines, and they have ended since. Only listing the
    // machines shows which ones they were.
    ("IdempotentInstanceTerminated", Meaning::Unknown),
    // EC2 has already answered a different request with the same idempotency token. That request came from a server
    // whose regions are configured differently.
    ("IdempotentParameterMismatch", Meaning::Unknown),
    ("InternalError", Meaning::Unknown),
    ("InternalFailure", Meaning::Unknown),
    ("ServiceUnavailable", Meaning::Unknown),
    ("Unavailable", Meaning::Unknown),
];

/// The meaning of an error with this code and HTTP status. Errors inside a fleet's answer have no HTTP status: pass 0
/// for them.
pub fn meaning(code: &str, status: u16) -> Meaning {
    let known = CODES.iter().find(|(known, _)| *known == code);
    known.map_or_else(
        || match status {
            429 => Meaning::Throttled,
            0 | 400..=499 if !code.is_empty() => Meaning::Refused,
            // EC2's answer cannot be interpreted, so machines may have been started.
            _ => Meaning::Unknown,
        },
        |(_, meaning)| *meaning,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_mean_one_thing_and_unknown_ones_what_their_status_says() {
        let mut codes: Vec<&str> = CODES.iter().map(|(code, _)| *code).collect();
        codes.sort_unstable();
        codes.dedup();
        assert_eq!(codes.len(), CODES.len(), "a code is there twice");
        assert_eq!(
            meaning("InsufficientInstanceCapacity", 500),
            Meaning::Lacks(Lack::Capacity)
        );
        // Two codes look alike. `ResourceLimitExceeded` means that a quota is used up, so other pools must be tried.
        // `RequestLimitExceeded` means that there were too many calls.
        assert_eq!(meaning("ResourceLimitExceeded", 400), Meaning::Lacks(Lack::Quota));
        assert_eq!(meaning("RequestLimitExceeded", 503), Meaning::Throttled);
        assert_eq!(meaning("UnauthorizedOperation", 403), Meaning::Refused);
        assert_eq!(meaning("SomethingNew", 400), Meaning::Refused);
        assert_eq!(meaning("SomethingNew", 503), Meaning::Unknown);
        assert_eq!(meaning("SomethingNew", 429), Meaning::Throttled);
        assert_eq!(meaning("", 200), Meaning::Unknown);
        assert_eq!(meaning("", 403), Meaning::Unknown);
    }
}
