//! The client of EC2, with the patience of the protocol.

use std::time::Duration;

use aws_config::retry::RetryConfig;
use aws_config::timeout::TimeoutConfig;
use aws_config::{BehaviorVersion, Region, SdkConfig};
use aws_sdk_ec2::Client;
use aws_sdk_ec2::config::Builder;
use aws_sdk_ec2::config::interceptors::InterceptorContext;
use aws_sdk_ec2::config::retry::{ClassifyRetry, RetryAction};
use aws_sdk_ec2::error::ProvideErrorMetadata;
use aws_sdk_ec2::operation::run_instances::RunInstancesError;

/// Tries of one call: EC2 throttles for seconds, and a launch is safe to repeat. Between them the kit waits longer each time,
/// by chance, so that many askers do not come back together.
const ATTEMPTS: u32 = 4;
/// An answer of EC2 takes up to some seconds; a lost one is asked for again.
const ATTEMPT_PATIENCE: Duration = Duration::from_secs(20);
/// Below the 90 s after which the asker gives up.
const PATIENCE: Duration = Duration::from_secs(80);

/// Credentials and timeouts for all services. Without a region, that of the AWS profile applies.
pub(crate) async fn sdk_config(region: Option<&str>, endpoint: Option<&str>) -> SdkConfig {
    let timeouts = TimeoutConfig::builder()
        .connect_timeout(Duration::from_secs(5))
        .operation_attempt_timeout(ATTEMPT_PATIENCE)
        .operation_timeout(PATIENCE);
    let mut loader = aws_config::defaults(BehaviorVersion::latest())
        .retry_config(RetryConfig::standard().with_max_attempts(ATTEMPTS))
        .timeout_config(timeouts.build());
    if let Some(region) = region {
        loader = loader.region(Region::new(region.to_owned()));
    }
    if let Some(endpoint) = endpoint {
        loader = loader.endpoint_url(endpoint);
    }
    loader.load().await
}

pub(crate) fn client(config: &SdkConfig) -> Client {
    let config = Builder::from(config).retry_classifier(NoneLeft);
    Client::from_conf(config.build())
}

/// That a zone has no such machine left comes as an error of the server, which the kit would ask again for. It is an answer:
/// the asker has other offers.
#[derive(Debug)]
struct NoneLeft;

impl ClassifyRetry for NoneLeft {
    fn classify_retry(&self, context: &InterceptorContext) -> RetryAction {
        let Some(Err(error)) = context.output_or_error() else {
            return RetryAction::NoActionIndicated;
        };
        let launch = error.as_operation_error();
        let launch = launch.and_then(|error| error.downcast_ref::<RunInstancesError>());
        match launch.and_then(ProvideErrorMetadata::code) {
            Some(code) if code.starts_with("Insufficient") || code.contains("Capacity") => {
                RetryAction::RetryForbidden
            }
            Some(_) | None => RetryAction::NoActionIndicated,
        }
    }

    fn name(&self) -> &'static str {
        "no capacity is an answer"
    }
}
