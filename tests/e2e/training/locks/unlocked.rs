//! Without a lock, a job still gets its packages from where uv takes them in the checkout.

use super::{Index, Lab, add_uv, follow, in_checkout, make_wheel_with, write, write_project};

const EXPLICIT: &str = "[[tool.uv.index]]\nname = 'own'\nurl = 'OWN'\nexplicit = true";
/// Dependencies, the rest of `pyproject.toml`, `uv.toml`, and the version of `tiny` that results. `OWN` is a second index.
const CASES: [(&str, &str, &str, &str); 9] = [
    (
        "'tiny'",
        "[[tool.uv.index]]\nname = 'own'\nurl = 'OWN'",
        "",
        "own",
    ),
    (
        "'tiny'",
        "[[tool.uv.index]]\nurl = 'OWN'\ndefault = true",
        "",
        "own",
    ),
    ("'tiny'", "", "extra-index-url = ['OWN']", "own"),
    (
        "'tiny'",
        "[tool.uv]\nfind-links = ['my wheels/simple/tiny']\nno-index = true",
        "",
        "patched",
    ),
    (
        "'tiny'",
        "[tool.uv]\nconstraint-dependencies = ['tiny<2']\nrequired-version = '>0.1'",
        "",
        "1.0",
    ),
    (
        "'tiny>1'",
        "[tool.uv]\noverride-dependencies = ['tiny==1.0']",
        "",
        "1.0",
    ),
    ("'tiny>0'", "[tool.uv]\nresolution = 'lowest'", "", "1.0"),
    (
        "",
        "[project.optional-dependencies]\nmore = ['tiny']\n[tool.uv.sources]\ntiny = { index = 'own' }\nEXPLICIT",
        "",
        "own",
    ),
    (
        "",
        "[dependency-groups]\nmore = ['tiny']\n[tool.uv.sources]\ntiny = { index = 'own' }\nEXPLICIT",
        "",
        "own",
    ),
];

#[test]
fn an_unlocked_project_keeps_its_indexes_and_overrides() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    index.offer("tiny", "2.0");
    make_wheel_with(&lab.path().join("index/own"), "tiny", "1.0", ["own", ""]);
    let own = index.url.replace("/simple", "/own/simple");
    let mut node = index.told(lab.machine("a"));
    if !add_uv(&mut node) {
        return;
    }
    node.up(&["--new"]);

    let mut wrong = Vec::new();
    for (number, (dependencies, rest, uv_toml, version)) in CASES.into_iter().enumerate() {
        let code = lab.path().join(format!("code-{number}"));
        let project = code.join("sub");
        write_project(
            &project,
            dependencies,
            &rest.replace("EXPLICIT", EXPLICIT).replace("OWN", &own),
        );
        if !uv_toml.is_empty() {
            write(&project, &[("uv.toml", &uv_toml.replace("OWN", &own))]);
        }
        let unset = if rest.contains("default = true") {
            "unset UV_DEFAULT_INDEX;"
        } else {
            ""
        };
        let line = format!("{unset} uv run --all-extras --all-groups list.py && rm uv.lock");
        let expected = in_checkout(&node, &index, &project, &line);
        assert_eq!(expected, format!("[('tiny', '{version}')]\n"), "{rest}");

        let file = project.join("pyproject.toml");
        let mut options = vec!["--env-file", file.to_str().unwrap()];
        if rest.contains("more") {
            options.extend(["--env-extra", "more"]);
        }
        options.extend(["--", "python", "sub/list.py"]);
        let job = follow(&node, &code, &options);
        if job.out != expected {
            wrong.push(format!("{rest}{uv_toml}\n{}{}", job.out, job.err));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
