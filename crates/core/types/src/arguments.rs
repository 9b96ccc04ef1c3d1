//! The arguments of a command that have a name: `--lr 0.1`, `--lr=0.1` and `lr=0.1`.

use std::ops::Range;

use crate::parameters::is_name;
use crate::switches::switch_in;
use crate::{ExperimentSpec, fill_parameters, parameter_places};

struct Argument<'a> {
    name: &'a str,
    /// The words of its value.
    words: Range<usize>,
    /// Where the value starts in the first of them.
    start: usize,
}

/// Options that usually take no value, so a path after one is a positional argument.
const SWITCHES: [&str; 12] = [
    "amp",
    "bf16",
    "compile",
    "cpu",
    "cuda",
    "debug",
    "deterministic",
    "force",
    "fp16",
    "overwrite",
    "quiet",
    "verbose",
];

fn is_switch(name: &str) -> bool {
    SWITCHES.contains(&name) || name.starts_with("no-") || name.starts_with("no_")
}

/// Whether a word such as `lr=0.1` after this option is its value, and no setting of its own.
fn takes_as_text(option: &str, word: &str) -> bool {
    let endings = "name tag tags comment note notes desc description message label title prefix suffix prompt query filter where \
        ckpt checkpoint dir path file";
    let is_text = endings.split(' ').any(|ending| option.ends_with(ending));
    let is_model = word.ends_with(".ckpt") && word.matches('=').count() > 1;
    let is_partition =
        (word.split_once('=')).is_some_and(|(start, end)| start.contains('/') && end.contains('/'));
    !is_switch(option) && (is_text || is_model || is_partition || has_several_settings(word))
}

/// As `model=a,dtype=f16` has. Taking all that follows `model=` as its value would drop the others when it changes.
fn has_several_settings(word: &str) -> bool {
    let mut pieces = word.split([',', ';', '&', ' ']);
    let is_setting = |piece: &str| piece.split_once('=').is_some_and(|(name, _)| is_name(name));
    // In `args=a=1,b=2` and `args="a b=2"`, they are the value of the first name.
    let is_plain =
        |first: &str| first.matches('=').count() == 1 && !first.contains(['"', '\'', '[', '{']);
    !word.starts_with('-') && pieces.next().is_some_and(is_plain) && pieces.any(is_setting)
}

/// As `fold==3` is.
fn is_comparison(word: &str) -> bool {
    !word.starts_with('-')
        && word
            .split_once('=')
            .is_some_and(|(_, rest)| rest.starts_with('='))
}

fn is_option(word: &str) -> bool {
    word.starts_with('-') || switch_in(word).is_some()
}

fn is_path(word: &str) -> bool {
    word.contains(['.', '/'])
}

fn is_number(word: &str) -> bool {
    word.parse::<f64>().is_ok()
}

/// The name in `--lr`, `-optim` or `-lr=0.1`. Without a script, one dash counts only before a number.
fn option_of<'a>(word: &'a str, next: Option<&String>, has_script: bool) -> Option<&'a str> {
    // Hydra's `-m` is a switch before settings.
    let is_plain = next.is_some_and(|next| !next.contains('='));
    let has_value = |name: &str| {
        // `-j4` has its value attached.
        let is_complete = name.get(1..).is_some_and(is_number);
        has_script
            && !is_complete
            && (name.len() > 2 || is_plain && !["v", "vv", "q"].contains(&name))
            || next.is_some_and(|next| next.split(',').all(is_number))
    };
    let is_short = |name: &&str| name.starts_with(char::is_alphabetic) && has_value(name);
    word.strip_prefix("--")
        .or(word.strip_prefix('-').filter(is_short))
}

/// The word that names the script or module.
fn script_position(command: &[String]) -> Option<usize> {
    let is_script = |at: &usize| {
        let word = &command[*at];
        let is_file = [".py", ".sh", ".ipynb"]
            .iter()
            .any(|extension| word.ends_with(extension));
        is_file && !word.contains('=')
            || *at > 1 && command[at - 1] == "-m" && !word.contains('=') && !word.starts_with('-')
    };
    (0..command.len()).find(is_script)
}

/// How many of the words after an option are its value, and whether further ones may be.
fn value_length(option: Option<&str>, rest: &[String]) -> (usize, bool) {
    let numbers = rest.iter().take_while(|word| is_number(word)).count();
    let is_value = |word: &String| {
        let is_positional = option.is_some_and(is_switch) && is_path(word);
        let is_named = word
            .split_once('=')
            .is_some_and(|(name, _)| is_name(name.trim_start_matches('+')) && !is_comparison(word));
        !(is_option(word) || is_positional || is_named)
    };
    let is_text = |word: &String| {
        let is_taken = option.is_some_and(|option| takes_as_text(option, word));
        is_value(word) || is_taken && !is_option(word)
    };
    let count = numbers.max(usize::from(rest.first().is_some_and(is_text)));

    // In `--sites bern oslo`, the second word may be a value or a positional argument. A path after a name is the latter.
    let may_be_list = matches!(rest, [first, second, ..]
        if numbers == 0 && is_value(first) && is_value(second) && (is_path(first) || !is_path(second)));
    (count, may_be_list)
}

/// The positions of the script's options that have no value.
pub(crate) fn bare_options(command: &[String]) -> impl Iterator<Item = usize> {
    let first = script_position(command).unwrap_or(0) + 1;
    (first..command.len()).filter(|at| {
        let name = command[*at].trim_start_matches('-');
        command[*at].starts_with('-')
            && is_name(name)
            && value_length(Some(name), &command[at + 1..]).0 == 0
    })
}

/// What follows the script or module, because the options of an interpreter or launcher come before it.
fn arguments(command: &[String]) -> Vec<Argument<'_>> {
    let script = script_position(command);
    let mut at = script.unwrap_or(0) + 1;
    let (mut found, mut lists) = (Vec::new(), Vec::new());
    let options = command[at.min(command.len())..]
        .iter()
        .filter_map(|word| word.strip_prefix("--")?.split('=').next());
    let options = Vec::from_iter(options);
    while let Some(word) = command.get(at) {
        let option = option_of(word, command.get(at + 1), script.is_some());
        let (name, words, start) = match word.split_once('=') {
            // Hydra adds a setting with `+`.
            Some((name, _)) => (
                name.trim_start_matches(if option.is_some() { '-' } else { '+' }),
                at..at + 1,
                name.len() + 1,
            ),
            None => {
                let (count, may_be_list) = value_length(option, &command[at + 1..]);
                lists.extend(option.filter(|_| may_be_list));
                (option.unwrap_or_default(), at + 1..at + 1 + count, 0)
            }
        };
        at += 1;
        let is_code = command[at - 2] == "-c";
        // In `--lr 0.1 --name lr=0.1`, the last word is a value.
        let is_value =
            option.is_none() && command[at - 2].starts_with("--") && options.contains(&name);
        if is_name(name)
            && !words.is_empty()
            && !is_code
            && !is_value
            && !has_several_settings(word)
            && !is_comparison(word)
        {
            at = words.end;
            // Of a repeated number or setting the last one counts. Any other repeated option may collect its values.
            let repeats = found
                .extract_if(.., |other: &mut Argument<'_>| {
                    is_same_name(other.name, name)
                })
                .count()
                > 0;
            if repeats && option.is_some() && !is_number(&command[words.start][start..]) {
                lists.push(name);
            }
            found.push(Argument { name, words, start });
        }
    }
    found.retain(|one| !lists.iter().any(|list| is_same_name(list, one.name)));
    found
}

/// Whether an argument says where results go or what the run is called. A placeholder in it passes no setting to the program.
fn is_label(name: &str) -> bool {
    let labels = "o out outdir output outputs save savedir log logs logdir result results run exp experiment work workdir tag tags \
        comment suffix prefix";
    // Any other word may make it an input or a setting, as in `exp-config`, `exp-file` and `save-every`.
    let qualifiers = "dir directory folder path root name model hydra wandb trainer logger";
    let parts = || name.split(['-', '_', '.']);
    let is_in = |list: &str, part: &str| list.split(' ').any(|word| word == part);
    let is_output_file = matches!(parts().next(), Some("out" | "output" | "log" | "save"));
    let is_known = |part: &str| {
        is_in(labels, part) || is_in(qualifiers, part) || part == "file" && is_output_file
    };
    name == "name" || parts().all(is_known) && parts().any(|part| is_in(labels, part))
}

pub(crate) fn is_same_name(one: &str, other: &str) -> bool {
    one.replace('-', "_") == other.replace('-', "_")
}

impl ExperimentSpec {
    /// The named arguments of its command, except those that a parameter names or fills.
    #[must_use]
    pub fn arguments(&self) -> Vec<(String, String)> {
        let is_declared = |name: &str| {
            self.parameters
                .iter()
                .any(|(known, _)| is_same_name(known, name))
        };
        let pairs = arguments(&self.command).into_iter().map(|one| {
            (
                one.name,
                self.command[one.words].join(" ").split_off(one.start),
            )
        });
        let own = pairs.filter(|(name, value)| {
            !is_declared(name) && !parameter_places(value).into_iter().any(is_declared)
        });
        // The job gets `{lr}` for `{{lr}}`.
        own.map(|(name, value)| (name.to_owned(), fill_parameters(&value, &self.parameters)))
            .collect()
    }

    /// The arguments that its command gives several times, at least once as an option. Only the program knows which counts.
    #[must_use]
    pub fn repeated_options(&self) -> Vec<&str> {
        let own = &self.command[script_position(&self.command).unwrap_or(0)..];
        let is_repeated = |name: &&str| {
            // A word after an option such as `--name` is a label.
            let pairs = own.windows(2).filter(|pair| {
                pair[1].starts_with('-') || !pair[0].strip_prefix("--").is_some_and(is_label)
            });
            let uses = Vec::from_iter(pairs.map(|pair| &pair[1]).filter(|word| {
                let given = word.split('=').next().unwrap_or_default();
                given.len() < word.len() && is_same_name(given, name)
                    || given.starts_with(['-', '+'])
                        && is_same_name(given.trim_start_matches(['-', '+']), name)
            }));
            uses.len() > 1 && uses.iter().any(|word| word.starts_with('-'))
        };
        let names = arguments(&self.command).into_iter().map(|one| one.name);
        names.filter(is_repeated).collect()
    }

    /// Its parameters, and then its [`Self::arguments`].
    #[must_use]
    pub fn parameters_and_arguments(&self) -> Vec<(String, String)> {
        [self.parameters.clone(), self.arguments()].concat()
    }

    /// Whether its command, variables or paths have a placeholder for this parameter.
    #[must_use]
    pub fn has_placeholder(&self, name: &str) -> bool {
        let texts = self
            .command
            .iter()
            .chain(self.variables.iter().map(|(_, value)| value));
        let mut texts = texts
            .chain(&self.outputs.paths)
            .chain([&self.policy.checkpoint_directory]);
        texts.any(|text| parameter_places(text).contains(&name)) || self.has_switch(name)
    }

    /// The value of the argument that has this name.
    #[must_use]
    pub fn argument(&self, name: &str) -> Option<String> {
        let found = arguments(&self.command)
            .into_iter()
            .find(|one| is_same_name(one.name, name))?;
        Some(self.command[found.words].join(" ").split_off(found.start))
    }

    /// Makes the argument of this name take the parameter's value, unless a placeholder passes it otherwise than in the name of the
    /// run or its outputs. A `value` of several numbers becomes several words, unless the argument had several in one. Returns whether there is such an argument.
    pub fn bind_argument(&mut self, name: &str, value: Option<&str>) -> bool {
        let all = arguments(&self.command);
        let is_in_label = |at: usize| {
            let mut others = all.iter().filter(|one| !is_same_name(one.name, name));
            others.any(|one| one.words.contains(&at) && is_label(one.name))
        };
        let is_passed = (self.command.iter().enumerate())
            .any(|(at, word)| parameter_places(word).contains(&name) && !is_in_label(at));
        let found = all
            .into_iter()
            .find(|one| is_same_name(one.name, name) && !is_passed);
        let Some(Argument { words, start, .. }) = found else {
            return false;
        };
        let numbers = Vec::from_iter(
            value
                .unwrap_or_default()
                .split_whitespace()
                .map(str::to_owned),
        );
        let is_own_word = start == 0 && !self.command[words.start].contains(' ');
        let new =
            match is_own_word && numbers.len() > 1 && numbers.iter().all(|word| is_number(word)) {
                true => numbers,
                false => vec![format!("{}{{{name}}}", &self.command[words.start][..start])],
            };
        self.command.splice(words, new);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(command: &str) -> ExperimentSpec {
        ExperimentSpec {
            command: command.split(' ').map(str::to_owned).collect(),
            ..ExperimentSpec::default()
        }
    }

    #[test]
    fn the_scripts_own_named_arguments_are_found() {
        for (command, expected) in [
            (
                "python train.py --lr 0.1 --amp --batch-size=8 --shift -1 --sizes 4 8 data",
                "lr=0.1 batch-size=8 shift=-1 sizes=4 8",
            ),
            (
                "torchrun --nproc_per_node 2 --standalone a.py -m +model.depth=3 --multirun lr=1 lr=2",
                "model.depth=3 lr=2",
            ),
            ("python -m lab.train --seed 1", "seed=1"),
            (
                "python a.py -j4 data/a -b128 data/b -l2 0.1 -l1=0.2",
                "l2=0.1 l1=0.2",
            ),
            ("python a.py --expr k==3 n==2", ""),
            ("python a.py --expr k==3 --sign==", "expr=k==3 sign=="),
            ("python a.py --top-k 1 --top_k 2", "top_k=2"),
            (
                "python a.py --verbose data.csv --cuda 0 --no-eval in/",
                "cuda=0",
            ),
            (
                "python a.py --sites bern oslo --skip a --skip=b --in a.csv b.csv --n 1 --n 2 --arch vit /data",
                "n=2 arch=vit",
            ),
            ("python a.py --lr 0.1 --exp lr=0.1_bs=32", "lr=0.1"),
            (
                "python a.py --note a=b --where site=3 --opts wd=1",
                "note=a=b where=site=3 wd=1",
            ),
            (
                "python a.py --name lr=0.1 --from epoch=3-step=9.ckpt --no-tag wd=1",
                "name=lr=0.1 from=epoch=3-step=9.ckpt wd=1",
            ),
            ("python a.py -lr 0.1 -v data -b 2 -1 -3", "lr=0.1 b=2 -1 -3"),
            ("python a.py -q 8,8 -v 0.5,1", "q=8,8 v=0.5,1"),
            (
                "python a.py -optim adam -lr=0.1 -no-cuda in/ -amp -vv data",
                "optim=adam lr=0.1",
            ),
            ("python a.py -k gt -c a.json -e 4", "k=gt c=a.json e=4"),
            ("python a.py --multirun +lr=1,2", "lr=1,2"),
            (
                "python a.py --model_args pretrained=a,dtype=f16 --amp x=1;y=2 z=3 w=a=1,b=2",
                "model_args=pretrained=a,dtype=f16 z=3 w=a=1,b=2",
            ),
            (
                "python a.py --data d/split=train/a.csv",
                "data=d/split=train/a.csv",
            ),
            ("bert -hs 32 -e 3", "hs=32 e=3"),
            ("sh -euc train", ""),
            ("yolo train imgsz=64", "imgsz=64"),
            ("sh -c a=1;b", ""),
        ] {
            let found = spec(command)
                .arguments()
                .into_iter()
                .map(|(name, value)| format!("{name}={value}"));
            assert_eq!(Vec::from_iter(found).join(" "), expected);
        }
    }

    #[test]
    fn a_placeholder_that_only_names_the_run_does_not_keep_the_argument_fixed() {
        for (command, expected) in [
            ("a.py --lr 0.1 --out runs/{lr}", "--lr 2 --out runs/2"),
            ("a.py --run-name={lr} --lr=0.1", "--run-name=2 --lr=2"),
            ("a.py lr=0.1 hydra.run.dir=r{lr}", "lr=2 hydra.run.dir=r2"),
            ("a.py --lr 0.1 --head-lr {lr}", "--lr 0.1 --head-lr 2"),
            ("a.py --lr 0.1 --data d/{lr}", "--lr 0.1 --data d/2"),
            ("a.py --lr 1 --exp-config {lr}", "--lr 1 --exp-config 2"),
            ("a.py --lr 1 --exp_file {lr}.py", "--lr 1 --exp_file 2.py"),
            ("a.py --lr 1 --save-every {lr}", "--lr 1 --save-every 2"),
            ("a.py --lr 1 --log-file {lr}", "--lr 2 --log-file 2"),
            ("a.py {lr} --lr 0.1 --out r{lr}", "2 --lr 0.1 --out r2"),
            ("a.py --lr {lr}e-3 --out r{lr}", "--lr 2e-3 --out r2"),
        ] {
            let mut spec = spec(command);
            spec.bind_argument("lr", Some("2"));
            spec.parameters.push(("lr".to_owned(), "2".to_owned()));
            assert_eq!(spec.filled_command()[1..].join(" "), expected);
        }
    }

    #[test]
    fn a_parameter_takes_the_place_of_its_argument() {
        let mut spec = spec("python a.py --lr 0.1 --batch-size=8 --sizes 4 8 wd=0 --shift -1");
        for (name, value) in [
            ("lr", "0.5"),
            ("batch_size", "16"),
            ("sizes", "1 2 3"),
            ("wd", "1"),
            ("shift", "-1e-3"),
        ] {
            assert!(spec.bind_argument(name, Some(value)));
            spec.parameters.push((name.to_owned(), value.to_owned()));
        }
        assert_eq!(
            spec.filled_command().join(" "),
            "python a.py --lr 0.5 --batch-size=16 --sizes 1 2 3 wd=1 --shift -1e-3"
        );
        assert_eq!(spec.arguments(), []);
        assert!(!spec.bind_argument("other", None));
    }

    #[test]
    fn an_argument_has_the_value_that_the_job_gets() {
        let mut spec = spec("a.py lr={lr} out=runs/${{lr}} name={{other}}");
        spec.parameters.push(("lr".to_owned(), "0.5".to_owned()));
        let values = Vec::from_iter(spec.arguments().into_iter().map(|(_, value)| value));
        assert_eq!(values, ["runs/${lr}", "{{other}}"]);
    }

    #[test]
    fn numbers_that_were_one_word_stay_one_word() {
        let mut spec = spec("a.py --layers");
        spec.command.push("64 32".to_owned());
        spec.bind_argument("layers", Some("128 64"));
        assert_eq!(spec.command, ["a.py", "--layers", "{layers}"]);
    }
}
