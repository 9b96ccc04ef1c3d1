//! Inputs from the submitter's shell and home: variables, libraries' settings and standard input.

use super::{checkout, ran};
use crate::harness::Lab;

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
fn code_that_reads_a_setting_of_git_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    for (name, line, is_named) in [
        ("t.sh", "set=$(git config --default v1 study.set)", true),
        (
            "t.py",
            "run(['git', 'config', 'study.set'], text=True)",
            true,
        ),
        ("t.sh", "git config user.name robot", false),
    ] {
        let root = checkout(&lab, &[(name, line)]);
        let said = ran(&node, &root, &format!("echo {name}"), &[]).said;
        assert_eq!(said.contains("git config"), is_named, "{line}: {said}");
    }
}

#[test]
fn a_job_with_fewer_threads_than_a_direct_run_says_so() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.py", "def fit():\n  import torch")]);
    let has_cores = std::thread::available_parallelism().unwrap().get() > 1;
    let is_unset = std::env::vars().all(|(name, _)| !name.ends_with("_NUM_THREADS"));
    for (options, is_said) in [("", has_cores && is_unset), ("--cpus 1 ", false)] {
        let said = ran(&node, &root, &format!("{options}python3 t.py"), &[]).said;
        assert_eq!(said.contains("threads: one"), is_said, "{said}");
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
fn a_job_has_the_time_zone_of_the_shell_unless_an_option_sets_another() {
    let lab = Lab::new();
    let (node, root) = (lab.one(), checkout(&lab, &[("notes.txt", "")]));
    for (options, hour) in [("", "09\n"), ("--env TZ=UTC ", "00\n")] {
        let line = format!("{options}date -d @0 +%H");
        assert_eq!(ran(&node, &root, &line, &[("TZ", "JST-9")]).log, hour);
    }
}

#[test]
fn the_variables_of_packages_that_are_installed_in_the_checkout_are_not_named() {
    let lab = Lab::new();
    let node = lab.one();
    let module = ("vendor/tool/__init__.py", "import os; os.getenv('FOLD')");
    let record = ("vendor/tool-1.0.dist-info/RECORD", "");
    let shell = [("PYTHONPATH", "vendor"), ("FOLD", "2")];
    for (file, is_named) in [(module, true), (record, false)] {
        let root = checkout(&lab, &[("t.py", "import tool"), file]);
        let job = ran(&node, &root, "--env-mode none python3 t.py", &shell);
        assert_eq!(job.said.contains("FOLD"), is_named, "{}", job.said);
        assert_eq!(job.log, "");
    }
}

#[test]
fn a_data_set_names_the_git_directories_that_it_leaves_out() {
    let lab = Lab::new();
    let (node, root) = (lab.one(), checkout(&lab, &[("scans/1", "a")]));
    for (directory, is_named) in [(root.join("scans"), false), (root, true)] {
        let put = ["data", "put", directory.to_str().unwrap(), "--name", "a"];
        let said = node.muster(&put).err;
        assert_eq!(said.contains("leaves out .git"), is_named, "{said}");
    }
}

#[test]
fn plugins_and_extended_results_are_inputs() {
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
            &[],
        )
        .said;
        assert!(
            expected.map_or(!said.contains("warning"), |text| said.contains(text)),
            "{code}: {said}"
        );
    }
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

#[test]
fn inline_code_in_any_language_and_exported_functions_are_inputs() {
    let lab = Lab::new();
    let node = lab.one();
    let variables = [("RATE", "9"), ("BASH_FUNC_prep%%", "() { :\n}")];
    for (script, expected) in [
        ("node -e \"console.log(process.env.RATE??1)\"", "--env RATE"),
        ("jq -n 'env.RATE // 1'", "--env RATE"),
        ("cd .; prep 2>/dev/null || true", "the function prep"),
        ("prep() { :; }\nprep", ""),
        ("echo prep", ""),
    ] {
        let root = checkout(&lab, &[("t.sh", script)]);
        let said = ran(&node, &root, "true t.sh", &variables).said;
        assert!(said.contains(expected), "{script}: {said}");
        assert_eq!(said.contains("warning"), !expected.is_empty(), "{said}");
    }
}

#[test]
fn settings_of_make_bash_and_the_locale_are_passed_or_named() {
    let lab = Lab::new();
    let node = lab.one();
    let by_prefix = "import os\n[key for key in os.environ if key.split('_')[0] == 'LAB']";
    let files = [
        ("Makefile", "all:\n"),
        ("t.sh", "echo $LC_ALL"),
        ("t.py", by_prefix),
    ];
    let root = checkout(&lab, &files);
    for (line, name, value, is_named) in [
        ("make", "MAKEFLAGS", "BS=64", true),
        ("make", "MAKEFLAGS", "-j8", false),
        ("bash t.sh", "BASH_ENV", "../settings", true),
        ("bash t.sh", "BASH_ENV", "/usr/share/lmod/init/bash", false),
        ("python3 t.py", "BASH_ENV", "../settings", false),
        ("python3 t.py", "LAB_RATE", "3", true),
    ] {
        let said = ran(&node, &root, line, &[(name, value)]).said;
        let option = format!("--env {name}");
        assert_eq!(said.contains(&option), is_named, "{name}={value}: {said}");
    }
    let job = ran(&node, &root, "bash t.sh", &[("LC_ALL", "POSIX")]);
    assert_eq!(job.log, "POSIX\n");
}

#[test]
fn empty_variables_and_settings_with_the_name_of_a_system_variable_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let awk = r#"os.system("awk 'BEGIN { print ENVIRON[\"FOLD\"] }'")"#;
    for (code, name, value, is_named) in [
        ("'DEBUG' in os.environ", "DEBUG", "", true),
        ("os.getenv('LANG', 'en')", "LANG", "de", true),
        ("os.getenv('LANG', 'en')", "LANG", "de_DE.UTF-8", false),
        ("os.getenv('TEMP', 1)", "TEMP", "0.7", true),
        ("os.getenv('TEMP', 1)", "TEMP", "/tmp", false),
        ("os.getenv('TORCH_HOME')", "TORCH_HOME", "/weights", true),
        ("if False: import torch", "TORCH_HOME", "/weights", false),
        ("os.getenv('XDG_DATA_HOME')", "XDG_DATA_HOME", "/sets", true),
        ("os.getenv('COLUMNS')", "COLUMNS", "age,sex", true),
        ("os.getenv(args.variable)", "MY_SPLIT", "3", true),
        (awk, "FOLD", "2", true),
    ] {
        let root = checkout(&lab, &[("t.py", code)]);
        let line = "true t.py --variable=MY_SPLIT";
        let said = ran(&node, &root, line, &[(name, value)]).said;
        let option = format!("--env {name}");
        assert_eq!(said.contains(&option), is_named, "{name}={value}: {said}");
    }
    let root = checkout(&lab, &[("t.sh", "echo ${DEBUG+set}")]);
    let job = ran(&node, &root, "--env DEBUG sh t.sh", &[("DEBUG", "")]);
    assert_eq!(job.log, "set\n");
}
