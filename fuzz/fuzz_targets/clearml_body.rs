//! The body of a call to the ClearML API.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    clearml::fuzzing::body(&String::from_utf8_lossy(bytes));
});
