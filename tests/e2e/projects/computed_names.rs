//! Inputs whose names are partly computed, or stand only in the command.

use service::view::SubmitReply;

use super::{checkout, ran};
use crate::harness::Lab;

#[test]
fn a_variable_behind_a_computed_name_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        ("configs/small.yaml", "lr: ${oc.env:STUDY_LR,0.1}"),
        ("scripts/small.env", "RATE=${STUDY_LR:-0.1}"),
        ("chosen.py", "name = 'small'\nopen(f'configs/{name}.yaml')"),
        (
            "suffix.py",
            "import os\nname = 'x'\nos.getenv(f'{name}_LR')",
        ),
        (
            "parts.py",
            "import os, sys\nfor field in ['lr']:\n    key = '_'.join([sys.argv[1], field])\n    os.getenv(key)",
        ),
        (
            "alias.py",
            "from os import environ as E\nE.get('study_lr'.upper())",
        ),
        (
            "lower.py",
            "import os\nstudy_lr = 0.1\n[key for key in os.environ if key.lower() in globals()]",
        ),
        (
            "parser.py",
            "import configparser, os\nconfigparser.ConfigParser(os.environ).defaults().get('study_lr')",
        ),
        (
            "fields.py",
            "import os\nSTUDY_LR = 0.1\n[key for key, _ in os.environ.items() if key in globals()]",
        ),
        ("study.py", "dict(lr=0.1, default_env=True)"),
        ("t.sh", ". \"scripts/$1.env\""),
    ];
    let root = checkout(&lab, &files);
    for line in [
        "python3 chosen.py",
        "python3 suffix.py",
        "python3 parts.py study",
        "python3 alias.py",
        "python3 lower.py",
        "python3 parser.py",
        "python3 fields.py",
        "python3 study.py",
        "sh t.sh small",
        "python3 -c __import__('os').getenv('STUDY_LR')",
    ] {
        let said = ran(&node, &root, line, &[("STUDY_LR", "0.4")]).said;
        assert!(said.contains("`--env STUDY_LR`"), "{line}: {said}");
    }
}

#[test]
fn a_variable_that_is_named_in_settings_or_configures_python_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        ("y.yaml", "lr: 0.1"),
        (
            "keys.py",
            "import os\n[os.getenv(line[:2]) for line in open('y.yaml')]",
        ),
        (
            "whole.py",
            "import os, string\nstring.Template(open('y.yaml').read()).safe_substitute(os.environ)",
        ),
        ("plain.py", "import os\nlr = os.getenv('OTHER')"),
    ];
    let root = checkout(&lab, &files);
    let shell = [
        ("lr", "0.4"),
        ("PYTHONWARNINGS", "ignore"),
        ("PYTHONSTARTUP", "x"),
    ];
    for (line, options) in [
        ("python3 keys.py", "`--env PYTHONWARNINGS --env lr`"),
        ("python3 whole.py", "`--env PYTHONWARNINGS --env lr`"),
        ("python3 plain.py", "`--env PYTHONWARNINGS`"),
    ] {
        let said = ran(&node, &root, line, &shell).said;
        assert!(said.contains(options), "{line}: {said}");
    }
}

#[test]
fn an_ignored_sample_in_a_listed_start_directory_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "import os\nprint([name for name in os.listdir('.') if name.startswith('site_')])";
    let files = [
        (".gitignore", "site_b.csv"),
        ("site_a.csv", ""),
        ("site_b.csv", ""),
        ("t.py", script),
    ];
    let said = ran(&node, &checkout(&lab, &files), "python3 t.py", &[]).said;
    assert!(said.contains("`--include site_b.csv`"), "{said}");
}

#[test]
fn a_directory_that_the_code_lists_is_an_input_whatever_the_names() {
    let lab = Lab::new();
    let node = lab.one();
    for (line, option) in [
        (
            "results = glob.glob('../testset/*.txt')",
            "--include ../testset",
        ),
        ("label_out = glob.glob('photos/*/*')", "--include photos"),
        ("HELD_OUT = 'photos'", "--include photos"),
        ("ImageFolder('outputs')", "--include outputs"),
        ("list(Path('outputs').rglob('*.*'))", "--include outputs"),
    ] {
        let files = [
            (".gitignore", "*.png"),
            ("../testset/a.txt", ""),
            ("photos/cat/a.jpg", ""),
            ("photos/cat/b.png", ""),
            ("outputs/cat/a.jpg", ""),
            ("outputs/cat/b.png", ""),
            ("t.py", line),
        ];
        let said = ran(&node, &checkout(&lab, &files), "python3 t.py", &[]).said;
        assert!(said.contains(option), "{line}: {said}");
    }
}

#[test]
fn two_names_of_one_temporary_file_in_the_command_get_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "")]);
    let said = ran(&node, &root, "sh t.sh /tmp/m.pt /var/tmp/m.pt", &[]).said;
    assert!(said.contains("can be the same path"), "{said}");
}

#[test]
fn a_name_in_the_temporary_directory_and_above_the_checkout_gets_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    for (line, is_warned) in [
        ("join(tempfile.gettempdir(), 'results', 'a')", true),
        ("Path(gettempdir()) / \"results\"", true),
        ("f'{os.environ[\"TMPDIR\"]}/results'", true),
        ("join(tempfile.gettempdir(), 'other')", false),
    ] {
        let root = checkout(&lab, &[("t.py", line)]);
        let said = ran(&node, &root, "true t.py ../results", &[]).said;
        assert_eq!(said.contains("the same path"), is_warned, "{line}: {said}");
    }
}

#[test]
fn variables_are_named_however_the_code_that_reads_them_is_reached() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        ("exp/fit.py", "import os\nos.getenv('FOLD')"),
        ("exp/Makefile", "all:\n\tpython3 fit.py"),
        ("exp.mk", "all:\n\tpython3 exp/fit.py"),
        ("Makefile", "include exp.mk"),
        ("test.mk", "ifdef FOLD\nendif\nall:"),
        ("list.sh", "head -1 commands.txt | bash"),
        ("name.sh", "python3 exp/$1.py"),
        ("module.py", "import_module('exp.' + name)"),
        ("exec.py", "exec(open(name).read())"),
        ("hocon.py", "parse_file('app.conf')"),
        ("app.conf", "lr = ${?FOLD}"),
        ("template.py", "expandvars(open('paths.txt').read())"),
        ("paths.txt", "data/$FOLD"),
        ("plain.sh", "echo FOLD 1\npython3 plain.py $1"),
        ("plain.py", "import_module('json')\nmodel.eval()"),
    ];
    let root = checkout(&lab, &files);
    for number in 0..300 {
        std::fs::write(root.join(format!("exp/a{number}.py")), "").unwrap();
    }
    let scripts = "list.sh name.sh module.py exec.py hocon.py template.py plain.sh".split(' ');
    let makes = ["make", "make -f exp.mk", "make -sCexp", "make -ftest.mk"];
    for line in scripts
        .map(|name| format!("true {name}"))
        .chain(makes.map(str::to_owned))
    {
        let line = format!("--env-mode none {line}");
        let said = ran(&node, &root, &line, &[("FOLD", "2")]).said;
        let is_named = said.contains("--env FOLD");
        assert_eq!(is_named, !line.contains("plain"), "{line}: {said}");
    }
}

#[test]
fn variables_are_named_whatever_the_language_or_the_start_of_the_code() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        ("a.pl", "print $ENV{FOLD};"),
        ("a.awk", "BEGIN { print ENVIRON[\"FOLD\"] }"),
        ("a.js", "console.log(process.env.FOLD)"),
        ("a.R", "source('b.R')"),
        ("b.R", "Sys.getenv(\"FOLD\")"),
        ("a.jl", "get(ENV, \"FOLD\", 1)"),
        ("a.rb", "ENV.fetch('FOLD', 1)"),
        ("perl.py", "os.system('perl a.pl')"),
        ("fit/__main__.py", "import os\nos.getenv('FOLD')"),
        ("exec.py", "eval(open('conf.inc').read())"),
        ("conf.inc", "os.getenv('FOLD')"),
        ("loop.sh", "for f in *.py; do python3 \"$f\"; done"),
        ("spec.py", "spec_from_file_location(name, path)"),
        ("plain.lua", "FOLD = 1"),
    ];
    let root = checkout(&lab, &files);
    let scripts =
        "a.pl a.awk a.js a.R a.jl a.rb perl.py exec.py loop.sh spec.py plain.lua".split(' ');
    for line in scripts.chain(["python3 fit", "xargs -a commands"]) {
        let line = format!("--env-mode none true {line}");
        let said = ran(&node, &root, &line, &[("FOLD", "2")]).said;
        let is_named = said.contains("--env FOLD");
        assert_eq!(is_named, !line.contains("plain"), "{line}: {said}");
    }
}

#[test]
fn show_lists_what_any_submitted_code_names_and_the_job_lacks() {
    let lab = Lab::new();
    let node = lab.one();
    let files = [
        ("t.py", "save('../results/best.json')\nos.system('sh t.sh')"),
        ("t.sh", "true 2>/dev/null"),
        ("other.py", "os.getenv('FOLD'), os.environ['HOME']"),
        ("other.sh", "echo ${RATE:-1} $ABSENT"),
        ("README.md", "echo $UNUSED"),
        ("../results/best.json", "1"),
        ("../private/a", "1"),
    ];
    let variables = [("FOLD", "1"), ("RATE", "2"), ("UNUSED", "3")];
    let line = "--env-mode none true t.py";
    let job = ran(&node, &checkout(&lab, &files), line, &variables);
    assert!(!job.said.contains("warning"), "{}", job.said);
    let clone: SubmitReply = node.ask(&["clone", &job.id, "--env", "RATE=2"]);
    for (id, names) in [(job.id, "$FOLD, $RATE"), (clone.id, "$FOLD")] {
        let page = node.muster(&["show", &id]).success();
        let line = format!("not submitted ../results, {names}\n");
        assert!(page.contains(&line), "{page}");
    }
}

#[test]
fn a_file_that_a_script_tests_for_is_an_input() {
    let lab = Lab::new();
    let node = lab.one();
    for (code, is_named) in [
        ("[ -f out/done_1 ] || touch out/done_1", true),
        (
            "if [[ ! -s \"out/done_$i\" ]]; then save out/done_1; fi",
            true,
        ),
        ("rm -f out/done_1; [ -f out/other ] || [ -d out ]", false),
    ] {
        let files = [(".gitignore", "out"), ("out/done_1", "1"), ("t.sh", code)];
        let said = ran(&node, &checkout(&lab, &files), "true t.sh", &[]).said;
        assert_eq!(said.contains("`--include out"), is_named, "{code}: {said}");
    }
}

#[test]
fn a_table_that_the_code_appends_to_is_an_input() {
    let lab = Lab::new();
    let node = lab.one();
    for (name, code, expected) in [
        ("t.sh", "echo 2 >> ../results/all.csv", "../results"),
        ("t.sh", "echo 2 | tee -a out/own.csv", "out"),
        (
            "t.sh",
            "T=../results/all.csv\necho 2 >>\"$T\"",
            "../results",
        ),
        ("t.sh", "echo 2 >>top.tsv", "top.tsv"),
        (
            "t.py",
            "path = join(args.save, 'all.csv')\nopen(path, 'a')",
            "../results",
        ),
        ("t.sh", "echo 2 > ../results/all.csv", ""),
        ("t.sh", "echo 2 >> out/log.txt", ""),
    ] {
        let files = [
            (".gitignore", "out\n*.tsv"),
            ("../results/all.csv", "1"),
            ("out/own.csv", "1"),
            ("out/log.txt", "1"),
            ("top.tsv", "1"),
            (name, code),
        ];
        let save = if name == "t.py" {
            " --save ../results"
        } else {
            ""
        };
        let line = format!("--env-mode none true {name}{save}");
        let said = ran(&node, &checkout(&lab, &files), &line, &[]).said;
        let is_named = said.contains(&format!("`--include {expected}"));
        assert_eq!(is_named, !expected.is_empty(), "{code}: {said}");
    }
}

#[test]
fn credentials_in_a_dotenv_file_that_git_does_not_ignore_get_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    for (text, ignored, is_warned) in [
        ("export HUB_TOKEN=abc123", "", true),
        ("HUB_TOKEN=abc123", ".env", false),
        ("HUB_TOKEN=\nRATE=1", "", false),
    ] {
        let root = checkout(&lab, &[(".env", text), (".gitignore", ignored)]);
        let said = ran(&node, &root, "true", &[]).said;
        assert_eq!(said.contains("HUB_TOKEN"), is_warned, "{said}");
        assert!(!said.contains("abc123"), "{said}");
    }
}

#[test]
fn other_untracked_files_with_credentials_get_a_warning() {
    let lab = Lab::new();
    let node = lab.one();
    let body = "abc123".repeat(11);
    let private_key = format!(r#"{{"a":"-----BEGIN PRIVATE KEY-----\n{body}\n"}}"#);
    let hub_token = format!("hf_{}", "aB".repeat(17));
    for (name, text, is_warned) in [
        (".env.production", "hub_token=abc123", true),
        ("conf/site.env", "DB=postgres://me:abc123@db/study", true),
        (".envrc", "export HUB_TOKEN=abc123", true),
        ("a.env", "DB_PASS=abc123", true),
        ("b.env", "OPENAI=sk-proj-abc123abc123abc123", true),
        (
            "c.env",
            "MODEL=resnet50\nDATA=/data/study/2027/scans/site_1",
            false,
        ),
        ("conf/secrets.yaml", "openai: abc123", true),
        (".pgpass", "db:5432:study:me:abc123", true),
        ("token.txt", "hf_abc123abc123abc123abc123", true),
        ("data/token.txt", "the\nand\nof", false),
        ("secrets.yaml", "hub:\n  api_key: abc123", true),
        ("kaggle.json", r#"{"username":"me","key":"abc123"}"#, true),
        (".netrc", "machine hub login me password abc123", true),
        (
            "id_ed25519",
            "-----BEGIN OPENSSH PRIVATE KEY-----\nabc123",
            true,
        ),
        (".env.example", "HUB_TOKEN=abc123", false),
        ("ca.pem", "-----BEGIN CERTIFICATE-----\nabc123", false),
        ("tokenizer.json", r#"{"pad_token":"abc123"}"#, false),
        ("secrets.pyi", "def token_hex(nbytes: int) -> str", false),
        ("secrets.py", "API_KEY = os.environ['API_KEY']", false),
        ("env.sh", "export HUB_TOKEN=abc123", true),
        (
            "clearml.conf",
            "api {\n\"secret_key\" = \"abc123\"\n}",
            true,
        ),
        ("study-4f2a.json", &private_key, true),
        ("hub", &hub_token, true),
        ("login.py", &format!("login('{hub_token}')"), true),
        (
            "rootkey.csv",
            &format!("ID,Key\nAKIA{},a", "B".repeat(16)),
            true,
        ),
        (
            "load.py",
            "hf_hub_download_with_a_name_as_long_as_a_token()",
            false,
        ),
        ("keys.py", "START = '-----BEGIN PRIVATE KEY-----'", false),
    ] {
        let root = checkout(&lab, &[(name, text)]);
        let said = ran(&node, &root, "true", &[]).said;
        assert_eq!(said.contains("others can"), is_warned, "{name}: {said}");
        assert!(!said.contains("abc123"), "{said}");
        std::fs::remove_file(root.join(name)).unwrap();
    }
}
