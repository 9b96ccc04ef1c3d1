//! What EC2 refuses, as what is to be done about it.

use std::error::Error as StdError;

use aws_sdk_ec2::config::http::HttpResponse;
use aws_sdk_ec2::error::{DisplayErrorContext, ProvideErrorMetadata, SdkError};
use provisioner::{Failure, FailureKind};

/// The failure of a call.
pub(crate) fn failure<E>(error: &SdkError<E, HttpResponse>) -> Failure
where
    E: ProvideErrorMetadata + StdError + Send + Sync + 'static,
{
    match (error.code(), error.message()) {
        (Some(code), message) => Failure {
            kind: kind(
                code,
                error
                    .raw_response()
                    .is_some_and(|response| response.status().is_client_error()),
            ),
            message: format!("AWS returned {code}: {}", message.unwrap_or("no message")),
        },
        (None, _) => {
            // The kit says it twice, the second time for programmers.
            let text = DisplayErrorContext(error).to_string();
            unanswered(&text, text.trim_end_matches(&format!(" ({error:?})")))
        }
    }
}

/// Asking again does not help.
pub(crate) fn invalid(message: String) -> Failure {
    Failure {
        kind: FailureKind::Invalid,
        message,
    }
}

/// No answer of EC2: nobody was reached, or there was nothing to sign with.
fn unanswered(text: &str, for_people: &str) -> Failure {
    let has_none = text.contains("CredentialsNotLoaded") || text.contains("no providers in chain");
    if has_none {
        return Failure {
            kind: FailureKind::Unauthorized,
            message: "no AWS credentials were found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AWS_PROFILE, or give this machine a role".to_owned(),
        };
    }
    Failure {
        kind: FailureKind::Temporary,
        message: format!("EC2 did not answer: {for_people}"),
    }
}

/// By the codes of the API reference (errors-overview). An unknown client error is a refusal, and any other may pass.
fn kind(code: &str, is_client_error: bool) -> FailureKind {
    match code {
        "RequestLimitExceeded" | "Throttling" | "ThrottlingException" | "RequestThrottled" | "TooManyRequestsException"
        | "InternalError" | "InternalFailure" | "ServiceUnavailable" | "Unavailable" => {
            FailureKind::Temporary
        }
        "InsufficientInstanceCapacity"
        | "InsufficientHostCapacity"
        | "InsufficientReservedInstanceCapacity"
        | "InsufficientCapacity"
        | "UnfulfillableCapacity"
        | "ReservationCapacityExceeded"
        | "InsufficientFreeAddressesInSubnet"
        | "SpotMaxPriceTooLow"
        // This type in this zone: another may do.
        | "Unsupported" => FailureKind::NoCapacity,
        "MaxSpotInstanceCountExceeded" | "PendingVerification" => FailureKind::OverQuota,
        "UnauthorizedOperation"
        | "AccessDenied"
        | "AccessDeniedException"
        | "Blocked"
        | "OptInRequired"
        | "InvalidClientTokenId"
        | "UnrecognizedClientException"
        | "SignatureDoesNotMatch"
        | "RequestExpired"
        | "ExpiredToken" => FailureKind::Unauthorized,
        "InvalidInstanceID.NotFound" | "InvalidInstanceID.Malformed" => FailureKind::Unknown,
        "IdempotentParameterMismatch" | "MissingParameter" | "UnknownParameter"
        | "UnsupportedOperation" | "VPCIdNotSpecified" => FailureKind::Invalid,
        // Also for the first spot machine of an account that may not make their role.
        _ if code.starts_with("AuthFailure") => FailureKind::Unauthorized,
        _ if code.ends_with("LimitExceeded") => FailureKind::OverQuota,
        _ if code.contains("Throttl") => FailureKind::Temporary,
        _ if is_client_error || code.starts_with("Invalid") => FailureKind::Invalid,
        _ => FailureKind::Temporary,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_code_asks_for_what_helps() {
        let cases = [
            ("InsufficientInstanceCapacity", FailureKind::NoCapacity),
            ("UnfulfillableCapacity", FailureKind::NoCapacity),
            ("ReservationCapacityExceeded", FailureKind::NoCapacity),
            ("VcpuLimitExceeded", FailureKind::OverQuota),
            ("RequestLimitExceeded", FailureKind::Temporary),
            ("UnauthorizedOperation", FailureKind::Unauthorized),
            ("IdempotentParameterMismatch", FailureKind::Invalid),
            ("InvalidAMIID.NotFound", FailureKind::Invalid),
            ("InvalidInstanceID.NotFound", FailureKind::Unknown),
            (
                "AuthFailure.ServiceLinkedRoleCreationNotPermitted",
                FailureKind::Unauthorized,
            ),
            ("SomethingNew", FailureKind::Temporary),
        ];
        for (code, expected) in cases {
            assert_eq!(kind(code, false), expected, "{code}");
        }
        assert_eq!(kind("SomethingNew", true), FailureKind::Invalid);
        assert_eq!(kind("EC2ThrottledException", true), FailureKind::Temporary);
    }
}
