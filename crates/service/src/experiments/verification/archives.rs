//! Compares models that are ZIP archives with times and ids in them, by the arrays that they hold.

use std::fs::File;
use std::io;

use api::VerifiedOutput;

use super::judge::{DIFFERENT, LEFT_OUT};
use crate::error::ServiceError;
use crate::handle::Handle;

impl Handle {
    /// If only their JSON descriptions and the names and times of their members differ, they do not decide the verdict.
    /// In those of `PyTorch`, only the top directory may differ.
    pub(super) async fn compare_archives(
        &self,
        outputs: &mut [VerifiedOutput],
    ) -> Result<(), ServiceError> {
        for output in outputs.iter_mut().filter(|one| one.verdict == DIFFERENT) {
            let is_same = match output.path.rsplit_once('.').unwrap_or_default().1 {
                "skops" | "keras" => self.have_same(output, formats::archive::checksums).await?,
                "pt" | "pth" | "ckpt" | "bin" => {
                    self.have_same(output, formats::archive::members).await?
                }
                _ => false,
            };
            if is_same {
                LEFT_OUT.clone_into(&mut output.verdict);
            }
        }
        Ok(())
    }

    async fn have_same<T: PartialEq + Send + 'static>(
        &self,
        output: &VerifiedOutput,
        list: fn(File) -> io::Result<Vec<T>>,
    ) -> Result<bool, ServiceError> {
        let read = async |hash: &str| {
            let Ok(hash) = hash.parse() else {
                return Ok(Vec::new());
            };
            let file = self.read_blob(hash).await?.1.into_std().await;
            let members = tokio::task::spawn_blocking(move || list(file)).await;
            // Without a readable archive, the hashes decide.
            Ok::<_, ServiceError>(Vec::from_iter(members.into_iter().flatten().flatten()))
        };
        let original = read(&output.original).await?;
        Ok(!original.is_empty() && original == read(&output.repeat).await?)
    }
}
