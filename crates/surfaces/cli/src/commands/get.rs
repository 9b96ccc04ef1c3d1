//! `muster get`.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use api::{GroupView, OutputView, OutputsView};
use bytes::Bytes;
use hyper::Method;
use types::{link_stays_inside, validate_tree_path};

use super::{Session, sweep_members};
use crate::client::{Payload, Request, encode, next_piece, parse};
use crate::download::{Download, make_link, place};
use crate::error::Error;
use crate::output;
use crate::output::amounts::{bytes, plain};

/// Options of `muster get`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// An experiment (id, start of an id, or name), or the id of a sweep
    experiment: String,
    /// Only this file or directory
    path: Option<String>,
    /// Destination (default: a directory named after the id); - prints one file
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
    /// Only the files of this attempt
    #[arg(long, value_name = "NUMBER")]
    attempt: Option<u32>,
    /// List the files without downloading them
    #[arg(short, long)]
    list: bool,
}

async fn read_list(id: &str, arguments: &Arguments, session: &Session) -> Result<Bytes, Error> {
    let query = arguments
        .attempt
        .map_or_else(String::new, |attempt| format!("?attempt={attempt}"));
    session
        .read(&format!("/experiments/{}/outputs{query}", encode(id)))
        .await
}

/// Each experiment goes into a directory with its id as the name.
async fn run_for_sweep(
    sweep: &GroupView,
    arguments: &Arguments,
    session: &Session,
) -> Result<(), Error> {
    let to = arguments
        .to
        .clone()
        .unwrap_or_else(|| PathBuf::from(&sweep.summary.id));
    if to == Path::new("-") {
        return Err(Error::NotOneFile {
            count: sweep.experiments.len(),
        });
    }
    let reports = sweep_members::for_each(sweep, session, async |member| {
        let view: OutputsView = parse(
            &read_list(&member.id, arguments, session).await?,
            "a list of outputs",
        )?;
        let wanted = select_as_written(&view, arguments, session).await?;
        if arguments.list {
            let part = OutputsView {
                entries: wanted.into_iter().cloned().collect(),
                ..view.clone()
            };
            return Ok((
                output::outputs(&part, &session.terminal.look()),
                serde_json::json!(part),
            ));
        }
        let parameters: Vec<_> = member
            .parameters
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        download(
            &view,
            &wanted,
            (&to.join(&member.id), &plain(&parameters.join(" "))),
            session,
        )
        .await
    });
    let (texts, documents): (Vec<_>, Vec<_>) =
        reports.await?.into_iter().map(|(_, report)| report).unzip();
    match session.terminal.json {
        true => session
            .terminal
            .print(&sweep_members::json(sweep, &documents)),
        false => session.terminal.print(&texts.join("\n")),
    }
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    if let Some(sweep) = sweep_members::sweep(&arguments.experiment, session).await? {
        return run_for_sweep(&sweep, arguments, session).await;
    }
    let bytes = read_list(&arguments.experiment, arguments, session).await?;
    if arguments.list && arguments.path.is_none() {
        return session.print(&bytes, "a list of outputs", output::outputs);
    }
    let view: OutputsView = parse(&bytes, "a list of outputs")?;
    let wanted = select_as_written(&view, arguments, session).await?;
    if arguments.list {
        let part = OutputsView {
            entries: wanted.into_iter().cloned().collect(),
            ..view.clone()
        };
        let text = serde_json::to_vec(&part).expect("wire types have string keys only");
        return session.print(&text.into(), "a list of outputs", output::outputs);
    }
    if arguments.to.as_deref() == Some(Path::new("-")) {
        return print_one(&wanted, session).await;
    }
    let default = || PathBuf::from(view.experiment.replace('/', "_"));
    let to = arguments.to.clone().unwrap_or_else(default);
    let label = match view.attempt {
        0 => view.experiment.clone(), // A model version.
        attempt => format!("attempt {attempt} of {}", view.experiment),
    };
    fetch(&view, &wanted, (&to, &label), session).await
}

/// The name among the outputs of a path that may lead above the job's start directory.
pub(super) async fn output_name(id: &str, path: &str, session: &Session) -> Result<String, Error> {
    let temporary = ["/tmp/", "/var/tmp/"].map(|place| path.strip_prefix(place));
    if let Some(inside) = temporary.into_iter().flatten().next() {
        return Ok(format!("@tmp/{inside}"));
    }
    if !path.starts_with("../") {
        return Ok(path.to_owned());
    }
    let bytes = session
        .read(&format!("/experiments/{}", encode(id)))
        .await?;
    let detail: api::ExperimentDetail = parse(&bytes, "an experiment")?;
    Ok(api::output_name(path, &detail.working_directory).unwrap_or_else(|| path.to_owned()))
}

async fn select_as_written<'a>(
    view: &'a OutputsView,
    arguments: &Arguments,
    session: &Session,
) -> Result<Vec<&'a OutputView>, Error> {
    match &arguments.path {
        Some(path) => select(
            view,
            Some(&output_name(&view.experiment, path, session).await?),
        ),
        None => select(view, None),
    }
}

/// The entries that a path names; all without one.
fn select<'a>(view: &'a OutputsView, path: Option<&str>) -> Result<Vec<&'a OutputView>, Error> {
    let Some(asked) = path else {
        return Ok(view.entries.iter().collect());
    };
    let inside = asked.trim_end_matches('/').trim_start_matches("./");
    let is_meant = |entry: &&OutputView| {
        let rest = entry.path.strip_prefix(inside);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    let found: Vec<_> = view.entries.iter().filter(is_meant).collect();
    if found.is_empty() {
        return Err(Error::NoSuchOutput {
            path: asked.to_owned(),
            experiment: view.experiment.clone(),
            attempt: view.attempt,
        });
    }
    Ok(found)
}

/// Where an entry goes below the destination: ranks of an experiment on several nodes do not mix.
fn place_of(view: &OutputsView, entry: &OutputView) -> String {
    match view.entries.iter().any(|entry| entry.rank > 0) {
        true => format!("rank-{}/{}", entry.rank, entry.path),
        false => entry.path.clone(),
    }
}

/// The list comes from another machine, which may be anybody's by now: nothing is written outside the destination.
fn check(view: &OutputsView) -> Result<(), Error> {
    for entry in &view.entries {
        let bad = |problem: String| Error::Download {
            path: entry.path.clone(),
            problem,
        };
        validate_tree_path(&entry.path).map_err(|error| bad(error.to_string()))?;
        let same_rank = view.entries.iter().filter(|one| one.rank == entry.rank);
        if entry.kind == "link" {
            let links = same_rank.filter(|one| one.kind == "link");
            let links: BTreeSet<&str> = links.map(|one| one.path.as_str()).collect();
            if !link_stays_inside(&entry.path, &entry.target, &links) {
                return Err(bad("it is a link to a path outside the outputs".to_owned()));
            }
        }
    }
    Ok(())
}

/// Fetches entries into a directory; `label` says in the last line of what they are.
pub(super) async fn fetch(
    view: &OutputsView,
    wanted: &[&OutputView],
    destination: (&Path, &str),
    session: &Session,
) -> Result<(), Error> {
    let (text, report) = download(view, wanted, destination, session).await?;
    session.terminal.print(&if session.terminal.json {
        report.to_string()
    } else {
        text
    })
}

/// Returns the report as text and as JSON.
async fn download(
    view: &OutputsView,
    wanted: &[&OutputView],
    (to, label): (&Path, &str),
    session: &Session,
) -> Result<(String, serde_json::Value), Error> {
    check(view)?;
    let total: u64 = wanted.iter().map(|entry| entry.bytes).sum();
    let progress = session.terminal.progress("outputs");
    let (mut fetched, mut there) = (0_u64, 0_u64);
    for entry in wanted {
        let name = place_of(view, entry);
        match entry.kind.as_str() {
            "directory" => place(to, &format!("{name}/."))?,
            "file" => match Download::begin(to, &name, entry)? {
                Some(mut download) => {
                    stream(blob_path(&entry.hash), session, |piece| {
                        download.write(piece)
                    })
                    .await?;
                    download.finish()?;
                    fetched += 1;
                }
                None => there += 1,
            },
            _ => {}
        }
    }
    // Links last, so that nothing is written through one.
    for entry in wanted.iter().filter(|entry| entry.kind == "link") {
        make_link(to, &place_of(view, entry), &entry.target)?;
    }
    drop(progress);
    warn_of_earlier_attempts(wanted, session);
    for line in &view.left_out {
        session.terminal.warn(&format!("not kept: {line}"));
    }
    let (id, attempt, to) = (&view.experiment, view.attempt, to.display());
    let already = match there {
        0 => String::new(),
        1 => ", 1 was there already".to_owned(),
        there => format!(", {there} were there already"),
    };
    let files = if fetched == 1 { "file" } else { "files" };
    let text = format!(
        "{fetched} {files} of {label} in {to} ({} in all{already})",
        bytes(total)
    );
    let report = serde_json::json!({
        "experiment": id, "attempt": attempt, "to": to.to_string(), "fetched": fetched,
        "already_there": there, "bytes": total, "left_out": view.left_out,
    });
    Ok((text, report))
}

fn warn_of_earlier_attempts(wanted: &[&OutputView], session: &Session) {
    let earlier = wanted
        .iter()
        .filter(|entry| entry.earlier_attempt.is_some());
    let paths: Vec<_> = earlier.map(|entry| plain(&entry.path)).collect();
    if !paths.is_empty() {
        session.terminal.warn(&format!(
            "only an earlier attempt wrote {}; --attempt N gives the files of one attempt",
            api::abridged(&paths)
        ));
    }
}

/// Prints the only file among these.
async fn print_one(wanted: &[&OutputView], session: &Session) -> Result<(), Error> {
    warn_of_earlier_attempts(wanted, session);
    let files: Vec<_> = wanted.iter().filter(|one| one.kind == "file").collect();
    let [only] = files.as_slice() else {
        return Err(Error::NotOneFile { count: files.len() });
    };
    let mut out = std::io::stdout().lock();
    let write = |piece: &[u8]| out.write_all(piece).map_err(Error::Output);
    stream(blob_path(&only.hash), session, write).await?;
    std::io::stdout().flush().map_err(Error::Output)
}

fn blob_path(hash: &str) -> String {
    format!("/blobs/{}", encode(hash))
}

/// The bytes of a download, piece by piece.
pub(super) async fn stream(
    path: String,
    session: &Session,
    mut take: impl FnMut(&[u8]) -> Result<(), Error>,
) -> Result<(), Error> {
    let request = Request::new(Method::GET, path, Payload::empty());
    let response = session.client.open(request).await?;
    let mut body = response.into_body();
    while let Some(piece) = next_piece(&mut body).await? {
        take(&piece)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(rank: u32, path: &str, kind: &str, target: &str) -> OutputView {
        OutputView {
            rank,
            path: path.to_owned(),
            kind: kind.to_owned(),
            target: target.to_owned(),
            ..OutputView::default()
        }
    }

    fn view(entries: Vec<OutputView>) -> OutputsView {
        OutputsView {
            experiment: "0a1b2c3d".to_owned(),
            attempt: 2,
            entries,
            left_out: Vec::new(),
        }
    }

    #[test]
    fn a_path_names_a_file_or_what_is_below_a_directory() {
        let all = ["out/a", "out/b", "outer/c", "d"].map(|path| entry(0, path, "file", ""));
        let view = view(all.to_vec());
        let paths = |asked: &str| -> Vec<String> {
            let found = select(&view, Some(asked)).unwrap();
            found.iter().map(|entry| entry.path.clone()).collect()
        };
        assert_eq!(paths("out/"), ["out/a", "out/b"]);
        assert_eq!(paths("./d"), ["d"]);
        assert_eq!(select(&view, None).unwrap().len(), 4);
        let refused = select(&view, Some("ou")).unwrap_err();
        assert!(refused.hint().contains("--list"), "{}", refused.hint());
    }

    #[test]
    fn a_list_that_leads_out_of_the_destination_is_refused() {
        for bad in [
            entry(0, "../x", "file", ""),
            entry(0, "/etc/x", "file", ""),
            entry(0, "out/l", "link", "../../x"),
            entry(0, "out/l", "link", "/etc/passwd"),
        ] {
            assert!(check(&view(vec![bad.clone()])).is_err(), "{bad:?}");
        }
        check(&view(vec![entry(0, "out/l", "link", "../a")])).unwrap();
    }

    #[test]
    fn ranks_do_not_mix() {
        let view = view(vec![entry(0, "a", "file", ""), entry(1, "a", "file", "")]);
        let places: Vec<_> = view
            .entries
            .iter()
            .map(|one| place_of(&view, one))
            .collect();
        assert_eq!(places, ["rank-0/a", "rank-1/a"]);
    }
}
