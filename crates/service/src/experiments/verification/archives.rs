//! Compares archives and compressed files, which have times and ids in them, by their content.

use std::fs::File;
use std::io;

use api::VerifiedOutput;
use formats::archive::{checksums, gunzipped, members, tar_members, zip_members};
use types::ExperimentSpec;

use super::files::is_checkpoint;
use super::judge::{DIFFERENT, LEFT_OUT, words_of};
use crate::error::ServiceError;
use crate::handle::Handle;
use crate::views::outputs::holds;

/// A small file may expand without end. Beyond this size, the hashes of the compressed files decide.
const MAX_CONTENT_BYTES: u64 = 8 << 30;

impl Handle {
    /// Models do not decide the verdict if only their JSON descriptions and the names and times of their members differ.
    /// In those of `PyTorch`, only the top directory may differ. Any other archive decides by the models and predictions in it.
    pub(super) async fn compare_archives(
        &self,
        spec: &ExperimentSpec,
        outputs: &mut [VerifiedOutput],
    ) -> Result<(), ServiceError> {
        for output in outputs {
            let path = output.path.clone();
            let extension = path.rsplit_once('.').unwrap_or_default().1;
            let is_same = match (output.verdict.as_str(), extension) {
                (DIFFERENT, "skops" | "keras") => self.have_same(output, checksums).await?,
                (DIFFERENT, "pt" | "pth" | "ckpt" | "bin") => {
                    self.have_same(output, members).await?
                }
                (DIFFERENT, "gz") => self.have_same(output, content_hash).await?,
                (LEFT_OUT, _) if is_archive(&path) && !is_checkpoint(spec, &path) => {
                    let results = move |file| results_in(&path, file);
                    let [original, repeat] = self.contents(output, results).await?;
                    original == repeat
                }
                _ => continue,
            };
            (if is_same { LEFT_OUT } else { DIFFERENT }).clone_into(&mut output.verdict);
        }
        Ok(())
    }

    /// Without a readable archive, the hashes decide.
    async fn have_same<T: PartialEq + Send + 'static>(
        &self,
        output: &VerifiedOutput,
        list: fn(File) -> io::Result<Vec<T>>,
    ) -> Result<bool, ServiceError> {
        let [original, repeat] = self.contents(output, list).await?;
        Ok(!original.is_empty() && original == repeat)
    }

    /// The lists of both runs. That of a missing or unreadable file is empty.
    async fn contents<T: Send + 'static>(
        &self,
        output: &VerifiedOutput,
        list: impl FnOnce(File) -> io::Result<Vec<T>> + Clone + Send + 'static,
    ) -> Result<[Vec<T>; 2], ServiceError> {
        let mut lists = [Vec::new(), Vec::new()];
        for (items, hash) in lists.iter_mut().zip([&output.original, &output.repeat]) {
            if let Ok(hash) = hash.parse() {
                let file = self.read_blob(hash).await?.1.into_std().await;
                let list = list.clone();
                let read = tokio::task::spawn_blocking(move || list(file)).await;
                items.extend(read.into_iter().flatten().flatten());
            }
        }
        Ok(lists)
    }
}

fn content_hash(file: File) -> io::Result<Vec<blake3::Hash>> {
    let mut hasher = blake3::Hasher::new();
    hasher.update_reader(io::Read::take(gunzipped(file), MAX_CONTENT_BYTES))?;
    let is_complete = hasher.count() < MAX_CONTENT_BYTES;
    Ok(Vec::from_iter(is_complete.then(|| hasher.finalize())))
}

fn is_archive(path: &str) -> bool {
    let endings = [".zip", ".tar", ".tar.gz", ".tgz"];
    endings.iter().any(|ending| path.ends_with(ending))
}

/// The checksums of an archive's results, in the order of their names. The names themselves may hold times.
fn results_in(path: &str, file: File) -> io::Result<Vec<(u64, u32)>> {
    let mut all = match path.rsplit('.').next() {
        Some("zip") => zip_members(file),
        Some("tar") => tar_members(io::BufReader::new(file)),
        _ => tar_members(io::Read::take(gunzipped(file), MAX_CONTENT_BYTES)),
    }?;
    all.retain(|member| is_result(path, &member.name));
    all.sort_unstable();
    Ok(all.into_iter().map(|member| member.checksum).collect())
}

/// Whether a member of an archive is a model, an array or a prediction.
fn is_result(archive: &str, member: &str) -> bool {
    let name = archive.rsplit('/').next().unwrap_or(archive);
    let words = [words_of(name), words_of(member)].concat();
    let has =
        |stems: &[&str]| (words.iter()).any(|word| stems.iter().any(|stem| word.starts_with(stem)));
    let is_prediction = has(&["pred", "submission"]) && !has(&["log"]) && member.contains('.');
    holds(member) == "model" || member.ends_with(".npy") || is_prediction
}
