//! Names that are no settings: a misspelling is an error that names the nearest setting, and other programs' variables are ignored.

use anyhow::anyhow;
use figment::Figment;
use figment::error::Kind;
use serde::de::DeserializeOwned;

/// From this similarity on, a name is taken for a misspelling.
const SIMILAR: f64 = 0.7;

/// Extracts the settings. `sources` is given the `MUSTER_*` variables to leave out, in lower case and without the prefix.
pub(super) fn extract<T: DeserializeOwned>(
    sources: impl Fn(&[String]) -> Figment,
) -> anyhow::Result<T> {
    let mut ignored = Vec::new();
    loop {
        let error = match sources(&ignored).extract() {
            Ok(settings) => return Ok(settings),
            Err(error) => error,
        };
        let Kind::UnknownField(name, known) = &error.kind else {
            return Err(error.into());
        };
        let scored = known
            .iter()
            .map(|known| (strsim::normalized_damerau_levenshtein(name, known), known));
        let nearest = scored
            .max_by(|a, b| a.0.total_cmp(&b.0))
            .filter(|(score, _)| *score >= SIMILAR);
        let file = error
            .origins()
            .iter()
            .find_map(|origin| origin.metadata.source.as_ref()?.file_path());
        let path = error.path.join(".");
        if file.is_none() && nearest.is_none() && error.path.len() == 1 && !ignored.contains(name) {
            ignored.push(name.clone());
            continue;
        }
        let place = match file {
            Some(file) => format!("{path} in {}", file.display()),
            None => format!("MUSTER_{}", error.path.join("__").to_uppercase()),
        };
        return Err(match nearest {
            Some((_, nearest)) => anyhow!("unknown setting {place}; did you mean {nearest}?"),
            None => anyhow!("unknown setting {place}; deploy/muster.toml lists all settings"),
        });
    }
}
