//! A task's Docker arguments, as options of a job.

use api::SubmitRequest;
use serde_json::Value;
use types::HostMount;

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
            "-v" | "--volume" => request.mounts.push(volume(&value())?),
            "--mount" => request.mounts.push(bind_mount(&value())?),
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

fn volume(text: &str) -> Result<String, String> {
    // With one path, Docker creates an empty volume.
    let mount = text
        .parse::<HostMount>()
        .into_iter()
        .find(|_| text.contains(":/"));
    mount.map(|mount| mount.to_string()).ok_or_else(|| {
        format!("the Docker argument -v {text} is not supported: name a directory of the node, as in -v /nas/videos:/data:ro")
    })
}

fn bind_mount(text: &str) -> Result<String, String> {
    let refusal = || {
        format!(
            "the Docker argument --mount {text} is not supported: write type=bind,source=PATH,target=PATH[,readonly]"
        )
    };
    let (mut is_bind, mut source, mut target, mut mode) = (false, "", "", "rw");
    for field in text.split(',') {
        match field.split_once('=').unwrap_or((field, "true")) {
            ("type", "bind") => is_bind = true,
            ("source" | "src", path) => source = path,
            ("target" | "destination" | "dst", path) => target = path,
            ("readonly" | "ro", "true" | "1") => mode = "ro",
            _ => return Err(refusal()),
        }
    }
    volume(&format!("{source}:{target}:{mode}"))
        .into_iter()
        .find(|_| is_bind)
        .ok_or_else(refusal)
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
        let request = applied("--ipc=host --shm-size 8g -e 'A=b c' -eD=e=f --env=G= -v /data/:/data:ro --mount type=bind,src=/a,dst=/b,readonly --network host -it").unwrap();
        let variables = request
            .variables
            .iter()
            .map(|(name, value)| format!("{name}:{value}"));
        assert_eq!(Vec::from_iter(variables), ["A:b c", "D:e=f", "G:"]);
        assert_eq!(
            (request.container.as_str(), request.mounts),
            (
                "python:3.11",
                ["/data:ro", "/a:/b:ro"].map(str::to_owned).into()
            )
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
            "-v /data",
            "-v cache:/cache",
            "--mount type=tmpfs,dst=/a",
            "-e TOKEN",
        ] {
            let why = applied(argument).unwrap_err();
            assert!(why.contains(argument), "{why}");
        }
    }
}
