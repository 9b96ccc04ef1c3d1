//! What a machine without muster runs when it boots, as user data of a cloud: it arms its own end, gets the program that the
//! cluster runs, and starts a node.

use std::path::{Path, PathBuf};

use futures::future::join_all;
use tokio::process::Command;
use types::JoinTokenText;

use crate::protocol::{Check, Launch};
use crate::{Error, Requirements};

/// Clouds take so much user data: 16 KiB on EC2.
const MAX_SCRIPT_BYTES: usize = 16 << 10;
/// Life of a machine for which the launch names none: longer than a large image takes to boot.
const DEFAULT_END_SECONDS: u64 = 3_600;

const SCRIPT: &str = include_str!("boot_script.sh");

/// The program that a machine is to run: whatever brings it, its hash must be right.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootBinary {
    /// SHA-256, 64 hexadecimal digits.
    pub sha256: String,
    /// Where it may be had, tried in order, again and again.
    pub sources: Vec<BinarySource>,
}

/// A place that has the program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BinarySource {
    /// A file of the machine's image.
    Baked(PathBuf),
    /// An address, perhaps presigned.
    Url(String),
    /// The address of a node, which is shown the join token: with the hash of the public key of its certificate, as `curl
    /// --pinnedpubkey` wants it (`sha256//…`).
    Pinned {
        /// The address.
        url: String,
        /// The hash.
        public_key: String,
    },
}

impl BootBinary {
    /// Tries each source from here as a machine would, with `curl` and `sha256sum`, for 15 s at most: presigned addresses
    /// expire, and hashes are forgotten when the program is renewed.
    pub async fn check(&self) -> Vec<Check> {
        let found = join_all(self.sources.iter().map(|source| self.try_source(source))).await;
        found
            .into_iter()
            .map(|found| Check::new("program", found))
            .collect()
    }

    /// The requirements of the program, read from a local file with its hash or from one of its URLs. None if neither has it.
    pub async fn requirements(&self, local: &[PathBuf]) -> Option<Result<Requirements, String>> {
        let download = tempfile::NamedTempFile::new().ok()?; // Reported as not checked, like the failures below.
        let mut candidates: Vec<_> = local.iter().map(|file| (file.as_path(), None)).collect();
        for source in &self.sources {
            if let BinarySource::Url(url) = source {
                candidates.push((download.path(), Some(url)));
            }
        }
        for (file, url) in candidates {
            if let Some(url) = url {
                let words = format!(
                    "-fL -o {} {}",
                    quoted(&file.display().to_string()),
                    quoted(url)
                );
                drop(fetch(&words, url).await); // The hash tells.
            }
            if sha256_of(file)
                .await
                .is_ok_and(|sum| sum.eq_ignore_ascii_case(&self.sha256))
            {
                return Some(Requirements::of(&tokio::fs::read(file).await.ok()?));
            }
        }
        None
    }

    async fn try_source(&self, source: &BinarySource) -> Result<String, String> {
        match source {
            BinarySource::Baked(file) => {
                Ok(format!("not tried: {} is in the image", file.display()))
            }
            BinarySource::Url(url) => {
                // Without its signature.
                let place = url.split('?').next().unwrap_or(url);
                let sum = fetch(&format!("-fL {} | sha256sum", quoted(url)), place).await?;
                match sum.split(' ').next().unwrap_or_default() {
                    sum if sum.eq_ignore_ascii_case(&self.sha256) => Ok(format!("{place} has it")),
                    sum => Err(format!(
                        "{place} has a file with the SHA-256 {sum}: put the program there, or correct `sha256`"
                    )),
                }
            }
            BinarySource::Pinned { url, public_key } => {
                fetch(
                    &format!(
                        "-kI --proto =https --pinnedpubkey {} {}",
                        quoted(public_key),
                        quoted(url)
                    ),
                    url,
                )
                .await?;
                Ok(format!(
                    "{url} answers with the pinned key; the hash of its program is not tried"
                ))
            }
        }
    }
}

/// The SHA-256 of a file, by the program that the boot script uses.
///
/// # Errors
/// The file cannot be read.
pub async fn sha256_of(file: &Path) -> std::io::Result<String> {
    let done = Command::new("sha256sum")
        .stdin(std::fs::File::open(file)?)
        .stdout(std::process::Stdio::piped())
        .spawn()?
        .wait_with_output()
        .await?;
    let text = String::from_utf8_lossy(&done.stdout);
    text.get(..64)
        .map(str::to_owned)
        .ok_or_else(|| std::io::Error::other("sha256sum failed"))
}

/// What `curl` with these words of a shell prints.
async fn fetch(words: &str, place: &str) -> Result<String, String> {
    let mut shell = Command::new("sh");
    shell
        .args(["-c", &format!("curl -sS -m 15 {words}")])
        .stdin(std::process::Stdio::null());
    let done = shell
        .output()
        .await
        .map_err(|error| format!("sh cannot be started: {error}"))?;
    let said = String::from_utf8_lossy(&done.stderr);
    // In a pipe its exit code is lost; other lines are warnings of the loader.
    match said
        .lines()
        .find(|line| line.contains("curl: (") || line.ends_with("not found"))
    {
        None => Ok(String::from_utf8_lossy(&done.stdout).into_owned()),
        Some(wrong) => Err(format!("{place} cannot be fetched from here: {wrong}")),
    }
}

/// The script for a launch: `/bin/sh`, with `curl` or `wget`, `sha256sum` and `shutdown`.
///
/// # Errors
/// It becomes too long for user data, or the hash is none.
pub fn boot_script(launch: &Launch, binary: &BootBinary) -> Result<String, Error> {
    let is_hash = binary.sha256.len() == 64 && binary.sha256.bytes().all(|b| b.is_ascii_hexdigit());
    if !is_hash {
        return Err(Error::Usage(format!(
            "{:?} is not a SHA-256 hash: `sha256sum muster` prints it",
            binary.sha256
        )));
    }
    let seconds = match launch.end_after_ms.0 / 1_000 {
        0 => DEFAULT_END_SECONDS,
        seconds => seconds,
    };
    let arguments = launch.arguments.iter().map(|argument| quoted(argument));
    let variables = launch
        .variables
        .iter()
        .map(|(name, value)| format!("export {name}={}", quoted(value)));
    let sources = binary.sources.iter().map(|one| source_line(one, launch));
    let code = SCRIPT.lines().filter(|line| !line.starts_with("# "));
    let script = code
        .flat_map(|line| [line, "\n"])
        .collect::<String>()
        .replace("@SHA256@", &binary.sha256.to_ascii_lowercase())
        .replace("@SECONDS@", &seconds.to_string());
    // From the end to the start: what was filled in is never searched for marks.
    let script = fill(&script, "@SOURCES@", &join(sources, "\n"));
    let script = fill(&script, "@ARGUMENTS@", &join(arguments, " "));
    let script = fill(&script, "@VARIABLES@", &join(variables, "\n"));
    if script.len() > MAX_SCRIPT_BYTES {
        return Err(Error::Usage(format!(
            "the boot script has {} bytes, a cloud takes {MAX_SCRIPT_BYTES}: shorten the addresses of the program",
            script.len()
        )));
    }
    Ok(script)
}

/// Puts a text at the first place of its mark.
fn fill(script: &str, mark: &str, text: &str) -> String {
    let (before, after) = script.split_once(mark).unwrap_or((script, ""));
    format!("{before}{text}{after}")
}

fn join(parts: impl Iterator<Item = String>, between: &str) -> String {
    parts.collect::<Vec<_>>().join(between)
}

fn source_line(source: &BinarySource, launch: &Launch) -> String {
    let path = |path: &Path| quoted(&path.display().to_string());
    match source {
        BinarySource::Baked(file) => format!("  try cp {} new", path(file)),
        BinarySource::Url(url) => format!("  get {}", quoted(url)),
        BinarySource::Pinned { url, public_key } => format!(
            "  try curl -fsSk -m 600 --proto =https --pinnedpubkey {} -H {} -o new {}",
            quoted(public_key),
            quoted(&format!(
                "Authorization: Bearer {}",
                bearer(launch).unwrap_or_default()
            )),
            quoted(url)
        ),
    }
}

/// The join token of a launch, as short as it can be: its addresses prove nothing.
fn bearer(launch: &Launch) -> Option<String> {
    let (_, token) = launch
        .variables
        .iter()
        .find(|(name, _)| name == "MUSTER_JOIN")?;
    let mut token: JoinTokenText = token.parse().ok()?; // The node says what is wrong with it.
    token.addresses.truncate(1);
    Some(token.to_string())
}

/// As one word of a shell.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use types::DurationMs;

    use super::*;

    fn launch(arguments: &[&str]) -> Launch {
        Launch {
            client_token: "i-1".to_owned(),
            offer: "g5.xlarge".to_owned(),
            zone: String::new(),
            spot: false,
            arguments: arguments.iter().map(|a| (*a).to_owned()).collect(),
            variables: vec![("MUSTER_LABELS".to_owned(), "[\"a=it's\"]".to_owned())],
            tags: Vec::new(),
            end_after_ms: DurationMs(1_800_000),
        }
    }

    #[test]
    fn the_script_is_short_and_says_what_was_given() {
        let binary = BootBinary {
            sha256: "AB".repeat(32),
            // As long as one that was presigned with the credentials of a role.
            sources: vec![BinarySource::Url(format!(
                "https://example.org/muster?{}",
                "s".repeat(1_400)
            ))],
        };
        let token = format!("muster1.{}", "1".repeat(250));
        let script = boot_script(&launch(&["up", "--join", &token]), &binary).unwrap();
        println!("{} bytes\n{script}", script.len());
        assert!(script.len() <= 5 << 10, "{}", script.len());
        assert!(
            !script.contains("@S") && !script.contains("@V"),
            "a mark was left"
        );
        assert!(script.contains(r#"export MUSTER_LABELS='["a=it'\''s"]'"#));
        assert!(script.contains(&"ab".repeat(32)) && script.contains("+ 1800"));
    }

    #[test]
    fn what_no_cloud_takes_is_refused() {
        let binary = |sha256: String| BootBinary {
            sha256,
            sources: Vec::new(),
        };
        let none = boot_script(&launch(&["up"]), &binary("beef".to_owned())).unwrap_err();
        assert!(none.to_string().contains("is not a SHA-256"), "{none}");
        let long = "x".repeat(MAX_SCRIPT_BYTES);
        let long = boot_script(&launch(&[&long]), &binary("ab".repeat(32))).unwrap_err();
        assert!(long.to_string().contains("a cloud takes 16384"), "{long}");
    }
}
