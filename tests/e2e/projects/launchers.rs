//! Inputs of the programs that Python code starts, and paths that it derives from its arguments or its place.

use super::{checkout, ran};
use crate::harness::Lab;

const FILES: [(&str, &str); 13] = [
    ("runs/a/last.pt", "1"),
    (".gitignore", "*.pkl\n*.pt\nbig.txt\nstore.*\njournal"),
    ("worker.py", "getenv('STUDY_FOLD')"),
    ("jobs.txt", "python3 worker.py --lr 1\n"),
    ("data/a.txt", "1"),
    ("data/big.txt", "1"),
    ("sets/wine.csv", "1"),
    ("sets/wine.pkl", "1"),
    ("sets/wine.csv.pkl", "1"),
    ("a_b.pt", "1"),
    ("store.dat", "1"),
    ("store.dir", "1"),
    ("journal", "1"),
];

/// Each case has code, the arguments of its script, and a part of the only warning.
fn check(cases: &[(&str, &str, &str)]) {
    let lab = Lab::new();
    let node = lab.one();
    let mut wrong = Vec::new();
    for (code, arguments, expected) in cases {
        let root = checkout(&lab, &[&FILES[..], &[("t.py", code)]].concat());
        let line = format!("true t.py {arguments}");
        let said = ran(&node, &root, line.trim(), &[("STUDY_FOLD", "1")]).said;
        if !said.contains(expected) || said.contains("warning") == expected.is_empty() {
            wrong.push(format!("{code}: {said}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_started_program_is_checked_however_it_is_started() {
    let (variable, file) = ("--env STUDY_FOLD`", "big.txt");
    check(&[
        ("subprocess.getoutput('./worker.py -v')", "", variable),
        ("print(getstatusoutput('echo $STUDY_FOLD'))", "", variable),
        ("subprocess.run(['printenv', 'STUDY_FOLD'])", "", variable),
        ("for job in open('jobs.txt'): os.system(job)", "", variable),
        ("print(getoutput('cat data/*.txt | wc -l'))", "", file),
        ("subprocess.check_output(['ls', 'data'])", "", file),
        ("check_output(['find', '.', '-name', 'b*.txt'])", "", file),
        ("os.system(\"find . -name 'b*.txt'\")", "", file),
        ("tarfile.open('a.tar', 'w').add('data')", "", file),
        ("subprocess.run(['rm', '-f', '*.pt'])", "", ""),
    ]);
}

#[test]
fn a_cache_that_is_named_after_an_argument_is_an_input() {
    let (table, cache) = ("sets/wine.csv", "--include sets/wine.pkl`");
    check(&[
        (
            "Path(sys.argv[1]).with_suffix('.pkl').exists()",
            table,
            cache,
        ),
        ("exists(splitext(argv[1])[0] + '.pkl')", table, cache),
        (
            "add_argument('set')\nisfile(a.set[:-4] + '.pkl')",
            table,
            cache,
        ),
        ("exists(argv[1].replace('.csv', '.pkl'))", table, cache),
        ("exists(f'sets/{Path(argv[1]).stem}.pkl')", table, cache),
        ("exists(sys.argv[-1] + '.pkl')", table, "wine.csv.pkl`"),
        ("exists('_'.join(sys.argv[1:]) + '.pt')", "a b", "a_b.pt`"),
        (
            "log = open(sys.argv[1], 'a+')",
            "journal",
            "--include journal`",
        ),
        ("dbm.dumb.open('store')", "", "--include store.dat"),
        ("exists(sys.argv[1] + '.pt')", "other", ""),
        ("dump(x, Path(argv[1]).with_suffix('.pkl'))", table, ""),
    ]);
}

#[test]
fn a_search_from_the_start_directory_finds_ignored_results() {
    let model = "runs/a/last.pt";
    check(&[
        ("Path('.').rglob('last.pt')", "", model),
        ("glob.glob('**/*.pt', recursive=True)", "", model),
        (
            "for _, _, names in os.walk('.'):\n  if 'last.pt' in names: pass",
            "",
            model,
        ),
        ("os.system('find . -name last.pt')", "", model),
        ("SKIPPED = ['**/last.pt']", "", ""),
    ]);
}

#[test]
fn variables_that_a_pattern_selects_are_named() {
    let variable = "--env STUDY_FOLD`";
    check(&[
        (
            "[k for k in os.environ if re.match(r'^STUDY_', k)]",
            "",
            variable,
        ),
        ("fnmatch.filter(os.environ, 'STU*')", "", variable),
        ("for k in os.environ:\n  if '_FOL' in k: pass", "", variable),
        (
            "for k in os.environ:\n  if k.lower().startswith('stud'): pass",
            "",
            variable,
        ),
        ("os.system('env | grep ^STUDY')", "", variable),
        (
            "A = 'study'\n[k for k in os.environ if k.startswith(A.upper())]",
            "",
            variable,
        ),
        ("print('STUD', dict(os.environ))", "", ""),
    ]);
}

#[test]
fn the_variables_of_a_file_that_a_shell_script_expands_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    for (script, is_named) in [
        ("source configs/$1.params", true),
        ("for f in configs/*; do . \"$f\"; done", true),
        ("envsubst <configs/a.params", true),
        ("eval echo $(cat configs/a.params)", true),
        ("v=study_fold; n=${v^^}; echo ${!n}", true),
        (
            "source $1/bin/activate; eval \"$(conda shell.bash hook)\"",
            false,
        ),
    ] {
        let files = [("t.sh", script), ("configs/a.params", "N=$STUDY_FOLD")];
        let said = ran(
            &node,
            &checkout(&lab, &files),
            "true t.sh a",
            &[("STUDY_FOLD", "1")],
        )
        .said;
        assert_eq!(
            said.contains("--env STUDY_FOLD"),
            is_named,
            "{script}: {said}"
        );
    }
}

#[test]
fn ignored_files_are_named_if_the_node_cannot_notice_their_absence() {
    let lab = Lab::new();
    let node = lab.one();
    let samples = Vec::from_iter((0..17).map(|number| format!("feats/s{number}.npy")));
    for (code, expected) in [
        ("filter(exists, load('split.pkl'))", "`--include feats`"),
        ("listdir('site_' + argv[1])", "--include site_a/2.yaml`"),
        ("exists(x)\nsave('feats/s1.npy')", ""),
    ] {
        let mut files = Vec::from_iter(samples.iter().map(|path| (path.as_str(), "1")));
        files.extend([
            (".gitignore", "*.npy\n*.yaml"),
            ("feats/.gitkeep", ""),
            ("site_a/1.json", "1"),
            ("site_a/2.yaml", "1"),
            ("t.py", code),
        ]);
        let said = ran(&node, &checkout(&lab, &files), "true t.py a", &[]).said;
        let is_right = said.contains(expected) && said.contains("warning") != expected.is_empty();
        assert!(is_right, "{code}: {said}");
    }
}

#[test]
fn code_that_depends_on_the_place_of_the_checkout_is_warned_of() {
    let warning = "the name of the checkout";
    check(&[
        ("site = Path.cwd().parent.name", "", warning),
        ("Path(__file__).resolve().parents[1].name", "", warning),
        ("here = getcwd()\nbasename(dirname(here))", "", warning),
        ("basename(abspath('..'))", "", warning),
        ("if '/parent/' in abspath(__file__): pass", "", warning),
        ("Path(__file__).stem; basename(__file__)", "", ""),
        ("Path(__file__).parent / args.name", "", ""),
        ("path = Path.cwd()\nfor path in paths: path.name", "", ""),
    ]);
}
