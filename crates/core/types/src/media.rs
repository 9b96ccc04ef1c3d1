//! What a run records besides numbers and console output.

use serde::{Deserialize, Serialize};

use crate::BlobHash;

/// What a [`Media`] item is. Stored: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MediaKind {
    /// A Plotly figure as JSON.
    Plot,
    /// An image, which may be animated.
    Image,
    /// JSON with `min`, `max`, and the `limits` (upper edges) and `counts` of the buckets.
    Histogram,
    /// A video.
    Video,
    /// A sound.
    Audio,
    /// A table.
    Table,
    /// Text.
    Text,
    /// Any other file.
    File,
}

impl MediaKind {
    /// Each kind with its name, in the order of the variants.
    pub const ALL: [(Self, &str); 8] = [
        (Self::Plot, "plot"),
        (Self::Image, "image"),
        (Self::Histogram, "histogram"),
        (Self::Video, "video"),
        (Self::Audio, "audio"),
        (Self::Table, "table"),
        (Self::Text, "text"),
        (Self::File, "file"),
    ];

    /// Its name in the API.
    #[must_use]
    pub const fn word(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    /// The kind with this name.
    #[must_use]
    pub fn from_word(word: &str) -> Option<Self> {
        let found = Self::ALL.into_iter().find(|(_, known)| *known == word);
        found.map(|(kind, _)| kind)
    }

    /// The kind that a file's extension suggests.
    #[must_use]
    pub fn of_path(path: &str) -> Self {
        let extension = path.rsplit_once('.').map_or("", |(_, extension)| extension);
        match extension.to_ascii_lowercase().as_str() {
            "png" | "jpg" | "jpeg" | "gif" | "svg" | "webp" | "bmp" | "tiff" => Self::Image,
            "mp4" | "webm" | "mov" | "mkv" | "avi" => Self::Video,
            "wav" | "mp3" | "flac" | "ogg" | "m4a" => Self::Audio,
            "csv" | "tsv" | "parquet" | "arrow" | "feather" | "xlsx" => Self::Table,
            "txt" | "md" | "log" | "json" | "jsonl" | "yaml" | "yml" | "toml" | "html" => {
                Self::Text
            }
            _ => Self::File,
        }
    }
}

/// Where the content of a [`Media`] item is. Records are kept for ever, so they refer to whatever a purge must delete.
/// Stored: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MediaContent {
    /// The JSON of a plot.
    Inline(String),
    /// A URL that a client named.
    Url(String),
    /// One of the run's files.
    File {
        /// Its path among the outputs.
        path: String,
        /// Its content at that step.
        hash: BlobHash,
    },
    /// A part of a `TensorBoard` event file.
    Summary {
        /// The file's path among the outputs.
        path: String,
        /// Where the event starts.
        offset: u64,
        /// The number of the value in the event, and of the item in that value.
        place: (u32, u32),
        /// Of the item alone.
        hash: BlobHash,
        /// Of the item alone.
        bytes: u64,
    },
}

/// One item of a series, such as a sample image at one step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Media {
    /// What it is.
    pub kind: MediaKind,
    /// Its title, tag or file name.
    pub title: String,
    /// Its series under that title; for `TensorBoard`, the directory of the event file.
    pub series: String,
    /// The step, if it was given.
    pub step: Option<i64>,
    /// Its caption, or nothing.
    pub caption: String,
    /// Its content.
    pub content: MediaContent,
}

impl Media {
    /// Longest caption of a record.
    const MAX_CAPTION_BYTES: usize = 4 << 10;

    /// An artifact or an upload, at `path` among the outputs.
    #[must_use]
    pub fn of_file(path: &str, hash: BlobHash) -> Self {
        let name = path.trim_prefix("artifacts/");
        // MLflow's `log_image(key=…, step=…)` encodes both in the name. The separator depends on its version.
        let keyed = ['+', '%'].into_iter().find_map(|separator| {
            let (key, rest) = name
                .strip_prefix("images/")?
                .split_once(&format!("{separator}step{separator}"))?;
            let step = rest.split(separator).next()?.parse().ok()?; // Any other name.
            Some((key, step))
        });
        let is_thumbnail = keyed.is_some() && name.ends_with("compressed.webp");
        Self {
            kind: MediaKind::of_path(path),
            // MLflow writes a key's `/` as one of these, which keys cannot contain.
            title: keyed.map_or_else(|| name.to_owned(), |(key, _)| key.replace(['~', '#'], "/")),
            series: if is_thumbnail { "thumbnail" } else { "" }.to_owned(),
            step: keyed.map(|(_, step)| step),
            caption: String::new(),
            content: MediaContent::File {
                path: path.to_owned(),
                hash,
            },
        }
    }

    /// Adds what the job says of an artifact. `kind` overrides the extension if it names a kind.
    #[must_use]
    pub fn described(mut self, step: Option<u64>, caption: &str, kind: Option<&str>) -> Self {
        if let Some(step) = step {
            self.step = Some(i64::try_from(step).unwrap_or(i64::MAX));
            // Files such as `sample/100.txt` and `sample/200.txt` are one series.
            let is_step = |(_, file): &(&str, &str)| file.starts_with(&format!("{step}."));
            if let Some((directory, _)) = self.title.rsplit_once('/').filter(is_step) {
                self.title = directory.to_owned();
            }
        }
        caption[..caption.floor_char_boundary(Self::MAX_CAPTION_BYTES)]
            .clone_into(&mut self.caption);
        let kind = kind.and_then(MediaKind::from_word);
        self.kind = kind
            .filter(|kind| *kind != MediaKind::File)
            .unwrap_or(self.kind);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_gets_its_series_and_step_from_its_name_or_description() {
        let of = |path| Media::of_file(path, BlobHash([0; 32]));
        for (media, expected) in [
            (
                of("artifacts/images/mask+step+7+timestamp+1+a.png"),
                "image mask Some(7)",
            ),
            (
                of("artifacts/images/mask%step%7%timestamp%1%a.png"),
                "image mask Some(7)",
            ),
            (of("artifacts/clip.MP4"), "video clip.MP4 None"),
            (
                of("artifacts/wrong/3.json").described(Some(3), "", Some("table")),
                "table wrong Some(3)",
            ),
            (
                of("artifacts/a/30.wav").described(Some(3), "", Some("file")),
                "audio a/30.wav Some(3)",
            ),
        ] {
            assert_eq!(
                format!("{} {} {:?}", media.kind.word(), media.title, media.step),
                expected
            );
        }
    }
}
