//! What EC2's error codes mean for a call.
//!
//! Source: "Error codes for the Amazon EC2 API", and the error codes of fleets in the EC2 user guide.

use rebound_core::state::ClosureReason;

/// What one of EC2's error codes means for a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorClass {
    /// EC2 cannot provide the requested kind of machine at present, for this reason; other kinds may be available.
    Lacks(ClosureReason),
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

impl ErrorClass {
    /// The class in words, for the log.
    pub fn as_str(self) -> &'static str {
        match self {
            ErrorClass::Lacks(_) => "no such machine is to be had",
            ErrorClass::Throttled => "too many calls",
            ErrorClass::Refused => "refused until somebody corrects it",
            ErrorClass::Later => "a later try may succeed",
            ErrorClass::OfOne => "one machine of the request is at fault",
            ErrorClass::Unknown => "the outcome is not known",
        }
    }
}

/// Known error codes of EC2, with their meaning. The meaning of other codes depends on the HTTP status.
const CODES: [(&str, ErrorClass); 37] = [
    (
        "InsufficientInstanceCapacity",
        ErrorClass::Lacks(ClosureReason::Capacity),
    ),
    (
        "InsufficientHostCapacity",
        ErrorClass::Lacks(ClosureReason::Capacity),
    ),
    (
        "InsufficientReservedInstanceCapacity",
        ErrorClass::Lacks(ClosureReason::Capacity),
    ),
    ("InsufficientCapacity", ErrorClass::Lacks(ClosureReason::Capacity)),
    (
        "InsufficientCapacityOnHost",
        ErrorClass::Lacks(ClosureReason::Capacity),
    ),
    (
        "ReservationCapacityExceeded",
        ErrorClass::Lacks(ClosureReason::Capacity),
    ),
    (
        "UnfulfillableCapacity",
        ErrorClass::Lacks(ClosureReason::Capacity),
    ),
    // The zone does not offer this instance type.
    ("Unsupported", ErrorClass::Lacks(ClosureReason::Capacity)),
    ("SpotMaxPriceTooLow", ErrorClass::Lacks(ClosureReason::Capacity)),
    ("InstanceLimitExceeded", ErrorClass::Lacks(ClosureReason::Quota)),
    ("VcpuLimitExceeded", ErrorClass::Lacks(ClosureReason::Quota)),
    (
        "MaxSpotInstanceCountExceeded",
        ErrorClass::Lacks(ClosureReason::Quota),
    ),
    (
        "MaxSpotFleetRequestCountExceeded",
        ErrorClass::Lacks(ClosureReason::Quota),
    ),
    ("MaxFleetCountExceeded", ErrorClass::Lacks(ClosureReason::Quota)),
    ("VolumeLimitExceeded", ErrorClass::Lacks(ClosureReason::Quota)),
    ("MaxIOPSLimitExceeded", ErrorClass::Lacks(ClosureReason::Quota)),
    (
        "NetworkInterfaceLimitExceeded",
        ErrorClass::Lacks(ClosureReason::Quota),
    ),
    // A limit on resources, not on the rate of calls.
    ("ResourceLimitExceeded", ErrorClass::Lacks(ClosureReason::Quota)),
    (
        "InsufficientFreeAddressesInSubnet",
        ErrorClass::Lacks(ClosureReason::Addresses),
    ),
    (
        "InsufficientAddressCapacity",
        ErrorClass::Lacks(ClosureReason::Addresses),
    ),
    ("RequestLimitExceeded", ErrorClass::Throttled),
    ("EC2ThrottledException", ErrorClass::Throttled),
    ("Throttling", ErrorClass::Throttled),
    ("ThrottlingException", ErrorClass::Throttled),
    ("RequestThrottled", ErrorClass::Throttled),
    ("SlowDown", ErrorClass::Throttled),
    // A recently started machine may not be visible in all of EC2 yet (eventual consistency).
    ("InvalidInstanceID.NotFound", ErrorClass::OfOne),
    ("IncorrectInstanceState", ErrorClass::OfOne),
    // Somebody has turned on the machine's termination protection.
    ("OperationNotPermitted", ErrorClass::OfOne),
    // This server's clock is wrong, or its credentials have just changed.
    ("RequestExpired", ErrorClass::Later),
    ("ExpiredToken", ErrorClass::Later),
    // An earlier call with this idempotency token started machines, and they have ended since. Only listing the
    // machines shows which ones they were.
    ("IdempotentInstanceTerminated", ErrorClass::Unknown),
    // EC2 has already answered a different request with the same idempotency token. That request came from a server
    // whose regions are configured differently.
    ("IdempotentParameterMismatch", ErrorClass::Unknown),
    ("InternalError", ErrorClass::Unknown),
    ("InternalFailure", ErrorClass::Unknown),
    ("ServiceUnavailable", ErrorClass::Unknown),
    ("Unavailable", ErrorClass::Unknown),
];

/// The meaning of an error with this code, message and HTTP status. Errors inside a fleet's answer have no HTTP status: pass 0
/// for them.
pub fn classify(code: &str, message: &str, status: u16) -> ErrorClass {
    // A fleet has one code for a faulty request and for a zone that does not offer the type. Only the words differ.
    if code == "InvalidFleetConfiguration"
        && message.contains("Availability Zone")
        && message.contains("not supported")
    {
        return ErrorClass::Lacks(ClosureReason::Capacity);
    }
    let known = CODES.iter().find(|(known, _)| *known == code);
    known.map_or_else(
        || match status {
            429 => ErrorClass::Throttled,
            0 | 400..=499 if !code.is_empty() => ErrorClass::Refused,
            // EC2's answer cannot be interpreted, so machines may have been started.
            _ => ErrorClass::Unknown,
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
            classify("InsufficientInstanceCapacity", "", 500),
            ErrorClass::Lacks(ClosureReason::Capacity)
        );
        // Two codes look alike. `ResourceLimitExceeded` means that a quota is used up, so other pools must be tried.
        // `RequestLimitExceeded` means that there were too many calls.
        assert_eq!(
            classify("ResourceLimitExceeded", "", 400),
            ErrorClass::Lacks(ClosureReason::Quota)
        );
        assert_eq!(classify("RequestLimitExceeded", "", 503), ErrorClass::Throttled);
        assert_eq!(classify("UnauthorizedOperation", "", 403), ErrorClass::Refused);
        assert_eq!(classify("SomethingNew", "", 400), ErrorClass::Refused);
        assert_eq!(classify("SomethingNew", "", 503), ErrorClass::Unknown);
        assert_eq!(classify("SomethingNew", "", 429), ErrorClass::Throttled);
        assert_eq!(classify("", "", 200), ErrorClass::Unknown);
        assert_eq!(classify("", "", 403), ErrorClass::Unknown);
    }
}
