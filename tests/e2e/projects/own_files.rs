//! Inputs that only the submitter has: in their home, above the checkout, or for their account.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use super::{checkout, ran};
use crate::harness::Lab;
use crate::secrets::{is_root, leave_out_job_user};

#[test]
fn a_directory_in_the_home_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let home = lab.path().join("parent/home");
    let files = [
        ("../home/sets/toy/a.csv", ""),
        ("../home/logs/a.txt", ""),
        ("../home/.config/app/site.ini", ""),
        ("../home/.study/a.yaml", ""),
        ("../home/profiles/a.json", ""),
        ("../home/.cache/study/words.txt", ""),
        ("../home/.cache/torch/hub/a.pth", ""),
        ("../home/.bashrc", ""),
    ];
    for (code, option, expected) in [
        (
            "add('--root', default='~/sets'); add('--n')",
            "",
            "~/sets/,",
        ),
        ("glob(expanduser('~/sets/toy/*.csv'))", "", "~/sets/toy/,"),
        ("f'{Path.home()}/sets/{name}'", "", "~/sets/,"),
        (
            "d = Path.home() / 'sets'\nopen(d / 'toy/a.csv')",
            "",
            "~/sets/toy/a.csv,",
        ),
        ("", " --dir ~/sets/toy", "~/sets/toy/,"),
        (
            "user_config_path('app') / 'site.ini'",
            "",
            "~/.config/app/site.ini,",
        ),
        ("load(Path.home()/'sets'/f'{n}.npy')", "", "~/sets/,"),
        ("load(Path.home()/'sets'/name)", "", "~/sets/,"),
        ("Path.home().joinpath('sets', name)", "", "~/sets/,"),
        ("expanduser('~') + os.sep + 'sets'", "", "~/sets/,"),
        ("expanduser(f'~/.study/{name}.yaml')", "", "~/.study/,"),
        ("listdir(expanduser('~/.study'))", "", "~/.study/,"),
        ("open('~/profiles/a.json')", "", "~/profiles/a.json,"),
        ("open('~/.cache/study/words.txt')", "", "study/words.txt,"),
        ("load('~/.cache/torch/hub/a.pth')", "", ""),
        ("cache_dir = '~/.cache/study'; run('. ~/.bashrc')", "", ""),
        ("expanduser('~/sets/other')", "", ""),
        ("log_dir = '~/logs'", "", ""),
        ("Path.home() / '.config' / 'absent.ini'", "", ""),
        ("x = ~sets; cd('~')", "", ""),
    ] {
        let root = checkout(&lab, &[&files[..], &[("t.py", code)]].concat());
        let line = format!("python3 t.py{option}");
        let said = ran(&node, &root, &line, &[("HOME", home.to_str().unwrap())]).said;
        assert_eq!(said.contains("~/"), !expected.is_empty(), "{code}: {said}");
        assert!(said.contains(expected), "{code}: {said}");
    }
}

#[test]
fn a_module_on_a_search_path_above_the_checkout_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        ("../common/util.py", ""),
        ("../local_settings.py", ""),
        ("../own.py", ""),
        ("own.py", ""),
        ("t.sh", "PYTHONPATH=.. python3 plain.py"),
        ("plain.py", "from common.util import K"),
    ];
    let parent = "sys.path.insert(0, dirname(dirname(abspath(__file__))))";
    for (line, code, expected) in [
        (
            "python3 t.py",
            "sys.path.append('..')\nimport local_settings",
            "../local_settings.py",
        ),
        (
            "python3 t.py",
            &format!("{parent}\nimport common.util"),
            "--include ../common",
        ),
        ("sh t.sh", "", "--include ../common"),
        ("python3 t.py", "sys.path.append('..')\nimport own", ""),
        ("python3 t.py", "import local_settings", ""),
    ] {
        let root = checkout(&lab, &[&files[..], &[("t.py", code)]].concat());
        let said = ran(&node, &root, line, &[]).said;
        assert_eq!(said.contains("../"), !expected.is_empty(), "{code}: {said}");
        assert!(said.contains(expected), "{code}: {said}");
    }
}

#[test]
fn a_file_that_is_chosen_by_the_name_of_the_account_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    for (script, user, is_named) in [
        (". conf/$USER.sh", "ada", true),
        (". conf/$(whoami).sh", "ada", true),
        (". conf/$USER.sh", "ad", false),
        (". conf/ada.sh", "ada", false),
    ] {
        let root = checkout(&lab, &[("t.sh", script), ("conf/ada.sh", "")]);
        let said = ran(&node, &root, "sh t.sh", &[("USER", user)]).said;
        assert_eq!(
            said.contains("another account"),
            is_named,
            "{script}: {said}"
        );
    }
}

#[test]
fn a_path_that_the_account_of_the_job_cannot_reach_is_named() {
    if !is_root() {
        return;
    }
    let lab = Lab::new();
    fs::set_permissions(lab.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let node = lab.machine("a");
    leave_out_job_user(&node);
    node.up(&["--new"]);

    let private = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    fs::set_permissions(&private, fs::Permissions::from_mode(0o700)).unwrap();
    let input = private.path().join("a.csv");
    fs::write(&input, "").unwrap();
    let root = checkout(&lab, &[("t.sh", "")]);
    for (path, is_named) in [(input.to_str().unwrap(), true), ("/opt", false)] {
        let job = ran(&node, &root, &format!("sh t.sh {path}"), &[]);
        let log = node.muster(&["logs", &job.id]).err;
        assert_eq!(log.contains("which may not enter"), is_named, "{log}");
    }

    let code = format!("test -e {} || echo absent", input.display());
    let job = ran(&node, &checkout(&lab, &[("t.sh", &code)]), "sh t.sh", &[]);
    let log = node.muster(&["logs", &job.id]).err;
    assert!(log.contains("which may not enter"), "{log}");
}
