//! Compares the integrity check with the loaders of `torch`, `safetensors` and `pickle`.

use std::fs::{self, File};
use std::process::Command;

use formats::weights::integrity::{self, Integrity};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interrupted_saves.py");

#[test]
#[ignore = "downloads PyTorch; run by the frameworks stage"]
fn a_save_is_complete_exactly_if_its_library_loads_it() {
    let saves = tempfile::tempdir().unwrap();
    let status = Command::new("uv")
        .args(["run", "--no-project", "--no-cache", "--quiet"])
        .args(["--with", "numpy,packaging,safetensors,torch", SCRIPT])
        .current_dir(&saves)
        .status()
        .expect("uv is on PATH");
    assert!(status.success(), "{status}");

    for (directory, expected, at_least) in [
        ("loads", Integrity::Complete, 37),
        ("fails", Integrity::Broken, 350),
    ] {
        let entries = Vec::from_iter(fs::read_dir(saves.path().join(directory)).unwrap());
        assert!(entries.len() >= at_least, "{entries:?}");
        for entry in entries {
            let entry = entry.unwrap();
            let name = entry.file_name().into_string().unwrap();
            let found = integrity::check(&name, File::open(entry.path()).unwrap());
            assert_eq!(found, expected, "{name}");
        }
    }
}
