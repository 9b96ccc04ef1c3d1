//! Inputs whose paths the job computes, or finds by listing a directory.

use service::view::SubmitReply;

use super::{checkout, ran};
use crate::harness::{Lab, Node};

const TMPFS_MAGIC: i64 = 0x0102_1994;

/// tmpfs does not cache failed lookups.
fn lab() -> Option<Lab> {
    let lab = Lab::new();
    if rustix::fs::statfs(lab.path()).unwrap().f_type == TMPFS_MAGIC {
        eprintln!("skipped: the temporary directory is on tmpfs");
        return None;
    }
    Some(lab)
}

/// The options that the job's log advises.
fn advice(node: &Node, id: &str) -> String {
    let log = node.muster(&["logs", id]).err;
    let warnings = log
        .lines()
        .filter(|line| line.contains("the job looked for"));
    String::from_iter(warnings.map(|line| line.split('`').nth(1).unwrap()))
}

#[test]
fn a_path_that_the_job_looks_for_is_named_with_an_option_that_works() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let files = [
        (".gitignore", "*.local\nweights\nscans\n"),
        ("src/train.sh", "mkdir -p weights; xargs cat <list || true"),
        (
            "src/list",
            "../rate.local scans/1/a weights/first typo.local",
        ),
        ("rate.local", "1"),
        ("src/scans/1/a", "2"),
        ("src/weights/first", "3"),
        ("src/weights/other", ""),
        ("src/unused.local", ""),
    ];
    let start = checkout(&lab, &files).join("src");
    let options = "--include ../rate.local --include scans --include weights/first";
    let first = ran(&node, &start, "sh train.sh", &[]);
    assert_eq!(advice(&node, &first.id), options);
    let why = node.muster(&["why", &first.id]).success();
    assert!(why.contains(options), "{why}");

    let clone: SubmitReply = node.ask(&["clone", &first.id]);
    node.wait_end(&clone.id);
    assert_eq!(advice(&node, &clone.id), options);

    let second = ran(&node, &start, &format!("{options} sh train.sh"), &[]);
    assert!(second.log.contains("123"), "{}", second.log);
    assert_eq!(advice(&node, &second.id), "");
}

#[test]
fn settings_above_the_checkout_are_named_if_the_code_searches_there() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let files = [
        ("t.sh", "n=site; test -f ../$n.cfg; true"),
        (
            "up.py",
            "from pathlib import Path\nfor d in Path.cwd().parents: list(d.glob('lab.t*'))",
        ),
        (
            "loop.py",
            "import os\nd = os.getcwd()\nwhile d != '/' and 'lab.toml' not in os.listdir(d):\n  d = os.path.dirname(d)",
        ),
        ("plain.py", "print('lab.toml')"),
        ("../site.cfg", "1"),
        ("../other.cfg", "1"),
        ("../data/a.csv", "1"),
        ("../../lab.toml", "1"),
    ];
    let root = checkout(&lab, &files);
    // This gives a job of the node's own user a private parent directory, as other jobs have.
    let job = ran(&node, &root, "--include ../data sh t.sh", &[]);
    let log = node.muster(&["why", &job.id]).success();
    assert!(log.contains("looked for ../site.cfg,"), "{log}");
    assert!(log.contains("move") && !log.contains("--include"), "{log}");
    for (script, is_named) in [("up.py", true), ("loop.py", true), ("plain.py", false)] {
        let said = ran(&node, &root, &format!("python3 {script}"), &[]).said;
        let has_name = said.contains("will not have ../../lab.toml");
        assert_eq!(has_name, is_named, "{script}: {said}");
    }
}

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
fn a_module_that_the_job_fails_to_import_is_named_however_its_name_came_about() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let script = "for name in open('modules').read().split():
    try: __import__(name)
    except ImportError: pass";
    let files = [
        (".gitignore", "local.py\nunused.py\nwandb\n"),
        ("t.py", script),
        ("modules", "configs.default configs.local wandb"),
        ("configs/default.py", ""),
        ("configs/local.py", ""),
        ("configs/unused.py", ""),
        ("wandb/debug.log", ""),
    ];
    let job = ran(&node, &checkout(&lab, &files), "python3 t.py", &[]);
    assert_eq!(advice(&node, &job.id), "--include configs/local.py");
}

#[test]
fn results_and_excluded_files_are_no_missing_inputs() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let script = "test -d runs || mkdir runs; test -f runs/model.pt || echo new >runs/model.pt
test -f private.txt; test -d plots; test -d .venv; git status; find .";
    let files = [
        (".gitignore", "runs\nplots\n.venv\nnotes.txt\n"),
        (".musterignore", "private.txt\n"),
        ("train.sh", script),
        ("runs/model.pt", ""),
        ("runs/older.pt", ""),
        ("plots/loss.png", ""),
        (".venv/pyvenv.cfg", ""),
        ("private.txt", ""),
        ("notes.txt", ""),
        ("../results/a.csv", ""),
    ];
    let job = ran(
        &node,
        &checkout(&lab, &files),
        "--output plots sh train.sh",
        &[],
    );
    assert!(job.log.contains("./runs/model.pt"), "{}", job.log);
    assert_eq!(advice(&node, &job.id), "");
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
fn variables_that_a_shell_script_reads_without_their_dollar_sign_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    for script in [
        "echo $(printenv FOLD)",
        "awk 'BEGIN { print ENVIRON[\"FOLD\"] }'",
        "name=FOLD\necho ${!name}",
        "echo $((2 * FOLD))",
        "[[ -v FOLD ]]",
        "env | grep -q ^FOLD=",
        "perl -e 'print $ENV{FOLD}'",
    ] {
        let root = checkout(&lab, &[("t.sh", script)]);
        let said = ran(&node, &root, "bash t.sh", &[("FOLD", "2")]).said;
        assert!(said.contains("--env FOLD"), "{script}: {said}");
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
        assert!(said.contains("`--include in/extra.csv`"), "{script}{said}");
    }
}

#[test]
fn exported_settings_of_imported_libraries_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.py", "def fit():\n  import sklearn, torch")]);
    let names = [
        "SKLEARN_ASSUME_FINITE",
        "PYTORCH_JIT",
        "JAX_PLATFORMS",
        "PYTORCH_VERSION",
        "TORCH_EXTENSIONS_DIR",
    ];
    let said = ran(&node, &root, "python3 t.py", &names.map(|name| (name, "1"))).said;
    assert!(
        said.contains("`--env PYTORCH_JIT --env SKLEARN_ASSUME_FINITE`"),
        "{said}"
    );
}

#[test]
fn exported_settings_of_numerical_backends_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let names = [
        "OPENBLAS_CORETYPE",
        "MKL_CBWR",
        "ONEDNN_MAX_CPU_ISA",
        "MKL_INTERFACE_LAYER",
        "KMP_DUPLICATE_LIB_OK",
    ];
    let said = |script| {
        let root = checkout(&lab, &[("t.py", script)]);
        ran(&node, &root, "python3 t.py", &names.map(|name| (name, "1"))).said
    };

    let numeric = said("def fit():\n  import scipy.linalg");
    assert!(
        numeric.contains("`--env MKL_CBWR --env ONEDNN_MAX_CPU_ISA --env OPENBLAS_CORETYPE`"),
        "{numeric}"
    );
    let plain = said("import json");
    assert!(!plain.contains("--env"), "{plain}");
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
fn data_in_hidden_directories_is_named_unless_a_tool_wrote_it() {
    let lab = Lab::new();
    let node = lab.one();
    let own = [
        "$TMPDIR/.app/1/answers.json",
        ".cache/clip.mp4",
        ".cache/clf.joblib",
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
        ([true; 9], [false; 6]),
        "{page}"
    );
}

#[test]
fn piped_input_gets_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    for text in ["", "1\n"] {
        let (reader, mut writer) = std::io::pipe().unwrap();
        std::io::Write::write_all(&mut writer, text.as_bytes()).unwrap();
        let mut command = node.client(&["run", "--no-source", "true"]);
        let said = super::run(command.stdin(reader), "muster run").err;
        assert_eq!(said.contains("standard input"), !text.is_empty(), "{said}");
    }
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
fn data_that_the_job_creates_for_want_of_the_submitters_is_named() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let files = [
        (".gitignore", "dataset\nplots\n"),
        ("t.sh", "xargs mkdir -p <list"),
        ("list", "dataset plots/data"),
        ("dataset/a", "1"),
        ("plots/data/a", "1"),
    ];
    let job = ran(&node, &checkout(&lab, &files), "sh t.sh", &[]);
    let log = node.muster(&["logs", &job.id]).err;
    assert!(
        log.contains("created its own dataset,") && log.contains("`--include dataset`"),
        "{log}"
    );
}

#[test]
fn plugins_extended_results_and_the_time_zone_are_inputs() {
    let lab = Lab::new();
    let node = lab.one();
    for (code, expected) in [
        ("import plugins", None),
        ("sqlite3.connect(f'{name}.db')", Some("--include study.db")),
        (
            "print(exists('w%02d.json' % i))",
            Some("--include w01.json"),
        ),
        ("open(f'w{i}.json', 'w')", None),
        ("time.localtime(row.time).tm_hour", Some("--env TZ")),
        (
            "out = 'outputs'\np = join(out, 'folds.json')\nif not exists(p):\n  dump(1, open(p, 'w'))\nload(open(p))",
            Some("--include outputs/folds.json"),
        ),
        (
            "import pkgutil, plugins\npkgutil.iter_modules(plugins.__path__)",
            Some("--include plugins/mine.py"),
        ),
        (
            "p = 'results.json'\nr = load(open(p)) if exists(p) else []\ndump(r, open(p, 'w'))",
            Some("--include results.json"),
        ),
        (
            "p = 'results.json'\ndump(r, open(p, 'w'))\nload(open(p))",
            None,
        ),
        ("datetime.fromtimestamp(row.time).hour", Some("--env TZ")),
        ("iter_modules(['more'])", Some("--include more/mine.py")),
        (
            "results = 'photos'\nload(results)",
            Some("--include photos"),
        ),
        ("SITES = ['photos']", Some("--include photos")),
        ("print(counts[0]['photos'])", None),
        ("results = 'photos'\nsave(model, results)", None),
    ] {
        let files = [
            ("t.py", code),
            (".gitignore", "mine.py\n*.json\n*.db"),
            ("plugins/__init__.py", ""),
            ("plugins/mine.py", "1"),
            ("results.json", "[]"),
            ("study.db", "1"),
            ("w01.json", "1"),
            ("more/a.py", ""),
            ("more/mine.py", "1"),
            ("photos/a.json", "1"),
            ("outputs/folds.json", "[]"),
        ];
        let said = ran(
            &node,
            &checkout(&lab, &files),
            "--env-mode none python3 t.py",
            &[("TZ", "JST-9")],
        )
        .said;
        assert!(
            expected.map_or(!said.contains("warning"), |text| said.contains(text)),
            "{code}: {said}"
        );
    }
}

#[test]
fn a_job_that_starts_its_own_database_says_so_and_show_lists_what_it_lacked() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let files = [
        (".gitignore", "*.db\nresults\n"),
        (
            "t.sh",
            "n=stu; echo 2 >>${n}dy.db; mkdir -p results; echo 2 >>results/all.txt",
        ),
        ("study.db", "1"),
        ("results/all.txt", "1"),
        ("../other/a", ""),
    ];
    let id = ran(&node, &checkout(&lab, &files), "sh t.sh", &[]).id;
    let page = node.muster(&["show", &id]).success();
    for text in [
        "created its own study.db,",
        "not submitted results, study.db\n",
    ] {
        assert!(page.contains(text), "{page}");
    }
}

#[test]
fn an_input_that_was_looked_for_before_its_directory_existed_is_noticed() {
    let Some(lab) = lab() else { return };
    let node = lab.one();
    let files = [
        (".gitignore", "saved\nout\n"),
        (
            "t.sh",
            "test -f saved/$1-dataloader.pth; mkdir saved out; touch out/vocab.txt",
        ),
        ("saved/a-dataloader.pth", "1"),
        ("out/vocab.txt", "1"),
    ];
    let id = ran(&node, &checkout(&lab, &files), "sh t.sh a", &[]).id;
    let log = node.muster(&["logs", &id]).err;
    assert!(log.contains("created its own saved, which"), "{log}");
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
fn the_settings_of_a_library_in_the_home_directory_are_named_unless_they_are_its_defaults() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.py", "if False:\n    import keras\n")]);
    let home = lab.path().join("home");
    std::fs::create_dir_all(home.join(".keras")).unwrap();
    std::fs::write(home.join(".theanorc"), "floatX = float64").unwrap();
    for (precision, is_named) in [("float32", false), ("float64", true)] {
        let settings = serde_json::json!({"floatx": precision, "epsilon": "1e-07", "backend": "tensorflow", "image_data_format": "channels_last"});
        std::fs::write(home.join(".keras/keras.json"), settings.to_string()).unwrap();
        let variables = [("HOME", home.to_str().unwrap())];
        let said = ran(&node, &root, "--env-mode none python3 t.py", &variables).said;
        assert_eq!(said.contains("~/.keras/keras.json"), is_named, "{said}");
        assert!(!said.contains("theano"), "{said}");
    }
}
