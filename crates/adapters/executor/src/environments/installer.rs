//! Command lines of uv and pip for the packages that come from the source tree.

use std::path::Path;

use types::EnvironmentSpec;

use super::plan::{text, words};

const LOCAL_PACKAGES: &str = include_str!("local_packages.py");
const RETRY_NOTE: &str =
    "retrying without build isolation, for packages whose setup.py imports their dependencies";

/// uv, or the pip of the environment.
#[derive(Debug)]
pub(super) struct Installer {
    uv: Option<String>,
    environment: String,
}

impl Installer {
    pub(super) fn new(uv: Option<&Path>, environment: &Path) -> Self {
        Self {
            uv: uv.map(text),
            environment: text(environment),
        }
    }

    fn python(&self) -> String {
        format!("{}/bin/python", self.environment)
    }

    /// Exists if the local packages could only be built without isolation.
    fn no_isolation_mark(&self) -> String {
        format!("{}/muster-no-build-isolation", self.environment)
    }

    /// `verb` with the arguments for either program, then `arguments`.
    fn command(
        &self,
        verb: &str,
        (for_uv, for_pip): (&[&str], &[&str]),
        arguments: &[&str],
    ) -> Vec<String> {
        let python = self.python();
        match &self.uv {
            Some(uv) => {
                words(&[&[uv, "pip", verb, "--python", &python], for_uv, arguments].concat())
            }
            None => {
                let pip = [
                    &python,
                    "-I",
                    "-m",
                    "pip",
                    verb,
                    "--disable-pip-version-check",
                    "--no-input",
                ];
                words(&[&pip, for_pip, arguments].concat())
            }
        }
    }

    /// Installs what a build without isolation needs.
    fn backend(&self) -> Vec<String> {
        self.command("install", (&[], &[]), &["setuptools", "wheel"])
    }

    /// For the `install` of one package whose dependencies are installed.
    pub(super) fn retrying(&self, install: Vec<String>) -> Vec<String> {
        with_retry(install, &[self.backend()])
    }

    /// Extends `install` by the local requirements, so that their dependencies are resolved with all others.
    pub(super) fn with_local(&self, install: Vec<String>) -> Vec<String> {
        let joint = [install.clone(), words(&["-r", EnvironmentSpec::LOCAL])].concat();
        with_retry(
            joint,
            &[
                install,
                self.backend(),
                words(&["touch", &self.no_isolation_mark()]),
            ],
        )
    }

    /// Lists the packages that came from `root` in the environment, and uninstalls them.
    pub(super) fn detach(&self, root: &Path) -> Vec<String> {
        let listing = format!("{}/{}", self.environment, EnvironmentSpec::LOCAL);
        let script = words(&[
            &self.python(),
            "-I",
            "-c",
            LOCAL_PACKAGES,
            &text(root),
            &listing,
        ]);
        [
            script,
            self.command("uninstall", (&[], &["--yes"]), &["--quiet"]),
        ]
        .concat()
    }

    /// Installs the requirements in `listing`, without dependencies, into `prefix`.
    pub(super) fn install_into(&self, prefix: &Path, listing: &Path) -> Vec<String> {
        let for_pip = [
            "--use-pep517",
            "--ignore-installed",
            "--no-warn-script-location",
        ];
        let arguments = [
            "--quiet",
            "--no-deps",
            "--prefix",
            &text(prefix),
            "-r",
            &text(listing),
        ];
        let install = self.command("install", (&[], &for_pip), &arguments);
        match Path::new(&self.no_isolation_mark()).exists()
            && listing.ends_with(EnvironmentSpec::LOCAL)
        {
            true => [install, words(&["--no-build-isolation"])].concat(),
            false => with_retry(install, &[]),
        }
    }
}

/// Runs `install`. If it fails, runs `preparation` and then `install` without build isolation.
fn with_retry(install: Vec<String>, preparation: &[Vec<String>]) -> Vec<String> {
    let quoted = |step: &Vec<String>| {
        shlex::try_join(step.iter().map(String::as_str)).expect("paths contain no NUL")
    };
    let preparation: String = preparation
        .iter()
        .map(|step| quoted(step) + " && ")
        .collect();
    let script = format!(
        r#""$@" || {{ echo "{RETRY_NOTE}" >&2; {preparation}"$@" --no-build-isolation; }}"#
    );
    [words(&["/bin/sh", "-c", &script, "sh"]), install].concat()
}
