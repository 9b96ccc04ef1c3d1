//! Results of earlier runs that the code goes on without, however it spells their paths.

use super::{checkout, ran};
use crate::harness::Lab;

const MODEL: &str = "`--include out/last.pt`";
const SPLIT: &str = "`--include out/a/split.json`";

/// Code, the arguments of its script, and the advice.
const CASES: &[(&str, &str, &str)] = &[
    (
        "out = 'out'\ntry:\n  with open(out + '/last.pt') as f: pass\nexcept OSError: pass",
        "",
        MODEL,
    ),
    (
        "out = 'out'\nwith suppress(OSError): np.load(out + '/last.pt')",
        "",
        MODEL,
    ),
    (
        "makedirs('out'); p = join('out', 'last.pt')\ntry: load(p)\nexcept OSError: pass",
        "",
        MODEL,
    ),
    (
        "o = Path('out'); o.mkdir(); p = o / 'last.pt'\nn = p.read_text() if p.exists() else 0",
        "",
        MODEL,
    ),
    (
        "if exists(\n    join(args.save_dir, 'last.pt')\n): pass",
        " --save-dir out",
        MODEL,
    ),
    (
        "def cached(path):\n  if not exists(path): make()\ncached(f'{OUT}/a/split.json')\nOUT = 'out'",
        "",
        SPLIT,
    ),
    (
        "add('--out', default='out')\nself.dir = join(args.out, name)\nisfile(self.dir + '/split.json')",
        "",
        SPLIT,
    ),
    (
        "makedirs('out')\nexists(join(run_directory(), 'split.json'))",
        "",
        SPLIT,
    ),
    (
        "exists(join(cfg['save_dir'], 'split.json'))",
        " c.yaml",
        SPLIT,
    ),
    (
        "o = Path('out/a'); o.mkdir()\n[read(p) for p in o.glob('*.json')]",
        "",
        SPLIT,
    ),
    ("o = 'out/a'; makedirs(o)\nlen(list(os.walk(o)))", "", SPLIT),
    (
        "out = 'out'\nif args.again and exists(out + '/last.pt'): pass",
        " --again",
        MODEL,
    ),
    (
        "add('--again', default=True); out = 'out'\nif args.again: isfile(f'{out}/last.pt')",
        "",
        MODEL,
    ),
    (
        "pkgutil.iter_modules(['.'])",
        "",
        "`--include test_local.py`",
    ),
    (
        "unittest.defaultTestLoader.discover('.')",
        "",
        "`--include test_local.py`",
    ),
    (
        "if not exists('out'): makedirs('out')\nsave(model, 'out/last.pt')",
        "",
        "",
    ),
    (
        "p = 'out/a/split.json'; makedirs('out')\nif exists(p): os.remove(p)",
        "",
        "",
    ),
    (
        "o = Path('out'); o.mkdir()\ntry: open(o / 'last.pt', 'wb')\nexcept OSError: pass",
        "",
        "",
    ),
    (
        "out = 'out'; p = join(out, 'last.pt')\nif args.resume and exists(p): pass",
        "",
        "",
    ),
    (
        "add('--out', default='out')\nexists(join(args.out, 'last.pt'))",
        " --out new",
        "",
    ),
];

#[test]
fn an_ignored_result_that_the_code_tests_tries_or_lists_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    for (code, arguments, expected) in CASES {
        let files = [
            (".gitignore", "out\ntest_local.py"),
            ("t.py", code),
            ("c.yaml", "save_dir: out/a  # for all runs"),
            ("out/last.pt", "1"),
            ("out/a/split.json", "1"),
            ("test_local.py", "1"),
        ];
        let line = format!("true t.py{arguments}");
        let said = ran(&node, &checkout(&lab, &files), &line, &[]).said;
        assert!(
            said.contains(expected) && said.contains("--include") != expected.is_empty(),
            "{code}: {said}"
        );
    }
}

#[test]
fn a_tested_file_in_the_home_or_far_above_is_named_however_its_path_is_built() {
    let lab = Lab::new();
    let node = lab.one();
    let home = lab.path().join("person");
    let (settings, far) = ("~/.config/lab/a.toml,", "../../far/a.txt, which");
    for (path, expected) in [
        ("Path.home() / '.config' / APP / 'a.toml'", settings),
        ("'%s/.config/lab/a.toml' % expanduser('~')", settings),
        ("f'{environ[\"HOME\"]}/.config/{APP}/a.toml'", settings),
        (
            "join(getenv('XDG_CONFIG_HOME') or Path.home() / '.config', APP, 'a.toml')",
            settings,
        ),
        ("Path.home() / '.config' / APP / 'absent.toml'", ""),
        ("'../../%s/a.txt' % 'far'", far),
        ("'{}/far/a.txt'.format(ROOT)", far),
        ("getcwd().split('parent')[0] + name", "name of the checkout"),
    ] {
        let code = format!("APP = 'lab'\nROOT = '../..'\np = {path}\nexists(p)");
        let files = [
            ("t.py", code.as_str()),
            ("../../far/a.txt", "1"),
            ("../../person/.config/lab/a.toml", "1"),
        ];
        let variables = [("HOME", home.to_str().unwrap())];
        let said = ran(&node, &checkout(&lab, &files), "true t.py", &variables).said;
        let is_right = said.contains(expected) && said.contains("warning") != expected.is_empty();
        assert!(is_right, "{path}: {said}");
    }
}
