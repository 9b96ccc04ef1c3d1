//! What is known of an experiment before it is submitted: what earlier runs teach, and whether anything can run it.

use api::SubmitRequest;
use types::{ExperimentSpec, RequestId, ResourceRequest};

use crate::cloud::rent::is_rentable;
use crate::error::{ErrorKind, ServiceError};
use crate::experiments::learning::Unstated;
use crate::experiments::spec_request::{check_filled_paths, spec_of};
use crate::handle::{Handle, view_now};

impl Handle {
    /// What a request asks for, with what earlier runs teach about the rest, and that in words.
    pub(crate) async fn spec_for(
        &self,
        request: SubmitRequest,
    ) -> Result<(ExperimentSpec, Vec<String>), ServiceError> {
        let unstated = Unstated::of(&request);
        let preferred = self.preferred(&request.prefer_nodes)?;
        let data = self.resolve_data(&request.data)?;
        let after = self.resolve_prerequisites(&request.after).await?;
        let mut spec = spec_of(request)?;
        check_filled_paths(&spec, std::iter::empty())?;
        *spec.after = after;
        spec.prefer_nodes = preferred;
        spec.data = data;
        let state = self.inner.consensus.state();
        let largest_share = |request: &ResourceRequest| {
            let offers = scheduler::offers(&state, &self.view(), view_now());
            scheduler::largest_share(&offers, request)
        };
        let fits = |request: &ResourceRequest| {
            is_rentable(&state, request) || self.possible_here(&state, request).is_ok()
        };
        let learned = unstated.learn(&state, &mut spec, largest_share, fits);
        Ok((spec, learned))
    }

    /// What its submitter should know of the chances of such an experiment.
    pub(crate) async fn prospects(
        &self,
        request_id: RequestId,
        resources: &ResourceRequest,
        fail_if_impossible: bool,
    ) -> Result<Vec<String>, ServiceError> {
        let state = self.inner.consensus.state();
        let possible = match is_rentable(&state, resources) {
            true => Ok(()),
            false => self.possible_here(&state, resources),
        };
        // Whoever has one machine knows that everything depends on it.
        let risk = self.stop_risk(&state).filter(|_| state.nodes().count() > 1);
        let mut warnings: Vec<_> = risk.into_iter().collect();
        if let Err(why) = possible {
            // A repeat of one that was accepted is answered with that, whatever machines have gone since.
            if fail_if_impossible && !self.has_answered(request_id).await? {
                let error = ServiceError::new(
                    ErrorKind::Conflict,
                    "impossible",
                    format!("no node could ever run it: {why}"),
                );
                return Err(error.hint("ask for less, or leave out --fail-if-impossible to let it wait for a machine that can"));
            }
            warnings.push(format!(
                "the cluster could not run it even when empty ({why}): it waits until it can"
            ));
        }
        Ok(warnings)
    }
}
