//! Keeps a job's environment first in `PATH` after bash's startup files. Debian's `/etc/profile` resets it for `bash -l`, as batch
//! scripts often start, and a `.bashrc` may put pyenv or conda in front.

use std::io;
use std::path::Path;

const FILE: &str = ".muster/bash_env";
/// Bash reads `BASH_ENV` after the profile.
const SCRIPT: &str = r#"if shopt -q login_shell; then
    case "$PATH" in "$MUSTER_PATH" | "$MUSTER_PATH":*) ;; *) PATH="$MUSTER_PATH:$PATH" ;; esac
fi
"#;
/// Runs before each prompt. It acts at the first only, so that the user can still activate another environment.
const AT_PROMPT: &str =
    r#"[ -n "${MUSTER_PROMPTED-}" ] || { export MUSTER_PROMPTED=1; PATH="$MUSTER_PATH:$PATH"; }"#;

/// Writes the script below the job's temporary directory, beside [`super::python::lay_out`]'s module.
pub(crate) fn lay_out(temporary: &Path) -> io::Result<()> {
    std::fs::write(temporary.join(FILE), SCRIPT)
}

/// What makes bash restore the `PATH` among `variables`.
pub(crate) fn variables(temporary: &Path, variables: &[(String, String)]) -> [(String, String); 3] {
    let path = variables.iter().rfind(|(name, _)| name == "PATH");
    [
        ("PROMPT_COMMAND".to_owned(), AT_PROMPT.to_owned()),
        (
            "BASH_ENV".to_owned(),
            temporary.join(FILE).to_string_lossy().into_owned(),
        ),
        (
            "MUSTER_PATH".to_owned(),
            path.map(|(_, value)| value.clone()).unwrap_or_default(),
        ),
    ]
}

/// Puts a directory first in the `PATH` among `given`, also in a login shell.
pub(crate) fn prepend(given: &mut Vec<(String, String)>, temporary: &Path, directory: &Path) {
    let directory = directory.display().to_string();
    let has_saved_path = given.iter().any(|(name, _)| name == "MUSTER_PATH");
    for (name, path) in given.iter_mut() {
        if ["PATH", "MUSTER_PATH"].contains(&name.as_str()) {
            *path = format!("{directory}:{path}");
        }
    }
    if !has_saved_path {
        given.splice(..0, variables(temporary, &[("PATH".to_owned(), directory)]));
    }
}
