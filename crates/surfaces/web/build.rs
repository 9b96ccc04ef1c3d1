//! Builds the UI from its lock file, and writes the table of files that `lib.rs` embeds.
//!
//! Everything happens in `OUT_DIR`, so the source tree may be read-only.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use flate2::Compression;
use flate2::write::GzEncoder;

const LOCK_FILE: &str = "package-lock.json";
const INPUTS: [&str; 6] = [
    "package.json",
    LOCK_FILE,
    "index.html",
    "tsconfig.json",
    "vite.config.ts",
    "src",
];

fn main() -> io::Result<()> {
    for input in INPUTS {
        println!("cargo::rerun-if-changed=ui/{input}");
    }
    let out = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default());
    let work = out.join("ui");
    let mut files = Vec::new();
    if let Err(error) = install(&work) {
        println!(
            "cargo::warning=the web UI is left out ({error}); install Node.js 26 or later with npm, then run `cargo clean -p web` and build again"
        );
        files.push(("/".to_owned(), PathBuf::from("src/missing.html")));
    } else {
        npm(&work, &["run", "build"])?;
        files.push(("/".to_owned(), work.join("dist/index.html")));
        for entry in fs::read_dir(work.join("dist/assets"))? {
            let entry = entry?;
            files.push((
                format!("/assets/{}", entry.file_name().display()),
                entry.path(),
            ));
        }
    }
    files.sort();
    let mut table = fs::File::create(out.join("files.rs"))?;
    writeln!(table, "&[")?;
    for (number, (path, source)) in files.iter().enumerate() {
        let mut encoder = GzEncoder::new(
            fs::File::create(out.join(format!("{number}.gz")))?,
            Compression::best(),
        );
        io::copy(&mut fs::File::open(source)?, &mut encoder)?;
        encoder.finish()?;
        writeln!(table, "({path:?}, include_bytes!(\"{number}.gz\")),")?;
    }
    writeln!(table, "]")
}

/// Copies the sources, and installs their packages unless the last build did.
fn install(work: &Path) -> io::Result<()> {
    fs::create_dir_all(work.join("src"))?;
    fs::remove_dir_all(work.join("src"))?;
    for input in INPUTS {
        copy(&Path::new("ui").join(input), &work.join(input))?;
    }
    let (lock, installed) = (
        fs::read(work.join(LOCK_FILE))?,
        work.join("node_modules/.installed"),
    );
    if fs::read(&installed).is_ok_and(|known| known == lock) {
        return Ok(());
    }
    let version = Command::new("node")
        .args([
            "-e",
            "process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)",
        ])
        .status();
    if !version.is_ok_and(|status| status.success()) {
        return Err(io::Error::other("Node.js is missing or too old"));
    }
    npm(
        work,
        &[
            "ci",
            "--omit=dev",
            "--ignore-scripts",
            "--prefer-offline",
            "--no-audit",
            "--no-fund",
        ],
    )?;
    fs::write(installed, lock)
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return fs::write(to, fs::read(from)?);
    }
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        copy(&from.join(&name), &to.join(&name))?;
    }
    Ok(())
}

fn npm(directory: &Path, arguments: &[&str]) -> io::Result<()> {
    let status = Command::new("npm")
        .args(arguments)
        .current_dir(directory)
        .stdout(io::stderr())
        .status();
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(io::Error::other(format!(
            "`npm {}` failed: {status}",
            arguments.join(" ")
        ))),
        Err(error) => Err(io::Error::other(format!("cannot run npm: {error}"))),
    }
}
