//! Path dependencies and workspace members of a `uv.lock`.

use super::{in_checkout, write_project};
use crate::environments::Index;
use crate::harness::Lab;
use crate::training::projects::add_uv;
use crate::training::{follow, write};

#[test]
fn a_job_does_not_run_without_a_local_package_of_its_lock() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let mut node = index.told(lab.machine("a"));
    if !add_uv(&mut node) {
        return;
    }
    node.up(&["--new"]);
    let code = lab.path().join("code");
    write_project(
        &code,
        "'lib'",
        "[tool.uv.sources]\nlib = { path = 'my lib', editable = true }",
    );
    in_checkout(&node, &index, &code, "uv lock");
    let command = ["--", "uv", "run", "python", "-c", "print('ran')"];

    let compiled = [
        ("my lib/setup.py", "setup(ext_modules=[])"),
        ("my lib/backend.py", "raise SystemExit('no compiler')"),
    ];
    write(&code, &compiled);
    let job = follow(&node, &code, &command);
    assert!(
        job.out.is_empty() && job.err.contains("no compiler"),
        "{}",
        job.err
    );

    write(&code, &[(".musterignore", "my lib")]);
    let job = follow(&node, &code, &command);
    assert!(
        job.err.contains("my lib, which is missing or ignored"),
        "{}",
        job.err
    );
}

#[test]
fn a_named_member_of_a_workspace_gets_the_extras_of_uv_run() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("more", "1.0");
    let mut node = index.told(lab.machine("a"));
    if !add_uv(&mut node) {
        return;
    }
    node.up(&["--new"]);
    let code = lab.path().join("code");
    write_project(&code, "", "[tool.uv.workspace]\nmembers = ['trainer']");
    let member =
        "[project]\nname = 'trainer'\nversion = '1'\noptional-dependencies.gpu = ['more']\n";
    write(&code, &[("trainer/pyproject.toml", member)]);
    let line = "uv run --package trainer --extra gpu list.py";
    let expected = in_checkout(&node, &index, &code, line);
    assert_eq!(expected, "[('more', '1.0')]\n");

    let options = format!(
        "--env UV_DEFAULT_INDEX={} --env-file {}/trainer/pyproject.toml -- {line}",
        index.url,
        code.display()
    );
    let job = follow(&node, &code, &options.split(' ').collect::<Vec<_>>());
    assert_eq!(job.out, expected, "{}", job.err);
}

#[test]
fn a_local_package_is_built_with_the_projects_settings_and_the_jobs_variables() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let mut node = index.told(lab.machine("a"));
    if !add_uv(&mut node) {
        return;
    }
    node.up(&["--new"]);
    let code = lab.path().join("code");
    let rest = "[tool.uv]\nsources.lib = { path = 'my lib' }\nconfig-settings = { cuda = 'on' }\nextra-build-variables.lib.FLAVOR = 'fast'";
    write_project(&code, "'lib'", rest);
    let version = "'version = %r' % [os.getenv('FLAVOR'), os.getenv('ARCH'), _[0]]";
    write(
        &code,
        &[(
            "my lib/backend.py",
            &super::BACKEND.replace("'version = str(1)'", version),
        )],
    );

    let expected = in_checkout(&node, &index, &code, "ARCH=8.6 uv run list.py");
    assert_eq!(expected, "[('lib', ['fast', '8.6', {'cuda': 'on'}])]\n");
    let job = follow(
        &node,
        &code,
        &["--env", "ARCH=8.6", "--", "python", "list.py"],
    );
    assert_eq!(job.out, expected, "{}", job.err);
    in_checkout(&node, &index, &code, "rm uv.lock");
    let job = follow(
        &node,
        &code,
        &["--env", "ARCH=8.6", "--", "python", "list.py"],
    );
    assert_eq!(job.out, expected, "{}", job.err);
}
