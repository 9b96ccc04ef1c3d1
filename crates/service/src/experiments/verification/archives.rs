//! Compares models that are ZIP archives with times and ids in them, by the arrays that they hold.

use api::VerifiedOutput;

use super::judge::{DIFFERENT, LEFT_OUT};
use crate::error::ServiceError;
use crate::handle::Handle;

impl Handle {
    /// If only their JSON descriptions and the names and times of their members differ, they do not decide the verdict.
    pub(super) async fn compare_archives(
        &self,
        outputs: &mut [VerifiedOutput],
    ) -> Result<(), ServiceError> {
        let read = async |hash: &str| {
            let Ok(hash) = hash.parse() else {
                return Ok(None);
            };
            let file = self.read_blob(hash).await?.1.into_std().await;
            let members =
                tokio::task::spawn_blocking(move || formats::archive::checksums(file)).await;
            // Without a readable archive, the hashes decide.
            Ok::<_, ServiceError>(members.into_iter().flatten().next())
        };
        for output in outputs {
            if output.verdict == DIFFERENT
                && [".skops", ".keras"]
                    .iter()
                    .any(|end| output.path.ends_with(end))
                && let Some(original) = read(&output.original).await?
                && !original.is_empty()
                && Some(original) == read(&output.repeat).await?
            {
                LEFT_OUT.clone_into(&mut output.verdict);
            }
        }
        Ok(())
    }
}
