//! The body of a call to the MLflow API.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    mlflow::fuzzing::body(&String::from_utf8_lossy(bytes));
});
