//! Prints the user data that the EC2 provider would give an instance, for providers in other languages.

use std::io::{Write as _, stderr, stdin, stdout};
use std::process::ExitCode;

use provisioner::{BinarySource, BootBinary, boot_script};

fn main() -> ExitCode {
    match print_script() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Nobody may be listening; the exit code says it too.
            drop(writeln!(stderr(), "error: {error}"));
            ExitCode::FAILURE
        }
    }
}

fn print_script() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [sha256, url] = arguments.as_slice() else {
        return Err("usage: boot-script SHA256 URL < LAUNCH.json".into());
    };
    let binary = BootBinary {
        sha256: sha256.clone(),
        sources: vec![BinarySource::Url(url.clone())],
    };
    let launch = serde_json::from_reader(stdin())
        .map_err(|error| format!("standard input is not a launch request: {error}"))?;
    Ok(stdout().write_all(boot_script(&launch, &binary)?.as_bytes())?)
}
