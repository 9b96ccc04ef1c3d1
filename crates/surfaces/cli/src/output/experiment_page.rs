//! `muster show`: a page about one experiment.

use api::{
    AttemptView, CauseView, CheckpointView, ExperimentDetail, KeptView, RankView, SourceView,
};
use types::{Dollars, Policy};

use super::amounts::{ago, bytes, command_line, plain, span};
use super::look::{Look, Mood, wrapped};
use super::{facts, outputs};

/// The page: what, where, why, its attempts, what the last of them used by `used`, and its history.
pub(crate) fn experiment_page(
    detail: &ExperimentDetail,
    used: &[(&str, String)],
    look: &Look,
) -> String {
    let summary = &detail.summary;
    let state = look.paint(Mood::of(&summary.state), &plain(&summary.state));
    let headline = look.bold(&plain(&summary.name));
    let mut page = Page {
        text: format!("{headline}  {}  {state}\n", plain(&summary.id)),
    };
    page.field("why", &summary.reason);
    page.field("group", summary.group.as_deref().unwrap_or_default());
    page.tracked(detail);
    if let Some(origin) = &detail.origin {
        page.field(
            "made from",
            &format!("{} of {}", origin.how, origin.experiment),
        );
    }
    page.field("command", &command_line(&detail.command));
    if detail.filled_command != detail.command {
        page.field("runs as", &command_line(&detail.filled_command));
    }
    page.field("directory", &detail.working_directory);
    // A run that a tracking client reported has no command, and nothing that the scheduler decides.
    if detail.command.is_empty() {
        page.reported(detail, look);
        return page.text;
    }
    page.field("needs", &summary.resources);
    page.given(detail);
    page.files(detail, look);
    page.field(
        "submitted",
        &format!(
            "{} by {}",
            ago(look.now_ms, summary.submitted_at),
            detail.submitted_by
        ),
    );
    page.field(
        "queue",
        &format!("{}, priority {}", summary.queue, detail.priority),
    );
    page.field("limits", &limits(detail));
    if detail.cost_microdollars > 0 {
        page.field("cost", &Dollars(detail.cost_microdollars).to_string());
    }
    page.field(
        "stop asked by",
        detail.stop_requested_by.as_deref().unwrap_or_default(),
    );
    if let Some(cause) = &detail.cause {
        page.field("ended", &with_exit_code(cause));
    }
    for attempt in &detail.attempts {
        page.heading(&format!("Attempt {}", attempt.number), look);
        page.attempt(attempt, look);
    }
    if !used.is_empty() {
        page.heading(
            &format!("Resources of attempt {}", detail.attempts.len()),
            look,
        );
    }
    for (name, value) in used {
        page.field(name, value);
    }
    page.history(detail, look);
    page.text
}

/// Causes whose exit code is only what `muster wait` returns, because the command did not start or its end was not seen.
const WITHOUT_EXIT: [&str; 10] = [
    "source-tree",
    "secret-missing",
    "checkpoint-missing",
    "environment-build",
    "refused-by-node",
    "node-lost",
    "node-restarted",
    "lease-expired",
    "holder-failed",
    "history-replaced",
];

/// The exit code, if it adds something to the cause's text.
fn exit_code(cause: &CauseView) -> Option<String> {
    let code = format!("exit code {}", cause.exit_code);
    (cause.text != code && !WITHOUT_EXIT.contains(&cause.kind.as_str())).then_some(code)
}

fn with_exit_code(cause: &CauseView) -> String {
    match exit_code(cause) {
        Some(code) => format!("{}, {code}", cause.text),
        None => cause.text.clone(),
    }
}

/// Lines of `  name  value`.
struct Page {
    text: String,
}

impl Page {
    fn tracked(&mut self, detail: &ExperimentDetail) {
        let tags = detail.summary.tags.iter();
        let tags = tags.map(|(name, value)| {
            if value.is_empty() {
                name.clone()
            } else {
                format!("{name}={value}")
            }
        });
        let models = detail
            .models
            .iter()
            .map(|model| format!("{} ({})", model.name, model.id));
        self.field("project", &detail.summary.project);
        self.field("tags", &tags.collect::<Vec<_>>().join(", "));
        for (number, line) in detail.notes.lines().enumerate() {
            self.field(if number == 0 { "notes" } else { "" }, line);
        }
        self.field("parent", detail.parent.as_deref().unwrap_or_default());
        self.field(
            "executed as",
            detail.executed_as.as_deref().unwrap_or_default(),
        );
        self.field("models", &models.collect::<Vec<_>>().join(", "));
    }

    fn reported(&mut self, detail: &ExperimentDetail, look: &Look) {
        let summary = &detail.summary;
        self.field("parameters", &pairs(&detail.parameters));
        self.field(
            "created",
            &format!(
                "{} by {}",
                ago(look.now_ms, summary.submitted_at),
                detail.submitted_by
            ),
        );
        if let Some(started) = summary.started_at {
            let ran = span(
                summary
                    .ended_at
                    .unwrap_or(look.now_ms)
                    .saturating_sub(started),
            );
            self.field(
                "started",
                &format!("{}, ran {ran}", ago(look.now_ms, started)),
            );
        }
        self.history(detail, look);
    }

    fn history(&mut self, detail: &ExperimentDetail, look: &Look) {
        if !detail.history.is_empty() {
            self.heading("History", look);
            for entry in &detail.history {
                let line = format!("{} by {}  {}", entry.action, entry.author, entry.detail);
                let when = format!("  {:<13} ", ago(look.now_ms, entry.at));
                self.text += &wrapped(&when, line.trim_end(), look.width);
            }
        }
    }

    /// What its command finds.
    fn given(&mut self, detail: &ExperimentDetail) {
        self.field("code", &detail.source.as_ref().map_or(String::new(), code));
        self.field("packages", &packages(detail));
        self.field("variables", &pairs(&detail.variables));
        self.field("secrets", &secrets(detail));
        self.field("parameters", &pairs(&detail.parameters));
    }

    fn heading(&mut self, text: &str, look: &Look) {
        self.text.push_str(&format!("\n{}\n", look.bold(text)));
    }

    /// One line; none if there is nothing to say.
    fn field(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.text
                .push_str(&format!("  {name:<13} {}\n", plain(value)));
        }
    }

    /// What it reads and leaves.
    fn files(&mut self, detail: &ExperimentDetail, look: &Look) {
        self.field("reads", &reads(detail));
        self.field("not submitted", &detail.not_submitted.join(", "));
        self.field("mounts", &detail.mounts.join(", "));
        self.field("after", &detail.options.after.join(", "));
        self.field("metrics from", &detail.options.metric_patterns.join(", "));
        match detail.options.no_outputs && detail.outputs.is_empty() {
            true => self.field("keeps", "no files (--no-outputs)"),
            false => self.field("keeps", &detail.outputs.join(", ")),
        }
        self.field("checkpoints", &checkpoints(detail, look));
    }

    fn attempt(&mut self, attempt: &AttemptView, look: &Look) {
        let nodes: Vec<&str> = attempt
            .nodes
            .iter()
            .map(|node| node.name.as_str())
            .collect();
        let mirror = attempt.mirror.as_ref();
        let mirror = mirror.map_or(String::new(), |node| {
            format!(", records mirrored on {}", node.name)
        });
        self.field("where", &format!("{}{mirror}", nodes.join(", ")));
        self.field("placement", &attempt.reason);
        self.field("placed", &ago(look.now_ms, attempt.placed_at));
        if let Some(started) = attempt.started_at {
            let ran = span(
                attempt
                    .ended_at
                    .unwrap_or(look.now_ms)
                    .saturating_sub(started),
            );
            self.field(
                "started",
                &format!("{}, ran {ran}", ago(look.now_ms, started)),
            );
        }
        if let Some(restored) = &attempt.restored {
            self.field("resumes from", &checkpoint(restored, look));
        }
        for (name, value) in attempt.facts.iter().flat_map(facts::lines) {
            self.field(name, &value);
        }
        if let Some(facts) = &attempt.facts {
            self.field("recorded", &pairs(&facts.variables));
        }
        for warning in &attempt.warnings {
            self.field("warning", warning);
        }
        self.field("used", &used(attempt));
        self.field("records", &records(attempt));
        for kept in &attempt.outputs {
            self.outputs(kept, attempt.ranks.is_empty());
        }
        for rank in &attempt.ranks {
            self.field(&format!("rank {}", rank.rank), &how_it_fares(rank, look));
        }
        if let Some(cause) = &attempt.cause {
            self.cause("ended", cause);
        }
        if let Some(late) = &attempt.late {
            self.cause("late result", late);
        }
        if !attempt.tree_kill_method.is_empty() {
            self.field(
                "processes",
                &format!("ended by {}", attempt.tree_kill_method),
            );
        }
    }

    fn outputs(&mut self, kept: &KeptView, is_alone: bool) {
        let rank = match is_alone {
            true => String::new(),
            false => format!("rank {}: ", kept.rank),
        };
        self.field("outputs", &format!("{rank}{}", outputs::kept(kept)));
        for line in &kept.left_out {
            self.field("  not kept", line);
        }
    }

    fn cause(&mut self, name: &str, cause: &CauseView) {
        match exit_code(cause) {
            Some(code) => self.field(name, &format!("{} ({code})", cause.text)),
            None => self.field(name, &cause.text),
        }
        for evidence in &cause.evidence {
            self.field("  evidence", evidence);
        }
        for advice in &cause.advice {
            self.field("  advice", advice);
        }
        for finding in &cause.findings {
            self.field("  also", &format!("{}: {}", finding.text, finding.evidence));
            self.field("  advice", &finding.advice);
        }
    }
}

/// `HF_TOKEN, TOKEN from OTHER`.
fn secrets(detail: &ExperimentDetail) -> String {
    let secrets = detail.secrets.iter().map(|one| {
        if one.variable == one.name {
            one.name.clone()
        } else {
            format!("{} from {}", one.variable, one.name)
        }
    });
    secrets.collect::<Vec<_>>().join(", ")
}

/// `cells@2 at data/cells, other@1`.
fn reads(detail: &ExperimentDetail) -> String {
    let data = detail.data.iter().map(|data| {
        let version = data
            .version
            .map_or_else(String::new, |number| format!("@{number}"));
        match data.path.as_str() {
            "" => format!("{}{version}", data.name),
            path => format!("{}{version} at {path}", data.name),
        }
    });
    data.collect::<Vec<_>>().join(", ")
}

/// Where they are left, how they are asked for, and the newest that is kept.
fn checkpoints(detail: &ExperimentDetail, look: &Look) -> String {
    if detail.checkpoint_directory.is_empty() {
        return String::new();
    }
    let asked = match detail.checkpoint_request.as_str() {
        "" => String::new(),
        way => format!(", asked for by {way}"),
    };
    let newest = detail.checkpoints.last().map_or_else(
        || "none is kept".to_owned(),
        |newest| format!("the newest is {}", checkpoint(newest, look)),
    );
    format!("in {}{asked}; {newest}", detail.checkpoint_directory)
}

fn checkpoint(checkpoint: &CheckpointView, look: &Look) -> String {
    let files = api::counted(checkpoint.files, "file");
    let maker = match checkpoint.attempt {
        0 => "the original".to_owned(),
        number => format!("attempt {number}"),
    };
    format!(
        "a checkpoint of {maker}, {}: {files}, {}",
        ago(look.now_ms, checkpoint.at),
        bytes(checkpoint.bytes)
    )
}

/// One rank in a line.
fn how_it_fares(rank: &RankView, look: &Look) -> String {
    let node = &rank.node.name;
    match (&rank.cause, rank.started_at) {
        (Some(cause), _) => format!("{node}: {}", cause.text),
        (None, Some(at)) => format!("{node}: started {}", ago(look.now_ms, at)),
        (None, None) => format!("{node}: has not started"),
    }
}

fn used(attempt: &AttemptView) -> String {
    let mut parts = Vec::new();
    if attempt.peak_memory_bytes > 0 {
        parts.push(format!("{} peak memory", bytes(attempt.peak_memory_bytes)));
    }
    if attempt.cpu_ms > 0 {
        parts.push(format!("{} CPU time", span(attempt.cpu_ms)));
    }
    if attempt.cost_microdollars > 0 {
        parts.push(Dollars(attempt.cost_microdollars).to_string());
    }
    parts.join(", ")
}

fn records(attempt: &AttemptView) -> String {
    match attempt.segments {
        0 => String::new(),
        count => format!("{} in {count} sealed segments", bytes(attempt.record_bytes)),
    }
}

fn code(source: &SourceView) -> String {
    let size = format!(
        "{}, {}",
        api::counted(source.files, "file"),
        bytes(source.bytes)
    );
    let short = source.revision.get(..12).unwrap_or(&source.revision);
    let changed = if source.revision.ends_with('+') {
        " with changes"
    } else {
        ""
    };
    match (short, source.remote.as_str()) {
        ("+", _) => format!("a repository without commits, {size}"),
        ("", "") => format!("a plain directory, {size}"),
        ("", remote) => format!("{remote}, at a commit that is chosen when it starts"),
        (_, "") => format!("commit {short}{changed}, {size}"),
        (_, remote) => format!("commit {short}{changed} of {remote}, {size}"),
    }
}

fn packages(detail: &ExperimentDetail) -> String {
    match (&detail.environment, &detail.source) {
        (Some(environment), _) => environment.summary.clone(),
        (None, _) if !detail.container.is_empty() => format!("the image {}", detail.container),
        (None, Some(_)) => "those of the machine".to_owned(),
        (None, None) => String::new(),
    }
}

fn pairs(pairs: &[(String, String)]) -> String {
    let texts: Vec<String> = pairs
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    texts.join(" ")
}

fn limits(detail: &ExperimentDetail) -> String {
    let mut parts = vec![format!(
        "retries: {} for lost nodes, {} for own failures",
        detail.retries_node_lost, detail.retries_failed
    )];
    if detail.time_limit_ms > 0 {
        parts.push(format!("time: {}", span(detail.time_limit_ms)));
    }
    if detail.idle_limit_ms > 0 {
        parts.push(format!("idle: {}", span(detail.idle_limit_ms)));
    }
    if !detail.stop_when.is_empty() {
        parts.push(format!("ends when {}", detail.stop_when));
    }
    if detail.max_cost_microdollars > 0 {
        parts.push(format!("cost: {}", Dollars(detail.max_cost_microdollars)));
    }
    let options = &detail.options;
    let grace = options
        .stop_grace_ms
        .filter(|time| *time != Policy::default().stop_grace_ms.0);
    let set = |value: Option<u64>| value.filter(|value| *value > 0);
    let others = [
        ("grace", grace.map(span)),
        ("lease", set(options.lease_ms).map(span)),
        ("outputs", set(options.output_max_bytes).map(bytes)),
        ("outputs kept", set(options.outputs_kept_ms).map(span)),
    ];
    parts.extend(
        others
            .into_iter()
            .filter_map(|(name, value)| Some(format!("{name}: {}", value?))),
    );
    parts.join("; ")
}

#[cfg(test)]
mod tests;
