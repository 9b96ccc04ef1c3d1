//! Missing inputs that the submission names, from what the code lists, searches or loads.

use super::{checkout, ran};
use crate::harness::Lab;

#[test]
fn many_ignored_files_beside_submitted_samples_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    for (code, is_named) in [
        ("exists(line.replace('.png', '.npy'))", true),
        ("path.parent.glob(path.stem + '.*')", true),
        ("open(line)", false),
    ] {
        let root = checkout(
            &lab,
            &[(".gitignore", "*.npy"), ("t.py", code), ("scans/0.png", "")],
        );
        for name in (0..20).flat_map(|at| [format!("{at}.png"), format!("{at}.npy")]) {
            std::fs::write(root.join("scans").join(name), "1").unwrap();
        }
        let job = ran(&node, &root, "true t.py", &[]);
        assert_eq!(
            job.said.contains("--include scans"),
            is_named,
            "{}",
            job.said
        );
        let page = node.muster(&["show", &job.id]).success();
        assert!(page.contains("scans/*.npy"), "{page}");
    }
}

#[test]
fn earlier_results_that_the_code_lists_are_named_at_submission() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import glob, os
os.makedirs('runs/a', exist_ok=True)
print(glob.glob('runs/a/ck_*.pt'))
print(os.listdir('results'))
print([name for name in os.listdir('.') if name.endswith('.npz')])";
    let files = [
        (".gitignore", "runs\nresults\n*.npz\n"),
        ("train.py", script),
        ("runs/a/ck_5.pt", ""),
        ("results/fold1.json", ""),
        ("extra.npz", ""),
    ];
    let said = ran(&node, &checkout(&lab, &files), "python3 train.py", &[]).said;
    let options = "`--include extra.npz --include results --include runs/a/ck_5.pt`";
    assert!(said.contains(options), "{said}");
}

#[test]
fn a_directory_whose_parts_are_all_included_is_not_named() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        (".gitignore", "data\n"),
        ("train.py", "import os\nprint(os.listdir('data'))"),
        ("data/a/1.csv", ""),
        ("data/b/2.csv", ""),
    ];
    let root = checkout(&lab, &files);
    for (options, is_named) in [
        ("--include data/a", true),
        ("--include data/a --include data/b", false),
    ] {
        let said = ran(&node, &root, &format!("{options} python3 train.py"), &[]).said;
        assert_eq!(said.contains("warning"), is_named, "{said}");
    }
}

#[test]
fn choosing_an_input_by_its_time_gets_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let newest = "import glob, os\nprint(sorted(glob.glob('runs/*'), key=os.path.getmtime))";
    let files = [
        (".gitignore", "runs\n"),
        ("newest.py", newest),
        (
            "loop.py",
            "import os\nfor name in os.scandir('runs'):\n    time = name.stat().st_mtime",
        ),
        ("newest.sh", "echo $(ls -1t runs)"),
        ("all.sh", "ls --literal runs"),
        ("runs/a.pt", "1"),
        ("runs/b.pt", "2"),
    ];
    let root = checkout(&lab, &files);
    for (line, is_warned) in [
        ("--include runs python3 newest.py", true),
        ("--include runs python3 loop.py", true),
        ("--include runs sh newest.sh", true),
        ("--include runs sh all.sh", false),
        ("python3 newest.py", false),
    ] {
        let said = ran(&node, &root, line, &[]).said;
        assert_eq!(said.contains("by time"), is_warned, "{line}: {said}");
    }
}

#[test]
fn inputs_that_a_program_silently_does_without_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let home = lab.path().join("parent/home");
    let variables = [
        ("HOME", home.to_str().unwrap()),
        ("DYNACONF_LR", "0.7"),
        ("FOLD", "2"),
        ("MAX_TOKENS", "9"),
        ("NUM_KEYPOINTS", "9"),
        ("KEY_DIM", "9"),
        ("HUB_APIKEY", "9"),
    ];
    for (code, expected) in [
        (
            "parser.read(expanduser('~/.lab/a.ini'))",
            Some("~/.lab/a.ini"),
        ),
        (
            "place = Path.home() / '.lab' / 'a.ini'",
            Some("~/.lab/a.ini"),
        ),
        ("open(expanduser('~/.lab/a.ini'), 'w')", None),
        (
            "[getenv(key.upper()) for key in ['fold']]",
            Some("--env FOLD"),
        ),
        (
            "add('--max-tokens')\ngetenv(a.dest.upper())",
            Some("--env MAX_TOKENS"),
        ),
        ("getenv('KEY_DIM')", Some("--env KEY_DIM")),
        ("Path('data').rglob('*.*')", Some("--include data/a")),
        (
            "R = Path(__file__).parent\nR.rglob('*.db')",
            Some("--include data/a/y.db"),
        ),
        ("glob('da*/*')", Some("--include data/z.db")),
        ("glob(f'{name}ta/*/*')", Some("--include data/a/y.db")),
        ("glob(f'{root}/a/*.db')", Some("--include data/a/y.db")),
        (
            "[key for key in os.environ if key.lower().startswith('max_')]",
            Some("--env MAX_TOKENS"),
        ),
        ("results = glob('outputs/*.db')", Some("--include outputs")),
        ("getenv('MAX_TOKENS')", Some("--env MAX_TOKENS")),
        ("getenv('NUM_KEYPOINTS')", Some("--env NUM_KEYPOINTS")),
        ("getenv('HUB_APIKEY')", Some("--secret HUB_APIKEY")),
        (
            "class S(BaseSettings, frozen=True): fold: int = 0",
            Some("--env FOLD"),
        ),
        (
            "out = 'outputs'\nmakedirs(out)\nlistdir(out)",
            Some("--include outputs"),
        ),
        (
            "c = {'out_dir': 'ckpt'}\nget_last_checkpoint(c.out_dir)",
            Some("--include ckpt"),
        ),
        (
            "save('/tmp/fit/a')\nsave('../fit/a')",
            Some("../fit and /tmp/fit"),
        ),
        ("from dynaconf import Dynaconf", Some("--env DYNACONF_LR")),
        (
            "H = Path.home()\nL = H / '.lab'\nL / 'a.ini'",
            Some("a.ini"),
        ),
        ("os.listdir('..')", Some("lists the directory above")),
        ("os.system(f\"find . -name y.*\")", Some("data/a/y.db")),
        ("os.system(\"find . -iname Y.D?\")", Some("data/a/y.db")),
        (
            "create_study(storage=f'sqlite:///{name}.db')",
            Some("--include study.db"),
        ),
    ] {
        let files = [
            ("t.py", code),
            (".gitignore", "*.db\nckpt"),
            ("ckpt/last.pt", "1"),
            ("study.db", "1"),
            ("outputs/a.db", "1"),
            ("data/a/x.csv", "1"),
            ("data/a/y.db", "1"),
            ("data/z.db", "1"),
            ("../home/.lab/a.ini", "1"),
        ];
        let said = ran(
            &node,
            &checkout(&lab, &files),
            "--env-mode none python3 t.py",
            &variables,
        )
        .said;
        let is_right = expected.map_or(!said.contains("a.ini"), |text| said.contains(text));
        assert!(is_right, "{code}: {said}");
    }
}

#[test]
fn own_files_in_the_directory_of_an_untracked_environment_are_submitted() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "find work ! -type d")]);
    let mut venv = std::process::Command::new("python3");
    venv.args(["-m", "venv", "--without-pip"])
        .arg(root.join("work"));
    assert!(venv.status().unwrap().success());
    // Python 3.13 writes one that ignores everything.
    drop(std::fs::remove_file(root.join("work/.gitignore")));
    std::fs::write(root.join("work/labels.csv"), "1").unwrap();
    std::fs::write(
        root.join("work/bin/tool.py"),
        format!("#!{}/work/bin/python", root.display()),
    )
    .unwrap();

    let job = ran(&node, &root, "sh t.sh", &[]);
    assert_eq!(job.log, "work/labels.csv\n");
    assert!(!job.said.contains("tool.py"), "{}", job.said);

    std::fs::remove_dir_all(root.join(".git")).unwrap();
    assert_eq!(ran(&node, &root, "sh t.sh", &[]).log, job.log);
}

#[test]
fn ignored_files_that_a_walk_selects_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    for script in [
        "import os\nfor top, _, names in os.walk(os.getcwd()):\n  for name in names:\n    if name.endswith(('.tsv', '.csv')): print(name)",
        "import os\nprint(os.listdir('ni'[::-1]))",
        "import os\nroot = '.'\nfor _, _, names in os.walk(root):\n  print(sum(name.endswith('.csv') for name in names))",
        "import argparse, os\np = argparse.ArgumentParser()\np.add_argument('--data-root', default='.')\n\
         print([n for _, _, ns in os.walk(p.parse_args().data_root) for n in ns if n.endswith('.csv')])",
    ] {
        let files = [
            (".gitignore", "extra.*"),
            ("t.py", script),
            ("in/a.csv", "1"),
            ("in/extra.csv", "2"),
            ("in/extra.md", "3"),
        ];
        let said = ran(&node, &checkout(&lab, &files), "python3 t.py", &[]).said;
        let other = if script.contains("endswith") {
            ""
        } else {
            " --include in/extra.md"
        };
        let options = format!("`--include in/extra.csv{other}`");
        assert!(said.contains(&options), "{script}{said}");
    }
}

#[test]
fn ignored_samples_that_wildcards_alone_select_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    for (script, code, named) in [
        ("t.py", "Path('.').glob('*')", "b.csv"),
        ("t.py", "glob.glob('*.*')", "b.csv"),
        (
            "t.py",
            "[f for f in glob.glob('*/*') if f.endswith('.tsv')]",
            "more",
        ),
        ("t.sh", "md5sum *", "b.csv"),
        ("t.py", "data.glob('*')", ""),
    ] {
        let files = [
            (".gitignore", "b.csv\nmore\nnotes.md"),
            (script, code),
            ("a.csv", "1"),
            ("b.csv", "2"),
            ("notes.md", "3"),
            ("more/c.tsv", "4"),
        ];
        let line = format!("--env-mode none true {script}");
        let said = ran(&node, &checkout(&lab, &files), &line, &[]).said;
        assert_eq!(
            said.contains(&format!("--include {named}")),
            !named.is_empty(),
            "{code}: {said}"
        );
        assert!(!said.contains("notes.md"), "{code}: {said}");
    }
}

#[test]
fn a_model_among_bytecode_is_kept() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "mkdir __pycache__; cd __pycache__; for name in net.pt a.cpython-311.pyc a.f-3.py311.nbi; do echo 1 >$name; done";
    let job = ran(&node, &checkout(&lab, &[("t.sh", script)]), "sh t.sh", &[]);
    let files = node.muster(&["get", &job.id, "--list"]).success();
    assert!(
        files.contains("__pycache__/net.pt") && !files.contains("__pycache__/a."),
        "{files}"
    );
}

#[test]
fn small_files_beside_the_checkout_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let script =
        "cd $TMPDIR; for name in theta tree.py run.log a.pid tmpab12; do echo 1 >$name; done";
    let job = ran(&node, &checkout(&lab, &[("t.sh", script)]), "sh t.sh", &[]);
    let page = node.muster(&["show", &job.id]).success();
    assert!(
        page.contains(" run.log, theta, tree.py (") && !page.contains("a.pid"),
        "{page}"
    );
}

#[test]
fn a_file_named_like_the_prefix_of_other_outputs_does_not_hide_them() {
    let lab = Lab::new();
    let node = lab.one();
    let id = node.submit(&["--", "sh", "-c", "echo w >$TMPDIR/model.pt; echo x >@tmp"]);
    node.wait_end(&id);
    let files = node.muster(&["get", &id, "--list"]).success();
    assert!(files.contains("@tmp/model.pt"), "{files}");
    let page = node.muster(&["show", &id]).success();
    assert!(page.contains("@tmp (of the working directory"), "{page}");
}

#[test]
fn data_in_hidden_directories_is_named_unless_a_tool_wrote_it() {
    let lab = Lab::new();
    let node = lab.one();
    let own = [
        "$TMPDIR/.app/1/answers.json",
        ".cache/clip.mp4",
        ".cache/clf.joblib",
        ".cache/run/1/a/lm.arpa",
        "~/.cache/study/runs/a/index.faiss",
        "~/.cache/huggingface/hub/tuned/model.pt",
        "~/.cache/huggingface/mine/1/clf.joblib",
        "~/.cache/pip/x/tuned.pkl",
        ".ipynb_checkpoints/net.pt",
        "study/.cache/tuned.safetensors",
        "$TMPDIR/.local/share/t/emb.vec",
        "$TMPDIR/.config/exp/best.yaml",
        "$TMPDIR/.keras/models/mine.h5",
        "$TMPDIR/tmp_run/weights_of/synthetic",
    ];
    let of_tools = [
        ".cache/matplotlib/fonts.json",
        ".mypy_cache/3.11/os.data.json",
        "~/.cache/huggingface/hub/models--a/model.pt",
        "~/.cache/torch/kernels/abs_arch8.0_nvrtc12",
        "$TMPDIR/.config/mlflow/telemetry.json",
        "bert/.cache/huggingface/download/model.bin.metadata",
        "$TMPDIR/.nv/ComputeCache/kernel1",
        "$TMPDIR/tmpa1_b2c3d/blob1",
    ];
    let script = format!(
        "for file in {} {}; do mkdir -p ${{file%/*}}; echo 1 >$file; done",
        own.join(" "),
        of_tools.join(" ")
    );
    let job = ran(&node, &checkout(&lab, &[("t.sh", &script)]), "sh t.sh", &[]);
    let page = node.muster(&["show", &job.id]).success();
    let is_named = |path: &str| page.contains(path.trim_start_matches("$TMPDIR/"));
    assert_eq!(
        (own.map(is_named), of_tools.map(is_named)),
        ([true; 14], [false; 8]),
        "{page}"
    );
}

#[test]
fn a_tracked_directory_that_became_a_link_is_not_submitted_in_part() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[("data/a.txt", "sample"), ("../full/a.txt", "outside")],
    );
    super::run(
        super::Command::new("git")
            .args(["add", "."])
            .current_dir(&root),
        "git",
    )
    .success();
    std::fs::remove_dir_all(root.join("data")).unwrap();
    std::os::unix::fs::symlink("../full", root.join("data")).unwrap();
    for (line, has_it) in [
        ("cat data/a.txt", false),
        ("--include data cat data/a.txt", true),
    ] {
        let job = ran(&node, &root, line, &[]);
        assert_eq!(
            job.log.contains("outside"),
            has_it,
            "{}{}",
            job.said,
            job.log
        );
    }
}

#[test]
fn a_scripts_own_option_names_no_module() {
    let lab = Lab::new();
    let root = checkout(&lab, &[("t.py", "import sys")]);
    let said = ran(&lab.one(), &root, "python3 t.py -m resnet", &[]).said;
    assert!(!said.contains("resnet"), "{said}");
}

#[test]
fn ignored_samples_in_a_submitted_list_are_named() {
    let lab = Lab::new();
    let files = [
        (".gitignore", "*.jpg"),
        ("t.py", "open('train.txt')"),
        ("train.txt", "cats/a.png 0\ncats/b.jpg 1\n"),
        ("cats/a.png", "1"),
        ("cats/b.jpg", "2"),
    ];
    let said = ran(&lab.one(), &checkout(&lab, &files), "python3 t.py", &[]).said;
    assert!(said.contains("--include cats"), "{said}");
}

#[test]
fn the_files_of_a_quoted_list_are_inputs() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[(".gitignore", "local.yaml"), ("local.yaml", "a: 1")],
    );
    let mut command = node.client(&["run", "-f", "--", "echo", "--configs=a.yaml local.yaml"]);
    let said = crate::harness::run(command.current_dir(root), "muster run").err;
    assert!(said.contains("--include local.yaml"), "{said}");
}

#[test]
fn code_that_lists_the_directory_above_the_checkout_gets_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    for (code, is_warned) in [
        (
            "Path(__file__).resolve().parent.parent.glob('site_*/a.csv')",
            true,
        ),
        (
            "R = Path(__file__).parents[1]\nfor site in R.iterdir(): pass",
            true,
        ),
        ("Path(\"..\").rglob('a.csv')", true),
        (
            "glob.glob(join(dirname(os.getcwd()), 'site_*', '*.csv'))",
            true,
        ),
        ("os.walk(os.pardir)", true),
        (
            "[d for d in listdir('..') if d != 'code' and isdir(join('..', d))]",
            true,
        ),
        ("Path(__file__).parent.iterdir()", false),
        ("os.listdir(join('..', 'site_a'))", false),
    ] {
        let root = checkout(&lab, &[("t.py", code), ("../site_a/a.csv", "1")]);
        let said = ran(&node, &root, "--env-mode none true t.py", &[]).said;
        let has_warning = said.contains("lists the directory above");
        assert_eq!(has_warning, is_warned, "{code}: {said}");
    }
}

#[test]
fn a_listing_may_select_an_extension_without_its_dot() {
    let lab = Lab::new();
    let node = lab.one();
    for condition in [
        "f.endswith(('png', 'npy'))",
        "f.split('.')[-1] == 'npy'",
        "Path(f).suffix[1:] in ('npy', 'npz')",
    ] {
        let code = format!("[f for f in os.listdir('.') if {condition}]");
        let files = [("t.py", &*code), (".gitignore", "*.npy"), ("s1.npy", "1")];
        let said = ran(&node, &checkout(&lab, &files), "python3 t.py", &[]).said;
        assert!(said.contains("--include s1.npy"), "{code}: {said}");
    }
}
