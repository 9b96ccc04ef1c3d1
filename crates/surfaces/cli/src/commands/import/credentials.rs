//! Finds the source's address and credentials where its own client does. Those that `muster env` has set are never used.

use std::path::{Path, PathBuf};

use api::ClientVariables;

use super::server::{Login, setup};
use crate::error::Error;

fn variable(name: &str) -> Option<String> {
    std::env::var(name)
        .into_iter()
        .find(|value| !value.is_empty())
}

/// The variables belong to `MLFLOW_TRACKING_URI`, so they are not sent to another server.
pub(super) fn of_mlflow(url: &str) -> Login {
    let is_other = variable("MLFLOW_TRACKING_URI")
        .is_some_and(|own| own.trim_end_matches('/') != url.trim_end_matches('/'));
    let basic = variable("MLFLOW_TRACKING_USERNAME").zip(variable("MLFLOW_TRACKING_PASSWORD"));
    let basic = basic.map(|(user, password)| Login::Basic(user, password));
    let login = basic.or(variable("MLFLOW_TRACKING_TOKEN").map(Login::Bearer));
    login.filter(|_| !is_other).unwrap_or_default()
}

#[derive(Debug)]
pub(super) struct ClearmlServer {
    pub(super) api: String,
    pub(super) files: Option<String>,
    pub(super) login: Login,
}

pub(super) fn of_clearml(file: Option<&Path>) -> Result<ClearmlServer, Error> {
    const HINT: &str = "name the clearml.conf of that server with --conf";
    let is_muster = variable("CLEARML_FILES_HOST")
        .is_some_and(|url| url.ends_with(ClientVariables::CLEARML_FILES));
    let default = variable("CLEARML_CONFIG_FILE")
        .map(PathBuf::from)
        .or(variable("HOME").map(|home| Path::new(&home).join("clearml.conf")));
    let text = match file
        .map(Path::to_owned)
        .or(default.filter(|path| path.exists()))
    {
        Some(path) => formats::text::read(&path).map_err(|source| Error::Source {
            step: "read",
            path,
            source,
        })?,
        None => String::new(),
    };
    let find = |name: &str, key: &str| {
        variable(name)
            .filter(|_| !is_muster && file.is_none())
            .or(setting(&text, key))
    };

    let api = find("CLEARML_API_HOST", "api_server")
        .ok_or_else(|| setup("no ClearML server is configured", HINT))?;
    let keys = find("CLEARML_API_ACCESS_KEY", "access_key")
        .zip(find("CLEARML_API_SECRET_KEY", "secret_key"));
    let (access, secret) = keys.ok_or_else(|| {
        setup(
            "the ClearML configuration has no access_key and secret_key",
            HINT,
        )
    })?;
    Ok(ClearmlServer {
        api,
        files: find("CLEARML_FILES_HOST", "files_server"),
        login: Login::Basic(access, secret),
    })
}

/// The first value of `key` in the `api` section of a `clearml.conf`, or under a dotted name such as `api.api_server`.
fn setting(text: &str, key: &str) -> Option<String> {
    let lines = text
        .lines()
        .map(str::trim_start)
        .filter(|line| !line.starts_with('#') && !line.starts_with("//"));
    let mut candidates = lines.flat_map(|line| {
        line.match_indices(key)
            .map(move |(at, _)| line.split_at(at))
    });
    candidates.find_map(|(before, rest)| {
        if before.ends_with(|letter: char| letter.is_alphanumeric() || letter == '_') {
            return None;
        }
        let value = rest[key.len()..]
            .trim_start_matches('"')
            .trim_start()
            .strip_prefix([':', '='])?
            .trim_start();
        let value = match value.strip_prefix('"') {
            Some(quoted) => quoted.split('"').next(),
            None => value.split([' ', '\t', ',', '}']).next(),
        };
        value.filter(|value| !value.is_empty()).map(str::to_owned)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_read_as_clearml_init_and_people_write_them() {
        let text = "api {\r\n  # api_server: http://old:8008\n  api_server: http://new:8008 # ours\n  files_server = \"http://new:8081\"\n\
            aws_access_key: no\n  credentials {\"access_key\": \"A\", \"secret_key\": \"s#}, x\"}\n}";
        let values = ["api_server", "files_server", "access_key", "secret_key"]
            .map(|key| setting(text, key).unwrap());
        assert_eq!(
            values,
            ["http://new:8008", "http://new:8081", "A", "s#}, x"]
        );
        assert_eq!(setting(text, "web_server"), None);
    }
}
