//! The account's vCPU quotas for GPU instances. They start at 0, and a dry run does not test them.

use provisioner::{Check, FailureKind};

use crate::cloud::Cloud;
use crate::failures::failure;

/// The first letter of the types, whether spot, and the code in Service Quotas.
const QUOTAS: [(char, bool, &str); 4] = [
    ('g', false, "L-DB2E81BA"),
    ('g', true, "L-3819A6DF"),
    ('p', false, "L-417A185B"),
    ('p', true, "L-7212CCBC"),
];

impl Cloud {
    pub(super) async fn check_quotas(&self) -> Vec<Check> {
        let Ok(kinds) = self.kinds().await else {
            return Vec::new(); // Reported by the check of the instance types.
        };
        let mut checks = Vec::new();
        for (family, spot, code) in QUOTAS {
            let is_used = if spot {
                self.settings.spot
            } else {
                self.settings.on_demand
            };
            let types = kinds
                .iter()
                .filter(|kind| is_used && kind.name.starts_with(family));
            if let Some(vcpus) = types.map(|kind| kind.cpu_milli / 1_000).min() {
                let name = format!(
                    "{} quota, {}",
                    family.to_ascii_uppercase(),
                    if spot { "spot" } else { "on demand" }
                );
                checks.push(Check::new(&name, self.check_quota(code, vcpus).await));
            }
        }
        checks
    }

    async fn check_quota(&self, code: &str, needed_vcpus: u64) -> Result<String, String> {
        let region = &self.settings.region;
        let page = format!(
            "https://{region}.console.aws.amazon.com/servicequotas/home/services/ec2/quotas/{code}"
        );
        let answer = self
            .quotas
            .get_service_quota()
            .service_code("ec2")
            .quota_code(code)
            .send()
            .await;
        match answer.map(|answer| {
            answer
                .quota()
                .and_then(|quota| quota.value())
                .unwrap_or_default()
        }) {
            Ok(vcpus) if vcpus < needed_vcpus as f64 => Err(format!(
                "{vcpus} vCPUs, but an instance needs {needed_vcpus}: request more at {page}"
            )),
            Ok(vcpus) => Ok(format!("{vcpus} vCPUs")),
            Err(error) => Ok(match failure(&error).kind {
                FailureKind::Unauthorized => format!(
                    "not checked without servicequotas:GetServiceQuota; it is 0 in a new account: {page}"
                ),
                _ => format!("not checked; it is 0 in a new account: {page}"),
            }),
        }
    }
}
