//! `muster doctor`.

use api::{CheckedMachine, DoctorView};

use super::amounts::plain;
use super::look::{Look, Mood, wrapped};

/// The checks of each machine, with what to do below those that are not ok.
pub(crate) fn doctor(view: &DoctorView, look: &Look) -> String {
    let pages: Vec<_> = view.machines.iter().map(|one| page(one, look)).collect();
    pages.join("\n")
}

/// The name of a check on screen. JSON keeps the released names.
fn title(name: &str) -> &str {
    match name {
        "apart" => "isolation",
        "disk room" => "disk space",
        "end of a process tree" => "process cleanup",
        "keys" => "node keys",
        "writes" => "write access",
        other => other,
    }
}

fn page(machine: &CheckedMachine, look: &Look) -> String {
    let mut text = format!("{}\n", look.bold(&plain(&machine.name)));
    if let Some(why) = &machine.silent {
        text.push_str(&format!("  it does not answer: {}\n", plain(why)));
    }
    let names = machine.checks.iter().map(|check| title(&check.name).len());
    let width = names.max().unwrap_or_default();
    for check in &machine.checks {
        let mood = match check.state.as_str() {
            "ok" => Mood::Good,
            "missing" => Mood::Bad,
            _ => Mood::Busy,
        };
        let state = format!("{:<7}", plain(&check.state));
        let prefix = format!("  {state} {:<width$}  ", plain(title(&check.name)));
        let line = wrapped(&prefix, &check.found, look.width);
        text += &line.replacen(&state, &look.paint(mood, &state), 1);
        if !check.advice.is_empty() {
            // Not wrapped, because it may have a command to copy.
            text += &format!("          {:width$}  → {}\n", "", plain(&check.advice));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use api::CheckView;

    use super::*;

    #[test]
    fn what_is_not_ok_says_what_to_do() {
        let check = |name: &str, state: &str, advice: &str| CheckView {
            name: name.into(),
            state: state.into(),
            found: format!("{name} found"),
            advice: advice.into(),
        };
        let view = DoctorView {
            machines: vec![
                CheckedMachine {
                    name: "gpu1".into(),
                    id: "x".into(),
                    checks: vec![
                        check("keys", "ok", ""),
                        check("container", "missing", "install it"),
                    ],
                    silent: None,
                },
                CheckedMachine {
                    name: "gpu2".into(),
                    id: "y".into(),
                    checks: vec![],
                    silent: Some("it is off".into()),
                },
            ],
        };
        let text = doctor(&view, &Look::plain_at(0));
        let expected = "\
gpu1
  ok      node keys  keys found
  missing container  container found
                     → install it

gpu2
  it does not answer: it is off
";
        assert_eq!(text, expected, "\n{text}");
    }
}
