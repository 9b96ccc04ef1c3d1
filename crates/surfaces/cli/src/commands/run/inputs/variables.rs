//! The variables of the shell that a job needs and does not get.

mod aliases;
mod selected;

use std::collections::{BTreeSet, HashSet};

use api::SubmitRequest;

pub(super) use self::selected::names_in_python;
use super::credentials::is_credential;
use super::lines::identifier;
use super::source::source_of;
use super::{MAX_FILE_BYTES, Scan};

/// What precedes the name of a variable that Python, Hydra, or awk or Perl in a string reads.
const READERS: [&str; 8] = [
    "ENVIRON[",
    "$ENV{",
    "environ.get(",
    "environ.setdefault(",
    "environ.pop(",
    "environ[",
    "getenv(",
    "oc.env:",
];
/// Python or its libraries read these, and they change results.
const OF_RUNTIME: [&str; 8] = [
    "PYTHON_GIL",
    "PYTHON_CPU_COUNT",
    "CUBLAS_WORKSPACE_CONFIG",
    "NVIDIA_TF32_OVERRIDE",
    "TF_DETERMINISTIC_OPS",
    "TF_USE_LEGACY_KERAS",
    "TORCH_FORCE_NO_WEIGHTS_ONLY_LOAD",
    "JAX_ENABLE_X64",
];
/// After `PYTHON`, these name the interpreter's variables that change no result, or that are handled elsewhere.
const INCIDENTAL_OF_PYTHON: &str =
    "PATH HOME USERBASE NOUSERSITE STARTUP BREAKPOINT DONTWRITEBYTECODE PYCACHEPREFIX FAULTHANDLER";
/// The variables that configure a package start with its name, or with one of these words.
const OF_LIBRARIES: [(&str, &str); 8] = [
    ("cv2", "OPENCV"),
    ("jax", "XLA"),
    ("keras", "TF"),
    ("lightning", "PL TORCH PYTORCH"),
    ("pytorch_lightning", "PL TORCH PYTORCH"),
    ("tensorflow", "TF XLA KERAS"),
    ("torch", "PYTORCH TORCHDYNAMO TORCHINDUCTOR"),
    ("transformers", "TORCH PYTORCH ACCELERATE"),
];
/// These packages compute with the libraries of [`OF_BACKENDS`], which no module imports by name.
const NUMERIC: &str = "numpy scipy pandas sklearn statsmodels networkx xgboost lightgbm catboost numba cv2 skimage gensim \
    jax flax tensorflow keras torch torchvision lightning pytorch_lightning transformers stable_baselines3";
/// The variables that select the instructions, threads and kernels of such libraries start with one of these words.
const OF_BACKENDS: &str = "NPY OPENBLAS GOTO MKL BLIS OMP GOMP KMP NUMBA NUMEXPR ONEDNN DNNL MKLDNN FBGEMM ATEN CUBLAS CUBLASLT CUDNN";
/// With one of these words, such a variable describes the installation or the diagnostics, and changes no result.
const INCIDENTAL: &str = "HOME DIR PATH CACHE VERSION BUILD ARCH LOG LOGS TELEMETRY VAR CLI CERT CA GIT PIP INTERFACE DUPLICATE";
/// Jobs get these from their node, or they describe the user's terminal.
const PROVIDED: &str = "_ PATH HOME USER LOGNAME LANG PWD OLDPWD SHELL SHLVL TERM TMPDIR TMP TEMP HOSTNAME DISPLAY COLUMNS LINES EDITOR \
    NO_COLOR VIRTUAL_ENV PYTHONUNBUFFERED OMP_NUM_THREADS MKL_NUM_THREADS OPENBLAS_NUM_THREADS CUDA_VISIBLE_DEVICES CUDA_HOME \
    LD_LIBRARY_PATH MASTER_ADDR MASTER_PORT PS1 PROMPT_COMMAND VIRTUAL_ENV_PROMPT SSL_CERT_FILE SSL_CERT_DIR REQUESTS_CA_BUNDLE \
    CURL_CA_BUNDLE GIT_SSL_CAINFO AWS_CA_BUNDLE NODE_EXTRA_CA_CERTS PIP_CERT";
const PROVIDED_PREFIXES: [&str; 8] = [
    "MUSTER_",
    "MLFLOW_TRACKING_",
    "CLEARML_API_",
    "SLURM_",
    "CONDA_",
    "LC_",
    "XDG_",
    "BASH",
];

/// Python that has none of these reads no variable.
const READER_WORDS: [&str; 11] = [
    "default_env",
    "dynaconf",
    "decouple",
    "starlette.config",
    "environ",
    "getenv",
    "expandvars",
    "envvar",
    "env_var",
    "env_prefix",
    "BaseSettings",
];

/// The variables that Python and the imported libraries may read.
fn names_of_runtime(imported: &BTreeSet<String>) -> Vec<String> {
    let libraries = OF_LIBRARIES
        .iter()
        .filter(|(name, _)| imported.contains(*name));
    let is_numeric = NUMERIC.split(' ').any(|name| imported.contains(name));
    let aliases = libraries
        .map(|(_, starts)| *starts)
        .chain(is_numeric.then_some(OF_BACKENDS))
        .flat_map(|starts| starts.split(' '));
    let starts = Vec::from_iter(
        aliases
            .chain(imported.iter().map(String::as_str))
            .chain(
                imported
                    .iter()
                    .any(|name| name.contains("keras"))
                    .then_some("KERAS"),
            )
            .filter(|start| !start.is_empty())
            .map(str::to_ascii_uppercase),
    );
    let is_setting = |name: &String| {
        let mut rests = starts.iter().filter_map(|start| name.strip_prefix(start));
        rests.any(|rest| rest.starts_with('_') || rest == "RC")
            && !name
                .split('_')
                .any(|word| INCIDENTAL.split(' ').any(|known| known == word))
    };
    Vec::from_iter(
        exported()
            .filter(|name| is_setting(name) || is_of_interpreter(name))
            .chain(OF_RUNTIME.map(str::to_owned)),
    )
}

fn is_of_interpreter(name: &str) -> bool {
    let is_incidental = |rest| INCIDENTAL_OF_PYTHON.split(' ').any(|known| known == rest);
    let rest = name.strip_prefix("PYTHON").filter(|rest| !rest.is_empty());
    rest.is_some_and(|rest| !rest.contains('_') && !is_incidental(rest))
}

pub(super) fn exported() -> impl Iterator<Item = String> {
    std::env::vars_os().map(|(name, _)| name.to_string_lossy().into_owned())
}

fn is_upper_case(word: &str) -> bool {
    word.len() > 1 && !word.contains(|letter: char| letter.is_ascii_lowercase())
}

impl Scan<'_> {
    /// Notes the variables that a line reads or sets through one of [`READERS`].
    pub(super) fn add_variables_in(&mut self, line: &str) {
        for reader in READERS {
            for (at, _) in line.match_indices(reader) {
                let rest = line[at + reader.len()..].trim_start_matches(['"', '\'', '\\']);
                let name = identifier(rest);
                let is_assigned = rest[name.len()..]
                    .trim_start_matches(['"', '\'', ']', ' '])
                    .starts_with("= ");
                if is_assigned {
                    &mut self.assigned
                } else {
                    &mut self.variables
                }
                .insert(name.to_owned());
            }
        }
    }

    /// Notes the variables that the Python code may read. One module may read them for all others, under any alias.
    pub(super) fn add_python_variables(&mut self, command: &[String]) {
        let small = self.files.iter().filter(|file| {
            file.metadata()
                .is_ok_and(|file| file.len() <= MAX_FILE_BYTES)
        });
        let sources = Vec::from_iter(small.map(|file| source_of(file)));
        let modules = sources.iter().filter(|(kind, _)| *kind == "py");
        let modules = Vec::from_iter(modules.map(|(_, text)| aliases::resolved(text)));
        if modules.is_empty() {
            return;
        }
        if modules.iter().any(|text| reads_variables(text)) {
            let is_used = |name: &String| modules.iter().any(|text| is_mentioned(name, text));
            self.variables.extend(exported().filter(is_used));
        }
        let words: HashSet<_> = (sources.iter().flat_map(|(_, text)| identifiers(text))).collect();
        if modules.iter().any(|text| reads_any_name(text)) {
            let templates = Vec::from_iter(self.texts.iter().map(|file| source_of(file)));
            let is_word = |name: &String| {
                words.contains(name.as_str())
                    || (command.iter().flat_map(|word| identifiers(word))).any(|word| word == name)
                    || templates.iter().any(|(_, text)| is_mentioned(name, text))
            };
            self.variables.extend(exported().filter(is_word));
        }
        if modules.iter().any(|text| takes_all_variables(text)) {
            let quoted = modules.iter().flat_map(|text| text.split(['"', '\'']));
            let changes_case = modules
                .iter()
                .any(|text| text.contains(".upper(") || text.contains(".lower("));
            let upper = quoted
                .clone()
                .filter(|_| changes_case)
                .map(str::to_ascii_uppercase);
            let quoted: HashSet<_> = quoted.map(str::to_owned).chain(upper).collect();
            let has_prefix = |name: &String| {
                name.split_once('_')
                    .is_some_and(|(start, _)| start.len() > 1 && quoted.contains(start))
            };
            self.variables.extend(exported().filter(has_prefix));
        }
        if modules.iter().any(|text| matches_in_any_case(text)) {
            let is_setting = |name: &String| words.contains(&*name.to_ascii_lowercase());
            self.variables.extend(exported().filter(is_setting));
        }
        if modules.iter().any(|text| reads_computed_name(text)) {
            let texts = sources.iter().map(|(_, text)| text).chain(command);
            let known = BTreeSet::from_iter(texts.flat_map(|text| words_of(text)));
            let may_be_built =
                |name: &String| name.len() > 1 && words_of(name).all(|word| known.contains(&word));
            self.variables.extend(exported().filter(may_be_built));
        }

        // The user's own modules are read, so their names say nothing more.
        let own = self
            .files
            .iter()
            .flat_map(|file| file.strip_prefix(&self.code.root));
        let own = BTreeSet::from_iter(
            own.flatten()
                .map(|part| part.to_string_lossy().trim_end_matches(".py").to_owned()),
        );
        self.variables
            .extend(names_of_runtime(&(&self.imported - &own)));
    }

    /// A warning if the code sets a variable that an option gives, without reading it first.
    pub(super) fn replaced_variable_warning(&self, request: &SubmitRequest) -> Option<String> {
        let (name, _) = request.variables.iter().find(|(name, value)| {
            // A direct run from this shell would lose the value too.
            let is_of_shell = std::env::var(name).is_ok_and(|own| own == *value);
            let is_automatic = name == "PYTHONPATH" || name.starts_with("SLURM_");
            self.assigned.contains(name)
                && !self.variables.contains(name)
                && !is_of_shell
                && !is_automatic
        })?;
        Some(format!(
            "the code sets {name} itself, so the recorded value may not be what the job uses"
        ))
    }

    /// Notes the variables through which make and bash take settings.
    pub(super) fn add_variables_of_interpreters(&mut self) {
        let value = |name: &str| std::env::var(name).unwrap_or_default().to_lowercase();
        let has_file = |endings: [&str; 2]| {
            let mut names = self.files.iter().map(|file| file.to_string_lossy());
            names.any(|name| endings.iter().any(|ending| name.ends_with(ending)))
        };
        let sets_variables = value("MAKEFLAGS")
            .split(' ')
            .any(|word| word.contains('=') && !word.starts_with('-'));
        let of_make = sets_variables && has_file(["akefile", ".mk"]);
        // Environment modules set it in every shell, only to define their command. A batch job has muster's own.
        let is_incidental = ["lmod", "modules", "/.muster/"]
            .iter()
            .any(|word| value("BASH_ENV").contains(word));
        let of_bash = !is_incidental && has_file([".sh", ".bash"]);
        self.variables
            .extend(of_make.then(|| "MAKEFLAGS".to_owned()));
        self.variables
            .extend(of_bash.then(|| "BASH_ENV".to_owned()));
    }
}

fn reads_variables(text: &str) -> bool {
    READER_WORDS.iter().any(|word| text.contains(word))
}

/// Whether a module reads variables whose names come from elsewhere, as in `getenv(key)`, `expandvars(text)` or `Parser(os.environ)`.
fn reads_any_name(text: &str) -> bool {
    let mut arguments = READERS.iter().flat_map(|reader| text.split(reader).skip(1));
    arguments.any(|rest| !rest.trim_start().starts_with(['"', '\'']))
        || text.contains("expandvars")
        || takes_all_variables(text)
}

/// Whether a module goes through all variables, or passes them to other code than a subprocess.
fn takes_all_variables(text: &str) -> bool {
    let text = text.replace("env=os.environ", "");
    let is_loop = |line: &str| line.contains("for ") && line.contains(" in os.environ");
    let forms = ["environ)", "environ,", "environ.items(", "environ.keys("];
    forms.iter().any(|form| text.contains(form)) || text.lines().any(is_loop)
}

/// Whether a module may match variables with its settings in lower case, as `ConfigParser(os.environ)` does.
fn matches_in_any_case(text: &str) -> bool {
    let forms = [".lower", ".casefold", "ConfigParser", "CaseInsensitive"];
    takes_all_variables(text) && forms.iter().any(|form| text.contains(form))
}

fn identifiers(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    words.filter(|word| !["", "_"].contains(word))
}

/// Whether a module, or its option parser, builds the name of a variable from parts, as in `env.get(key.upper())`.
fn reads_computed_name(text: &str) -> bool {
    const OF_PARSERS: [&str; 3] = ["auto_env", "default_env", "env_settings"];
    let is_built = |name: &str| name.contains(['{', '+', '%']) || name.contains(".join(");
    let is_assigned_parts = |name: &str| {
        let assignment = format!(" {name} = ");
        let rests = text.split(&assignment).skip(1);
        !name.is_empty() && rests.flat_map(|rest| rest.lines().next()).any(is_built)
    };
    let rests = READERS.iter().flat_map(|reader| text.split(reader).skip(1));
    let mut names = rests.flat_map(|rest| rest.split([',', ')', ']', '\n']).next());
    names.any(|name| is_built(name) || is_assigned_parts(identifier(name)))
        || reads_variables(text) && text.contains(".upper")
        || OF_PARSERS.iter().any(|option| text.contains(option))
}

pub(super) fn words_of(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric());
    words
        .filter(|word| !word.is_empty())
        .map(str::to_ascii_uppercase)
}

/// Whether a module has the name as a string, or as a placeholder or attribute that it does not define.
fn is_mentioned(name: &str, text: &str) -> bool {
    let is_foreign = || is_upper_case(name) && !text.contains(&format!("{name} ="));
    let mut words = text
        .match_indices(name)
        .filter(|(at, _)| identifier(&text[*at..]) == name);
    words.any(|(at, _)| {
        let (before, after) = (&text[..at], &text[at + name.len()..]);
        // A single letter counts only as a key or a first argument.
        if name.len() == 1 {
            let call = before.strip_suffix(['"', '\'']);
            return call.is_some_and(|call| call.ends_with(['(', '[']))
                && after.starts_with(['"', '\'']);
        }
        before.ends_with(['"', '\'']) && after.starts_with(['"', '\''])
            || before.trim_end_matches('{').ends_with('$')
            || before.ends_with(['.', '{']) && !before.ends_with("logging.") && is_foreign()
    })
}

/// The words of a shell script that may name a variable without `$`: in arithmetic, a test or another language, or through `${!name}`.
pub(super) fn bare_names_in_shell(text: &str) -> impl Iterator<Item = String> {
    let is_indirect = text.contains("${!");
    let lines = text.lines().filter(move |line| {
        let reads = [
            "printenv", "env |", "env|", "ENV", "((", " -v ", "ifdef ", "ifndef ", "${?",
        ]
        .iter()
        .any(|form| line.contains(form));
        (is_indirect || reads) && !line.trim_start().starts_with('#')
    });
    let words = lines.flat_map(|line| {
        line.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_')
    });
    let changes_case = is_indirect && text.contains("^^");
    let words = words.filter(move |word| is_upper_case(word) || changes_case && word.len() > 1);
    words.map(str::to_ascii_uppercase).flat_map(|word| {
        let is_longer = |name: &String| {
            let rest = name.strip_prefix(&word);
            rest.is_some_and(|rest| word.ends_with('_') || rest.starts_with('_'))
        };
        Vec::from_iter(exported().filter(is_longer).chain([word.clone()]))
    })
}

/// Whether the submitter's shell has a variable, and no node provides it.
pub(super) fn is_only_in_shell(name: &str) -> bool {
    let Some(value) = std::env::var_os(name) else {
        return false;
    };
    // Scripts also use these names for a language, a temperature and a list, or take their files from such a directory.
    let value = value.to_string_lossy();
    let is_setting = match name {
        "LANG" => (2..=3).contains(&value.len()),
        "TEMP" | "TMP" => value.parse::<f64>().is_ok(),
        "COLUMNS" | "LINES" => !value.is_empty() && value.parse::<u32>().is_err(),
        _ => name.starts_with("XDG_") && name.ends_with("_HOME"),
    };
    let is_provided = PROVIDED.split_ascii_whitespace().any(|known| known == name)
        || name.to_ascii_lowercase().ends_with("_proxy")
        || PROVIDED_PREFIXES.iter().any(|prefix| {
            name.starts_with(prefix) && !["SLURM_ARRAY_TASK_ID", "BASH_ENV"].contains(&name)
        });
    !is_provided || is_setting
}

pub(super) fn variable_warnings(names: &BTreeSet<String>) -> Vec<String> {
    let exported = names.iter().filter(|name| is_only_in_shell(name));
    let (credentials, settings): (Vec<_>, Vec<_>) =
        exported.partition(|name| is_credential(name, &std::env::var(name).unwrap_or_default()));
    let warning = |(names, option, first): (Vec<&String>, &str, &str)| {
        let options = Vec::from_iter(names.iter().map(|name| format!("{option} {name}"))).join(" ");
        let names = Vec::from_iter(names.into_iter().cloned()).join(", ");
        (!names.is_empty()).then(|| {
            format!("the code or a library reads {names}, which only your shell has: {first}add `{options}`")
        })
    };
    [
        (settings, "--env", ""),
        (credentials, "--secret", "after `muster secret set`, "),
    ]
    .into_iter()
    .filter_map(warning)
    .collect()
}
