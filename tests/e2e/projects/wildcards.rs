//! Ignored inputs that a pattern selects, wherever it is written.

use super::{checkout, ran};
use crate::harness::Lab;

#[test]
fn a_pattern_in_settings_arguments_or_code_names_its_ignored_matches() {
    let lab = Lab::new();
    let node = lab.one();
    let (shard, site) = ("--include shard-001.npz", "--include site_a");
    let listing = |filter| format!("[name for name in os.listdir('.') if {filter}]");
    for (word, text, expected) in [
        ("c.yaml", "files: shard-*.npz", shard),
        ("c.yaml", "files: [./*.npz]", shard),
        ("c.json", "{\n\"files\": \"shard-???.npz\"\n}", shard),
        ("c.toml", "sites = \"site_*/\"", site),
        ("t.py", "glob.glob('site_*/')", site),
        ("t.py", "add_argument('--data', default='*.npz')", shard),
        ("t.py", &listing("name.startswith('site_')"), site),
        ("t.py", &listing("'hard' in name"), shard),
        ("t.sh", "files=(shard-00[0-9].npz)", shard),
        (
            "t.sh",
            "for f in .param*; do . $f; done",
            "--include .params",
        ),
        ("shard-00?.npz", "", shard),
        ("--sites=site_[ab]/x.txt", "", site),
        ("t.py", &listing("not name.startswith('site_')"), ""),
        ("t.py", "re.match('[a-z]*', name)", ""),
        ("t.py", "save_dir.glob('*.npz')", ""),
        ("t.sh", "rm shard-*.npz site_*/", ""),
        ("c.yaml", "output: shard-*.npz", ""),
    ] {
        let files = [
            (".gitignore", "*.npz\nsite_*/\n.params\n"),
            ("shard-001.npz", "1"),
            ("site_a/x.txt", "1"),
            (".params", "A=1"),
            (if text.is_empty() { "other" } else { word }, text),
        ];
        let said = ran(&node, &checkout(&lab, &files), &format!("true {word}"), &[]).said;
        let has_warning = said.contains("--include");
        assert!(
            said.contains(expected) && has_warning != expected.is_empty(),
            "{word} {text}: {said}"
        );
    }
}

#[test]
fn the_variable_of_a_library_is_named_only_if_the_code_may_use_it() {
    let lab = Lab::new();
    let node = lab.one();
    for (code, is_named) in [("import keras_hub", true), ("import torch", false)] {
        let root = checkout(&lab, &[("t.py", code)]);
        let said = ran(&node, &root, "true t.py", &[("KERAS_BACKEND", "jax")]).said;
        assert_eq!(said.contains("KERAS_BACKEND"), is_named, "{said}");
    }
}

#[test]
fn ignored_samples_below_a_start_directory_that_is_an_argument_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let by_suffix = "[path for path in Path(root).rglob('*') if path.suffix in ('.png', '.jpg')]";
    let with_default = "add('--root', default=\".\")\nPath(root).rglob(name + '.jpg')";
    for (code, arguments, is_named) in [
        (by_suffix, ".", true),
        (by_suffix, "--root=./", true),
        ("glob(join(argv[1], '**', '*.jpg'))", ".", true),
        ("ImageFolder(join(argv[1], name))", ".", true),
        (with_default, "", true),
        ("[path for path in Path(root).rglob('*.wav')]", ".", false),
        ("open(join(argv[1], name + '.jpg'))", ".", false),
    ] {
        let files = [
            (".gitignore", "*.jpg"),
            ("t.py", code),
            ("scans/cat/1.png", ""),
            ("scans/cat/2.jpg", ""),
        ];
        let root = checkout(&lab, &files);
        let said = ran(&node, &root, format!("true t.py {arguments}").trim(), &[]).said;
        let has_option = said.contains("--include scans/cat");
        assert_eq!(has_option, is_named, "{code} {arguments}: {said}");
    }
}

#[test]
fn ignored_files_that_a_listing_of_a_computed_directory_may_find_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let walk = "list(os.walk(argv[1]))";
    for (code, arguments, ignored, is_named) in [
        ("def load(root): root.rglob('*.npy')", "", "raw/a.npy", true),
        (
            "def load(root): root.rglob('*.wav')",
            "",
            "raw/a.npy",
            false,
        ),
        ("os.listdir(f'fold{k}')", "", "fold1/a.npy", true),
        ("os.listdir(str(year))", "", "fold1/a.npy", true),
        ("open(f'fold{k}')", "", "fold1/a.npy", false),
        // The listing is of the directory that the command names.
        (walk, "corpus", "fold1/a.npy", false),
        (walk, "corpus", "corpus/W/a.npy", true),
        (walk, "corpus", "corpus/output/a.npy", true),
        (walk, "corpus", "corpus/v1/cache/a.npy", true),
        (walk, "--out corpus", "corpus/output/a.npy", false),
        (
            "os.listdir(argv[1])\nnp.save(join(argv[1], 'cache', name))",
            "corpus",
            "corpus/cache/a.npy",
            false,
        ),
    ] {
        let files = [
            (".gitignore", "*.npy"),
            ("t.py", code),
            ("fold1/meta.csv", ""),
            ("corpus/meta.csv", ""),
            ("corpus/v1/meta.csv", ""),
            (ignored, ""),
        ];
        let root = checkout(&lab, &files);
        let said = ran(&node, &root, format!("true t.py {arguments}").trim(), &[]).said;
        let option = format!("--include {}", &ignored[..3]);
        assert_eq!(said.contains(&option), is_named, "{code} {ignored}: {said}");
        std::fs::remove_dir_all(root).unwrap();
    }
}

#[test]
fn a_pattern_with_computed_parts_names_its_ignored_matches() {
    let lab = Lab::new();
    let node = lab.one();
    let (model, site) = ("`--include gru_5.pt`", "`--include site1/a.csv`");
    for (script, text, words, expected) in [
        ("t.py", "glob.glob(f'{name}_*.pt')", "", model),
        ("t.py", "pattern = f'gru_{k}*.pt'\nglob(pattern)", "", model),
        ("t.py", "glob('%s_*.pt' % name)", "", model),
        ("t.py", "glob('{}_*.pt'.format(name))", "", model),
        ("t.py", "glob(name + '_*.pt')", "", model),
        ("t.py", "glob(f'*.{args.ext}')", " --ext pt", model),
        ("t.py", "ext = '.pt'\nglob('*' + ext)", "", model),
        ("t.py", "Path().glob(name + '*')", " gru", model),
        ("t.py", "glob(argv[1] + '*/*.csv')", " site", site),
        ("t.py", "glob(join(os.getcwd(), '*.pt'))", "", model),
        ("t.py", "glob(dirname(__file__) + '/*.pt')", "", model),
        (
            "t.py",
            "[f for f in os.listdir('.') if f.startswith(name)]",
            " --name=gru",
            model,
        ),
        ("t.sh", "ls $1_*.pt", "", model),
        ("t.sh", "ls \"${MODEL}\"_*.pt", "", model),
        // These are patterns for other directories, or no inputs.
        ("t.py", "glob(folder + '*.pt')", "", ""),
        ("t.py", "glob(folder + '*')", "", ""),
        ("t.py", "glob(join(folder, f'{name}_*.pt'))", "", ""),
        ("t.py", "glob('ck/' + name + '_*.pt')", "", ""),
        ("t.py", "map(os.remove, glob(f'{name}_*.pt'))", "", ""),
        ("t.py", "print(f'{name}_*.pt')", "", ""),
        ("t.sh", "rm $1_*.pt", "", ""),
    ] {
        let files = [
            (".gitignore", "*.pt\nsite*/\n"),
            ("gru_5.pt", "1"),
            ("site1/a.csv", "1"),
            (script, text),
        ];
        let line = format!("true {script}{words}");
        let said = ran(&node, &checkout(&lab, &files), &line, &[]).said;
        assert!(
            said.contains(expected) && said.contains("--include") != expected.is_empty(),
            "{text}: {said}"
        );
    }

    let root = checkout(&lab, &[("t.py", "glob(os.environ['FILES'])")]);
    let said = ran(&node, &root, "--env FILES=gru_*.pt true t.py", &[]).said;
    assert!(said.contains(model), "{said}");
}

#[test]
fn a_listing_outside_the_checkout_names_no_ignored_file_inside() {
    let lab = Lab::new();
    let node = lab.one();
    for (code, is_named) in [
        ("glob.glob(os.path.join('..', 'corpus', '*'))", false),
        ("(Path('..') / 'corpus').iterdir()", false),
        ("os.listdir('/usr/share')", false),
        ("os.listdir('../corpus') + os.listdir(where())", true),
        ("os.listdir(os.path.join('..', where()))", true),
    ] {
        let files = [
            (".gitignore", "local.yaml"),
            ("t.py", code),
            ("conf/base.yaml", ""),
            ("conf/local.yaml", ""),
            ("../corpus/a.csv", ""),
        ];
        let said = ran(&node, &checkout(&lab, &files), "true t.py", &[]).said;
        assert_eq!(said.contains("local.yaml"), is_named, "{code}: {said}");
    }
}

#[test]
fn a_listing_beside_a_file_names_the_ignored_files_there() {
    let lab = Lab::new();
    let node = lab.one();
    for (code, is_named) in [
        ("sorted(Path(sys.argv[1]).parent.iterdir())", true),
        (
            "here = os.path.dirname(args.config)\nos.listdir(here)",
            true,
        ),
        ("os.listdir(os.path.dirname(__file__))", true),
        ("os.listdir(join(os.path.dirname(__file__), 'a'))", false),
        (
            "os.makedirs(os.path.dirname(name))\nos.listdir(root)",
            false,
        ),
    ] {
        let files = [
            (".gitignore", "*.local.*"),
            ("t.py", code),
            ("c.json", "{}"),
            ("c.local.json", "{}"),
        ];
        let said = ran(&node, &checkout(&lab, &files), "true t.py c.json", &[]).said;
        assert_eq!(said.contains("c.local.json"), is_named, "{code}: {said}");
    }
}

#[test]
fn a_variable_is_named_under_any_alias_of_the_environment() {
    let lab = Lab::new();
    let node = lab.one();
    for (code, is_named) in [
        ("from os import environ as E\nE.get('N', 3)", true),
        ("env = os.environ\nenv['N']", true),
        (
            "from os import environ as E\n[k for k, v in E.items() if k.lower() in 'n']",
            true,
        ),
        ("get = os.getenv\nfor key in ('A', 'N'): get(key)", true),
        (
            "env = os.environ.copy()\n[k.lower() in 'n' for k in env]",
            true,
        ),
        ("os.environ.get('A') == 'N'", false),
        (
            "env = os.environ.copy()\nenv['A'] = '1'\nrun(N, env=env)",
            false,
        ),
    ] {
        let root = checkout(&lab, &[("t.py", code)]);
        let said = ran(&node, &root, "true t.py", &[("N", "9")]).said;
        assert_eq!(said.contains("--env N"), is_named, "{code}: {said}");
    }
}
