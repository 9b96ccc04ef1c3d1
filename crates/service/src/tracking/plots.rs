//! The plots of a tracked run, for the native API.

use std::collections::BTreeMap;

use ::tracking::Part;
use ::tracking::events::Event;
use api::PlotView;

use crate::error::ServiceError;
use crate::handle::Handle;
use crate::records::tracked::Seen;
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;

/// Titles and series in one answer; each figure may have 8 MiB.
const MAX_PLOTS: usize = 200;

impl Handle {
    /// The latest plot of each title and series.
    ///
    /// # Errors
    /// The experiment is unknown, its events cannot be read, or there is no quorum.
    pub async fn plots(
        &self,
        caller: &Caller,
        experiment: &str,
    ) -> Result<Vec<PlotView>, ServiceError> {
        let id = self
            .experiment(caller, experiment, ReadOptions::default())
            .await?
            .body
            .summary
            .id;
        let (mut plots, id) = (BTreeMap::new(), id.parse().into_iter().next());
        let entity = match id {
            Some(id) if self.require_tracking().is_ok() => {
                self.entity(id, vec![Part::Events]).await?
            }
            _ => None,
        };
        if let Some(entity) = entity {
            self.each_event(&entity, &mut Seen::default(), |event| {
                if let Event::Plot(figure) = event {
                    plots.insert((figure.title, figure.series), (figure.step, figure.content));
                    if plots.len() > MAX_PLOTS {
                        plots.pop_last();
                    }
                }
            })
            .await?;
        }
        let view = |((title, series), (step, figure))| PlotView {
            title,
            series,
            step,
            figure,
        };
        Ok(plots.into_iter().map(view).collect())
    }
}
