//! A task's Docker arguments, as options of a job.

use api::SubmitRequest;
use serde_json::Value;

/// muster does what these ask for in any case: it shares the host's network, lets shared memory and locked memory take all that
/// the job may have, and passes on the GPUs of the task's queue.
const IMPLIED_OPTIONS: [&str; 3] = ["--shm-size", "--ulimit", "--gpus"];
const IMPLIED_VALUES: [(&str, &str); 4] = [
    ("--ipc", "host"),
    ("--net", "host"),
    ("--network", "host"),
    ("--runtime", "nvidia"),
];
const IMPLIED_FLAGS: [&str; 7] = [
    "--rm",
    "--init",
    "-i",
    "-t",
    "-it",
    "--interactive",
    "--tty",
];

/// Sets the image, variables and mounts. The error names an argument that cannot be applied.
pub(super) fn apply(container: &Value, request: &mut SubmitRequest) -> Result<(), String> {
    let text = |name: &str| container[name].as_str().unwrap_or_default();
    if text("image").trim().is_empty() {
        return Ok(());
    }
    // Older clients put the arguments after the image.
    let line = format!("{} {}", text("image"), text("arguments"));
    let mut words = shlex::split(&line)
        .ok_or("its Docker arguments have an unclosed quote")?
        .into_iter();
    request.container = words.next().unwrap_or_default();
    while let Some(word) = words.next() {
        if IMPLIED_FLAGS.contains(&word.as_str()) {
            continue;
        }
        let (option, attached) = match word.split_once('=') {
            Some((option, value)) if option.starts_with("--") => (option, value),
            _ if !word.starts_with("--") => word.split_at_checked(2).unwrap_or((&word, "")),
            _ => (word.as_str(), ""),
        };
        let mut value = || match attached {
            "" => words.next().unwrap_or_default(),
            attached => attached.trim_start_matches('=').to_owned(),
        };
        match option {
            "-e" | "--env" => request.variables.push(variable(&value())?),
            "-v" | "--volume" => request.mounts.push(mount(&value())?),
            _ if IMPLIED_OPTIONS.contains(&option) => drop(value()),
            _ if IMPLIED_VALUES.contains(&(option, &value())) => {}
            _ => return Err(format!("muster does not allow the Docker argument {word}")),
        }
    }
    Ok(())
}

fn variable(text: &str) -> Result<(String, String), String> {
    let pair = text
        .split_once('=')
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    pair.ok_or_else(|| format!("the Docker argument -e {text} would copy a variable of the node; `muster queue inputs` can set it"))
}

fn mount(text: &str) -> Result<String, String> {
    let parts = Vec::from_iter(text.split(':').map(|part| part.trim_end_matches('/')));
    match parts[..] {
        [source, target] | [source, target, "rw"] if source == target => Ok(source.to_owned()),
        [source, target, "ro"] if source == target => Ok(format!("{source}:ro")),
        _ => Err(format!(
            "the Docker argument -v {text} is not supported: a directory keeps its path, as in -v /data:/data:ro"
        )),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn applied(arguments: &str) -> Result<SubmitRequest, String> {
        let mut request = SubmitRequest::default();
        apply(
            &json!({"image": "python:3.11 --rm", "arguments": arguments}),
            &mut request,
        )
        .map(|()| request)
    }

    #[test]
    fn usual_arguments_become_options_of_the_job() {
        let request = applied("--ipc=host --shm-size 8g -e 'A=b c' -eD=e=f --env=G= -v /data/:/data:ro --network host -it").unwrap();
        let variables = request
            .variables
            .iter()
            .map(|(name, value)| format!("{name}:{value}"));
        assert_eq!(Vec::from_iter(variables), ["A:b c", "D:e=f", "G:"]);
        assert_eq!(
            (request.container.as_str(), request.mounts),
            ("python:3.11", vec!["/data:ro".to_owned()])
        );
    }

    #[test]
    fn any_other_argument_is_refused_by_name() {
        for argument in [
            "--privileged",
            "--pid=host",
            "--cap-add=ALL",
            "--network=none",
            "-u0",
            "-v /:/host",
            "-e TOKEN",
        ] {
            let why = applied(argument).unwrap_err();
            assert!(why.contains(argument), "{why}");
        }
    }
}
