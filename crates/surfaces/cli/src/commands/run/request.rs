//! The submission as it is sent.

use api::{CloneRequest, EnvironmentView, SourceView, SubmitRequest};

use super::arguments::Arguments;
use crate::capture::Capture;
use crate::environment::CapturedEnvironment;
use crate::inside::terminal_name;

/// The submission of `arguments` with the captured code and packages.
pub(super) fn request(
    arguments: &Arguments,
    options: CloneRequest,
    capture: Option<&Capture>,
    environment: Option<&CapturedEnvironment>,
) -> SubmitRequest {
    let mut request = SubmitRequest {
        command: arguments.command.clone(),
        source: capture.map(source),
        environment: environment.map(|environment| EnvironmentView {
            spec: environment.blob.hash.to_string(),
            summary: environment.summary.clone(),
        }),
        working_directory: capture
            .map(|capture| capture.working_directory.clone())
            .unwrap_or_default(),
        omitted_paths: capture.map(Capture::omitted_paths).unwrap_or_default(),
        // As typed, so that a name given twice is rejected.
        parameters: options.parameters.clone(),
        terminal: arguments.tty,
        fail_if_impossible: arguments.fail_if_impossible,
        ..SubmitRequest::default().with_changes(options)
    };
    if arguments.tty && request.variables.iter().all(|(name, _)| name != "TERM") {
        request.variables.push(("TERM".to_owned(), terminal_name()));
    }
    request
}

fn source(capture: &Capture) -> SourceView {
    SourceView {
        tree: capture.tree.to_string(),
        files: capture.files,
        bytes: capture.bytes,
        revision: capture.revision.clone(),
        remote: capture.remote.clone(),
    }
}
