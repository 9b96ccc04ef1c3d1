//! Keeps a job's environment in `bash -l`, as batch scripts often start. Debian's `/etc/profile` resets `PATH`.

use std::io;
use std::path::Path;

const FILE: &str = ".muster/bash_env";
/// Bash reads `BASH_ENV` after the profile.
const SCRIPT: &str = r#"if shopt -q login_shell; then
    case "$PATH" in "$MUSTER_PATH" | "$MUSTER_PATH":*) ;; *) PATH="$MUSTER_PATH:$PATH" ;; esac
fi
"#;

/// Writes the script below the job's temporary directory, beside [`super::python::lay_out`]'s module.
pub(crate) fn lay_out(temporary: &Path) -> io::Result<()> {
    std::fs::write(temporary.join(FILE), SCRIPT)
}

/// What makes login shells restore the `PATH` among `variables`.
pub(crate) fn variables(temporary: &Path, variables: &[(String, String)]) -> [(String, String); 2] {
    let path = variables.iter().rfind(|(name, _)| name == "PATH");
    [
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
