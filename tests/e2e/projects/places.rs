//! The many ways in which code names an input.

use super::{checkout, ran};
use crate::harness::Lab;

const PLACES: &[(&str, &str)] = &[
    (".gitignore", ".env\nlocal.yaml\nlogs\ncorpus\ndata/*.csv\n"),
    ("corpus/a.txt", "a"),
    ("bare.sh", "true --texts corpus"),
    ("submit", "srun python3 -u -m by_name"),
    ("data/README", ""),
    ("data/lab_results.csv", "1"),
    ("listing.py", "import os; os.listdir('data')"),
    ("../scans/a.csv", "1"),
    ("logs/old.log", ""),
    (
        "paths.py",
        "import os\nROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))",
    ),
    (
        "anchor.py",
        "import os\nfrom paths import ROOT\nos.path.join(ROOT, 'scans', '*.csv')",
    ),
    (
        "search.py",
        "import sys\nsys.path.insert(0, 'lib')\nimport helper",
    ),
    (
        "by_name.py",
        "import importlib\nimportlib.import_module('lib.helper')",
    ),
    ("lib/helper.py", "import os\nos.getenv('STUDY_FOLD')"),
    ("option.py", "dict(envvar='STUDY_FOLD')"),
    ("exp/train.py", "import os; os.path.exists('local.yaml')"),
    ("exp/local.yaml", "a: 1"),
    ("cd.sh", "cd exp\npython3 train.py"),
    ("here.sh", "true --data ${SLURM_SUBMIT_DIR:-$PWD}/../scans"),
    (
        "up8.py",
        "R = Path(__file__).parents[1]\n[Path(__file__).parent / 'a.csv', R / 'scans' / 'a.csv']",
    ),
    ("up9.py", "os.chdir('..')\nexists('scans/a.csv')"),
    (
        "constant.py",
        "BEST = 'logs/old.log'\njson.load(open(BEST))",
    ),
    (
        "rewritten.py",
        "BEST = 'logs/old.log'\nopen(BEST).read()\nopen(BEST, 'w')",
    ),
    ("joined.py", "best = join('logs', 'old.log')\nload(best)"),
    (
        "default.py",
        "add('--best-of', default='logs/old.log')\nload(args.best_of)",
    ),
    (
        "equals.py",
        "run(['python', 'a.py', '--config=exp/local.yaml'])",
    ),
    ("comma.py", "FILES = 'base.json,exp/local.yaml'"),
    ("conf/comma.yaml", "files: base.json,exp/local.yaml"),
    ("comma.sh", "true --files base.json,exp/local.yaml"),
    (
        "decoupled.py",
        "import decouple\ndecouple.config('STUDY_FOLD')",
    ),
    (
        "exp/prior.py",
        "HERE = dirname(__file__)\nlog_prior = join(HERE, 'local.yaml')\nload(log_prior)",
    ),
    (
        "up7.py",
        "R = Path(__file__).parents[1]\nf(R / 'scans', dirname(__file__))",
    ),
    (
        "settings.py",
        "import os\nopen(os.path.join('conf', 'a.json'))",
    ),
    ("conf/a.json", r#"{"rate":1,"scans":"../scans"}"#),
    ("conf/list.yaml", "train:\n  - ../scans\n"),
    ("conf/list.toml", "train = ['none', '../scans']\n"),
    (
        "cells.ipynb",
        r#"{"cells": [{"cell_type": "code", "source": ["import os\n", "os.listdir(\"../scans\")"]}]}"#,
    ),
    (
        "tool",
        "#!/usr/bin/env python3\nimport os\nos.listdir('../scans')",
    ),
    ("arguments.txt", "--data\n../scans\n"),
    (
        "up1.py",
        "R = Path(__file__).parent\nB: Path = R.parent\nB / 'scans'",
    ),
    ("up2.py", "Path.cwd().parent / 'scans' / 'a.csv'"),
    (
        "up3.py",
        "H = dirname(__file__)\njoin(H, os.pardir, 'scans')",
    ),
    ("up4.py", "H = dirname(__file__)\njoin(dirname(H), 'scans')"),
    ("up5.py", "H = dirname(__file__)\nf'{H}/../scans/{n}.csv'"),
    ("up6.py", "open(os.getcwd() + '/exp/local.yaml')"),
    ("above.py", "Path.cwd().parent.glob('sc*/*.csv')"),
    (
        "top.py",
        "UP = Path(__file__).parents[1]\nUP.glob('*/a.csv')",
    ),
    ("call.py", "train('exp/local.yaml', log_every=10)"),
    ("default.sh", "CFG=\"${1:-exp/local.yaml}\""),
    (
        "lib/go.sh",
        "R=\"$(cd \"$(dirname \"$0\")/..\" && pwd)\"\ncat \"$R/exp/local.yaml\"",
    ),
    ("conf/anchor.yaml", "scans: &root ../scans"),
    ("conf/env.yaml", "scans: ${oc.env:NO_SUCH,../scans}"),
    ("shards.py", "glob('data/lab_?esults.csv')"),
    ("study.py", "dict(storage='sqlite:///exp/local.yaml?x=1')"),
    ("conf/study.yaml", "storage: sqlite:///exp/local.yaml"),
    ("conf/model.gin", "load.path = '../scans'"),
    (
        "system.py",
        "import os\nos.system('cd . && python3 option.py --seed 1')",
    ),
    ("module.py", "run([sys.executable,\n'-m',\n'lib.helper'])"),
    ("entry.py", "instantiate('lib.helper.Model')"),
    ("runner.py", "runpy.run_module('option')"),
    ("corpus/w2v.bin", "1"),
    ("vectors.py", "VECTORS = 'corpus/w2v.bin'"),
    ("logs/pretrained.pth", "1"),
    ("logs/all.csv", "1"),
    ("conf/t.config", "train_dir=corpus"),
    ("conf/lego.txt", "datadir = ./corpus"),
    ("conf/t.args", "--texts corpus"),
    ("separator.py", "root = '..' + os.sep + 'scans'"),
    ("append.py", "open('logs/all.csv', 'a').write(row)"),
    ("logs/results.txt", "1"),
    ("summary.py", "open('logs/results.txt', 'a').write(row)"),
    ("weights.py", "START = 'logs/pretrained.pth'"),
    ("conf/paths.yaml", "raw: ${paths.root}/../scans"),
    ("predict.py", "MODELS = 'logs'"),
    ("score.py", "OUT = 'logs'\ntorch.load(newest(OUT))"),
    (
        "fit.py",
        "OUT = 'logs'\ntorch.load(newest(OUT))\nmodel.fit()",
    ),
    (".env", "SITE=a"),
    ("../dataset/a.csv", "1"),
    (
        "cached.py",
        "R = Path(__file__).parents[1]\n(R / 'dataset').glob('*')\n(R / 'dataset' / 'c.cache').write_text('')",
    ),
    ("back.py", "glob('../code/sites/*')"),
    ("named.py", "name = Path.cwd().name"),
    ("fold.py", "fold = Path(__file__).resolve().parent.name"),
    ("root.py", "ROOT = Path(__file__).parent\nfold = ROOT.name"),
    ("sites/a.yaml", "texts: corpus"),
    ("every.py", "glob.glob('sites/*.yaml')"),
    ("each.py", "Path('sites').glob('*.yaml')"),
    ("all.py", "os.listdir('sites')"),
    ("every.sh", "for site in sites/*.yaml; do true $site; done"),
    ("rooted.py", "import rootutils"),
    ("site_of.py", "import os\nos.getenv('SITE')"),
    ("suffix.py", "load('data/lab_' + kind + '.csv')"),
    ("exp/.env", "RATE=1"),
    ("far.py", "listdir('../../far')"),
    ("../../far/a.csv", "1"),
    ("exp/deep/train.py", "load_dotenv()"),
    ("launch.py", "command = f'python3 -u anchor.py --seed {1}'"),
];

/// Commands, and a part of the warning that each gets.
const WARNINGS: &[(&str, &str)] = &[
    ("python3 anchor.py", "--include ../scans`"),
    ("python3 cached.py", "--include ../dataset`"),
    ("python3 back.py", "the name of the checkout"),
    ("python3 named.py", "the name of the checkout"),
    ("python3 fold.py", "the name of the checkout"),
    ("python3 root.py", "the name of the checkout"),
    ("python3 every.py", "--include corpus`"),
    ("python3 each.py", "--include corpus`"),
    ("python3 all.py", "--include corpus`"),
    ("sh every.sh", "--include corpus`"),
    ("python3 search.py", "--env STUDY_FOLD`"),
    ("python3 by_name.py", "--env STUDY_FOLD`"),
    ("python3 option.py", "--env STUDY_FOLD`"),
    ("python3 system.py", "--env STUDY_FOLD`"),
    ("python3 module.py", "--env STUDY_FOLD`"),
    ("python3 entry.py", "--env STUDY_FOLD`"),
    ("python3 runner.py", "--env STUDY_FOLD`"),
    ("python3 exp/deep/train.py", "--include exp/.env`"),
    ("python3 far.py", "../../far, which is more than one level"),
    ("python3 vectors.py", "--include corpus/w2v.bin`"),
    (
        "--output logs python3 weights.py",
        "--include logs/pretrained.pth`",
    ),
    ("true conf/t.config", "--include corpus`"),
    ("true --config conf/lego.txt", "--include corpus`"),
    ("true --flagfile=conf/t.args", "--include corpus`"),
    ("python3 separator.py", "--include ../scans`"),
    ("python3 append.py", "--include logs/all.csv`"),
    ("python3 summary.py", "--include logs/results.txt`"),
    ("python3 weights.py", "--include logs/pretrained.pth`"),
    ("true conf/paths.yaml", "--include ../scans`"),
    ("python3 predict.py", "--include logs`"),
    ("python3 score.py", "--include logs`"),
    (
        "python3 rooted.py",
        "--include .env`; that stores any credentials",
    ),
    ("python3 site_of.py", "--include .env`"),
    ("python3 suffix.py", "--include data/lab_results.csv`"),
    ("python3 launch.py", "--include ../scans`"),
    ("python3 settings.py", "--include ../scans`"),
    ("true conf/list.yaml", "--include ../scans`"),
    ("--param c=list true conf/{c}.toml", "--include ../scans`"),
    ("cells.ipynb", "--include ../scans`"),
    ("python3 ./tool", "--include ../scans`"),
    ("sh cd.sh", "--include exp"),
    ("sh here.sh", "--include ../scans`"),
    ("python3 up7.py", "--include ../scans`"),
    ("python3 up8.py", "--include ../scans`"),
    ("python3 up9.py", "--include ../scans`"),
    ("python3 joined.py", "--include logs/old.log`"),
    ("python3 default.py", "--include logs/old.log`"),
    ("python3 equals.py", "--include exp/local.yaml`"),
    ("python3 comma.py", "--include exp/local.yaml`"),
    ("true conf/comma.yaml", "--include exp/local.yaml`"),
    ("sh comma.sh", "--include exp/local.yaml`"),
    ("python3 decoupled.py", "--env STUDY_FOLD`"),
    ("python3 exp/prior.py", "--include exp/local.yaml`"),
    ("python3 constant.py", "--include logs/old.log`"),
    ("python3 fit.py --load 1", "--include logs`"),
    ("python3 fit.py --resume --seed 2", "--include logs`"),
    ("bash submit", "--env STUDY_FOLD`"),
    ("true --train data/*.csv", "--include data/lab_results.csv`"),
    ("true cfg=[conf/list.yaml,exp/local.yaml]", "exp/local.yaml"),
    (
        "--param c=local true exp/{c}.yaml",
        "--include exp/local.yaml`",
    ),
    ("true */*.csv", "--include data/lab_results.csv`"),
    ("sh bare.sh", "--include corpus`"),
    ("python3 listing.py", "--include data/lab_results.csv`"),
    ("true @arguments.txt", "--include ../scans`"),
    ("python3 up1.py", "--include ../scans`"),
    ("python3 up2.py", "--include ../scans`"),
    ("python3 up3.py", "--include ../scans`"),
    ("python3 up4.py", "--include ../scans`"),
    ("python3 up5.py", "--include ../scans`"),
    ("python3 above.py", "--include ../scans"),
    ("python3 top.py", "--include ../dataset"),
    ("python3 up6.py", "--include exp/local.yaml`"),
    ("python3 call.py", "--include exp/local.yaml`"),
    ("sh default.sh", "--include exp/local.yaml`"),
    ("sh lib/go.sh", "--include exp/local.yaml`"),
    ("true conf/anchor.yaml", "--include ../scans`"),
    ("true conf/env.yaml", "--include ../scans`"),
    ("python3 shards.py", "--include data/lab_results.csv`"),
    ("python3 study.py", "--include exp/local.yaml`"),
    ("true conf/study.yaml", "--include exp/local.yaml`"),
    ("true sqlite:///exp/local.yaml", "--include exp/local.yaml`"),
    ("true conf/model.gin", "--include ../scans`"),
];

#[test]
fn inputs_are_named_wherever_the_code_looks_for_them() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, PLACES);
    for (line, expected) in WARNINGS {
        // Otherwise the notebook would have the node download this machine's IPython.
        let line = format!("--env-mode none {line}");
        let said = ran(&node, &root, &line, &[("STUDY_FOLD", "3")]).said;
        assert!(said.contains(expected), "{line}: {said}");
    }
    for script in ["fit.py", "fit.py --load 0", "rewritten.py"] {
        let said = ran(
            &node,
            &root,
            &format!("--env-mode none python3 {script}"),
            &[],
        )
        .said;
        assert!(!said.contains("warning"), "{said}");
    }
}

#[test]
fn a_word_of_a_script_counts_whatever_operator_touches_it() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, PLACES);
    let (file, variable) = ("--include exp/local.yaml`", "--env STUDY_FOLD`");
    for (script, expected) in [
        ("$(sed -n 1p exp/local.yaml)", file),
        ("(cd lib && python3 helper.py)", variable),
        ("R=$(python3 option.py)", variable),
        ("R=`python3 option.py`", variable),
        ("python3 option.py>log", variable),
        ("python3 option.py&", variable),
        ("python3 option.py|cat", variable),
        ("cat <exp/local.yaml", file),
        ("python3 - <<'END'\nimport option\nEND", variable),
        ("python3 -c 'import option'", variable),
        ("python3 -c \"\nimport option\n\"", variable),
        ("true $(pwd)/exp/local.yaml", file),
    ] {
        std::fs::write(root.join("job.sh"), script).unwrap();
        let shell = [("STUDY_FOLD", "3")];
        let said = ran(&node, &root, "--env-mode none sh job.sh", &shell).said;
        assert!(said.contains(expected), "{script}: {said}");
    }
}

#[test]
fn variables_are_named_also_if_a_prefix_or_a_settings_class_selects_them() {
    let lab = Lab::new();
    let node = lab.one();
    let cases = [
        (
            "class S(BaseSettings):\n    study_fold: int = 0\n\nother: int = 1",
            "STUDY_FOLD",
        ),
        (
            "class S(BaseSettings):\n    study_fold: int = Field(0, alias='OTHER')",
            "OTHER --env STUDY_FOLD",
        ),
        (
            "class S(BaseSettings):\n    model_config = dict(env_prefix='study_')\n    fold: int\n    other: int",
            "STUDY_FOLD",
        ),
        ("Dynaconf(envvar_prefix=\"STUDY\")", "STUDY_FOLD"),
        ("parser.add('--other', env_var='OTHER')", "OTHER"),
        ("ArgParser(auto_env_var_prefix='study_')", "STUDY_FOLD"),
        ("ArgumentParser(default_env=True)", "TRAIN_FOLD"),
        (
            "LightningCLI(parser_kwargs={'default_env': True})",
            "PL_FOLD",
        ),
        ("environ.config(prefix='STUDY')", "STUDY_FOLD"),
        ("import ast  # a study of folds", ""),
        ("command({'auto_envvar_prefix': 'STUDY'})", "STUDY_FOLD"),
        ("options['auto_envvar_prefix'] = 'STUDY'", "STUDY_FOLD"),
        ("os.getenv(f'STUDY_{name.upper()}')", "STUDY_FOLD"),
        (
            "[name for name in os.environ if name.startswith('STUDY_')]",
            "STUDY_FOLD",
        ),
        (
            "class S(Base):\n    study_fold: int = 0\n    name = 'STUDY_'",
            "",
        ),
    ];
    for (script, expected) in cases {
        let root = checkout(&lab, &[("train.py", script)]);
        let shell = ["STUDY_FOLD", "OTHER", "TRAIN_FOLD", "PL_FOLD"].map(|name| (name, "3"));
        let said = ran(&node, &root, "true train.py", &shell).said;
        let options = said.split("`--env ").nth(1).unwrap_or_default();
        assert_eq!(options.split('`').next(), Some(expected), "{script}");
    }
}

#[test]
fn the_job_has_an_ignored_directory_that_the_code_writes_into_and_does_not_make() {
    let lab = Lab::new();
    let node = lab.one();
    let listing = "\nprint(glob.glob('*/'), glob.glob('*/*'))";
    for (script, expected) in [
        (
            "open(f'models/{1}.pkl', 'w')",
            "['models/'] ['models/1.pkl']",
        ),
        ("open('models/a/b.pkl', 'w')", "['models/'] ['models/a']"),
        (
            "open(os.path.join('runs', 'b.pkl'), 'w')",
            "['runs/'] ['runs/b.pkl']",
        ),
        (
            "OUT = 'runs'\nopen(OUT + '/b.pkl', 'w')",
            "['runs/'] ['runs/b.pkl']",
        ),
        (
            "OUT = 'runs'\nos.path.exists(__file__)\nopen(OUT + '/b.pkl', 'w')",
            "['runs/'] ['runs/b.pkl']",
        ),
        ("os.system('sh log.sh')", "['runs/'] ['runs/a.log']"),
        (
            "os.makedirs('runs', exist_ok=True)\nOUT = 'models'\nopen(OUT + '/b.pkl', 'w'); os.rmdir('runs')",
            "['models/'] ['models/b.pkl']",
        ),
        ("OUT = 'runs'\nif os.path.exists(OUT): exit()", "[] []"),
        (
            "D = 'models'\nif os.path.exists(D): open('models/b.pkl', 'w')",
            "[] []",
        ),
        ("if os.path.isdir('runs'): open('runs/b.pkl', 'w')", "[] []"),
    ] {
        let script = format!("import glob, os\n{script}{listing}");
        let files = [
            (".gitignore", "*.pkl"),
            ("models/a/old.pkl", "1"),
            ("runs/old.pkl", "1"),
            ("log.sh", "true > runs/a.log"),
            ("train.py", &script),
        ];
        let job = ran(
            &node,
            &checkout(&lab, &files),
            "--env-mode none python3 train.py",
            &[],
        );
        assert_eq!(job.log.trim(), expected, "{script}{}", job.said);
    }
}

#[test]
fn a_submitted_link_to_an_ignored_file_is_named_and_can_be_included() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        (".gitignore", "local"),
        ("local/rate.txt", "0.25"),
        ("train.py", "print(open('rate.txt').read())"),
    ];
    let root = checkout(&lab, &files);
    std::os::unix::fs::symlink("local/rate.txt", root.join("rate.txt")).unwrap();
    let said = ran(&node, &root, "--env-mode none python3 train.py", &[]).said;
    assert!(said.contains("--include rate.txt`"), "{said}");
    let said = ran(
        &node,
        &root,
        "--env-mode none python3 train.py rate.txt",
        &[],
    )
    .said;
    assert_eq!(said.matches("warning").count(), 1, "{said}");
    for path in ["rate.txt", "local/rate.txt"] {
        let job = ran(
            &node,
            &root,
            &format!("--env-mode none --include {path} python3 train.py"),
            &[],
        );
        assert_eq!(job.log, "0.25\n");
        assert!(!job.said.contains("warning"), "{}", job.said);
    }
}

#[test]
fn telemetry_that_the_shell_switches_off_is_off_in_the_job() {
    let lab = Lab::new();
    let (node, root) = (lab.one(), checkout(&lab, &[("notes.txt", "")]));
    let job = ran(&node, &root, "env", &[("DO_NOT_TRACK", "yes")]);
    assert!(job.log.contains("DO_NOT_TRACK=yes"), "{}", job.log);
}

#[test]
fn a_results_directory_is_kept_and_a_model_in_a_cache_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "for file in .git/best.pt .cache/best.pt .cache/emb.npy store/CACHEDIR.TAG store/model.pt store/plot.png node_modules/results.csv node_modules/a/a.json ~/.cache/study/last.pt ~/.cache/torch/hub/checkpoints/resnet-f37072fd.pth ~/.cache/torch/hub/checkpoints/finetuned.pth $TMPDIR/results/trees.json \
$TMPDIR/results/0/.hydra/config.yaml $TMPDIR/lgb_model.txt $TMPDIR/flow/m.pt $TMPDIR/flow/figures/1.jpg
do mkdir -p $(dirname $file); echo w >$file; done; stat -Lc %a data/labels.csv";
    let files = [
        ("train.sh", script),
        (".gitignore", "data"),
        ("data/labels.csv", "1"),
    ];
    let job = ran(
        &node,
        &checkout(&lab, &files),
        "--include data sh train.sh",
        &[],
    );
    assert!(job.log.starts_with('6'), "it is writable: {}", job.log);
    let listed = node.muster(&["get", &job.id, "--list"]).success();
    for text in [
        "not kept: .cache/best.pt, .cache/emb.npy (",
        "not kept: store/model.pt, store/plot.png (",
        "not kept: node_modules/results.csv (",
        "not kept: .git/best.pt (",
        "not kept: ~/.cache/study/last.pt, ~/.cache/torch/hub/checkpoints/finetuned.pth (",
        "@tmp/results/trees.json",
        "@tmp/flow/figures/1.jpg",
        "@tmp/lgb_model.txt",
        "@tmp/results/0/.hydra/config.yaml",
    ] {
        assert!(listed.contains(text), "{listed}");
    }
    assert!(!listed.contains("labels"), "{listed}");
}

#[test]
fn results_among_scratch_files_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "cd $TMPDIR; for f in train.log ckpt_10 .app/a.npy .app/results.json tmp_run/scores.csv tmp/a.out tmp/a.py .app/state .local/site-packages/a.pth
do mkdir -p $(dirname $f); echo 1 > $f; done; seq 99 > policy";
    let job = ran(&node, &checkout(&lab, &[("t.sh", script)]), "sh t.sh", &[]);
    let page = node.muster(&["show", &job.id]).success();
    let names = " .app/a.npy, .app/results.json, .app/state, ckpt_10, policy, tmp/a.out, tmp/a.py, tmp_run/scores.csv, train.log (";
    assert!(page.contains(names), "{page}");
}

#[test]
fn a_temporary_home_is_apart_from_tmp_and_logs_in_both_give_curves() {
    let lab = Lab::new();
    let mut node = lab.machine("a");
    node.variables
        .push(("HOME".to_owned(), "/nonexistent".to_owned()));
    node.up(&[]);
    let script = r"mkdir ~/fit; echo w >~/fit/best.pt; rm -rf ${TMPDIR:?}/fit; mkdir $TMPDIR/fit
printf 'epoch,loss\n1,0.25\n' >~/fit/log.csv; printf 'epoch,auc\n1,0.75\n' >$TMPDIR/fit/log.csv";
    let job = ran(&node, &checkout(&lab, &[("t.sh", script)]), "sh t.sh", &[]);
    let model = node.muster(&["get", &job.id, "@home/fit/best.pt", "--to", "-"]);
    assert_eq!(model.success(), "w\n");
    for (name, value) in [("loss", "0.25"), ("auc", "0.75")] {
        let curve = node.muster(&["metrics", &job.id, name]).success();
        assert!(curve.contains(value), "{curve}");
    }
}

#[test]
fn a_model_is_kept_that_the_code_saves_in_an_existing_directory_beside_the_checkout() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "open('../study/a/best.pt', 'w').write('new')";
    let root = checkout(&lab, &[("../study/a/best.pt", "old"), ("t.py", script)]);
    let job = ran(&node, &root, "--env-mode none python3 t.py", &[]);
    assert!(!job.said.contains("warning"), "{}", job.said);
    let model = node.muster(&["get", &job.id, "@tmp/study/a/best.pt", "--to", "-"]);
    assert_eq!(model.success(), "new");
}

#[test]
fn a_checkpoint_is_named_if_the_code_loads_it_whenever_it_exists() {
    let lab = Lab::new();
    let node = lab.one();
    for (load, is_named) in [
        ("if exists(path):\n    torch.load(path)", true),
        ("if exists('out/last.pt'): open('out/last.pt').read()", true),
        ("if args.again:\n  if exists(path): torch.load(path)", false),
        ("torch.load(path)", false),
        (
            "try:\n  torch.load(path)\nexcept OSError:\n  start = 0",
            true,
        ),
        ("if args.again:\n  try:\n    torch.load(path)", false),
    ] {
        let script = format!("path = join('out', name)\n{load}\nsave(model, 'out/last.pt')");
        let root = checkout(
            &lab,
            &[
                (".gitignore", "out"),
                ("out/last.pt", "w"),
                ("fit.py", &script),
            ],
        );
        let said = ran(&node, &root, "true fit.py", &[]).said;
        assert_eq!(said.contains("--include out"), is_named, "{load}: {said}");
    }
}

#[test]
fn the_job_has_the_directory_of_a_new_file_that_an_argument_names_beside_the_checkout() {
    let lab = Lab::new();
    let root = checkout(
        &lab,
        &[("../res/old.txt", ""), ("t.sh", "echo 1 >$2 && cat $2")],
    );
    assert_eq!(
        ran(&lab.one(), &root, "sh t.sh --to ../res/p.csv", &[]).log,
        "1\n"
    );
}
