//! Tells the names of results from those of settings and other numbers.

use std::sync::LazyLock;

use regex::bytes::Regex;

const RESULTS: &str = "loss losses acc accuracy err error mse rmse mae mape nll ppl perplexity auc auroc auprc ap ar map f iou \
    miou dice dsc precision prec recall psnr ssim fid bleu rouge wer cer reward rew return score r kl kld elbo top cost entropy \
    mrr ndcg bpc sensitivity specificity kappa pearson spearman roc aucpr merror rmsle rse mcc nmi ari ece brier silhouette lpips smape wmape mspe \
    rae corr crps likelihood loglikelihood correlation fitness bpd logp logprob xent bce crossentropy eer srcc plcc gauc ce mdice meaniou accurancy accy tpr fpr tnr fnr fscore \
    iu jaccard hausdorff assd nsd";
/// These are results only with a number, as in `f1`, `r2` and `top5`.
const NUMBERED: [&str; 3] = ["f", "r", "top"];
/// These may be joined to the name of a result, as in `valAcc` and `AvgError`.
const JOINED: &str = "train val valid validation test eval dev avg average mean total";
/// Their coefficient is a result, whereas that of a loss is its weight.
const COEFFICIENTS: &str = "dice iou kappa pearson spearman correlation";
/// Beside the name of a result, these make it a setting or a duration.
const SETTINGS: &str = "weight weights scale scaler coef coeff coefficient lambda factor threshold thresh thr type fn func ratio \
    alpha beta beta1 beta2 gamma target patience delta smooth smoothing time step steps freq interval every size grad margin eps code \
    tolerance tol num n k";

/// Whether a list with spaces between its words has this one.
pub(super) fn is_among(word: &str, list: &str) -> bool {
    list.split_ascii_whitespace().any(|listed| listed == word)
}

/// The parts of a name such as `val/box_loss` or `acc@1`.
pub(super) fn parts(name: &str) -> impl Iterator<Item = &str> {
    let parts = name.split(|letter: char| !letter.is_ascii_alphanumeric());
    parts.filter(|part| !part.is_empty())
}

/// Whether a lower-case name is that of a loss or a measure of quality.
pub(super) fn is_result(name: &str) -> bool {
    let names_one = |part: &str| {
        let stem = part.trim_end_matches(|letter: char| letter.is_ascii_digit());
        let is_listed = is_among(stem, RESULTS) && (stem != part || !NUMBERED.contains(&stem));
        let mut rests = JOINED.split(' ').filter_map(|word| stem.strip_prefix(word));
        is_listed
            || rests.any(|rest| rest.len() > 2 && rest != "top" && is_among(rest, RESULTS))
            || stem.ends_with("loss")
            || stem.ends_with("accuracy")
            || stem.ends_with("acc")
            || ["errd", "errg"].contains(&stem)
    };
    // Without its cut-off, a hit rate is too like hours and cache hits, and `p` or `r` may mean anything.
    let is_hit_rate =
        name.contains('@') && parts(name).any(|part| is_among(part, "hr hit hits p r"));
    let has_cut_off = name
        .rsplit_once('@')
        .is_some_and(|(_, count)| count.parse::<u8>().is_ok());
    let is_rate = [
        "success_rate",
        "win_rate",
        "classification_rate",
        "c-index",
        "c_index",
    ]
    .iter()
    .any(|rate| name.ends_with(rate));
    // Without a split, `errors` mostly counts those of a tool.
    let is_count = name.ends_with("errors") && parts(name).any(is_split);
    let is_top = (name.split_once("top-")).is_some_and(|(_, count)| count.parse::<u8>().is_ok())
        && parts(name).any(|part| part == "top");
    (is_count || is_top || is_hit_rate || has_cut_off || is_rate || parts(name).any(names_one))
        && !is_setting(name)
}

/// Whether a lower-case name is that of a setting or a duration.
pub(super) fn is_setting(name: &str) -> bool {
    // A cut-off qualifies a result, as in `top_k_acc` and `recall@k`.
    let has_cut_off = ["top_k_", "top-k", "_top_k", "_at_k", "@k"]
        .iter()
        .any(|form| name.contains(form));
    let is_of_result = |part: &str, previous: &str| {
        part == "k" && has_cut_off || part.starts_with("coef") && is_among(previous, COEFFICIENTS)
    };
    let mut pairs = parts(name).zip(std::iter::once("").chain(parts(name)));
    pairs.any(|(part, previous)| is_among(part, SETTINGS) && !is_of_result(part, previous))
}

/// Whether a lower-case name may be that of a result although it has a word of settings, as `target_acc` and `smooth_loss` have.
pub(super) fn ends_in_result(name: &str) -> bool {
    let is_duration = name.ends_with("cost") && name.contains("time");
    parts(name).last().is_some_and(is_result) && !is_duration
}

/// A quick test: false only if a line has neither the name of a result, nor an epoch, nor a step with a fraction, nor a word for a part of the data.
pub(super) fn may_have_result(line: &[u8]) -> bool {
    static WORDS: LazyLock<Regex> = LazyLock::new(|| {
        let words = RESULTS
            .split_ascii_whitespace()
            .map(|word| match NUMBERED.contains(&word) {
                true => format!("{word}[ :=#]*[0-9]"),
                // It is part of too many words.
                false if is_among(word, "ar rse ari ece rae corr eer bce ce nsd iu") => {
                    format!("(?:^|[^a-z]){word}(?:[^a-z]|$)")
                }
                false if word == "roc" => r"roc\b".to_owned(),
                false => word.to_owned(),
            });
        Regex::new(&format!(
            r"(?i-u)epoch|\bround\b|\bcorrect\b|\bval\b|valid|eval|test|train|baseline|best[ :]|current l(?:r|earning)|(?:success|win|classification).rate|c.index|@[0-9]|top-[0-9]|(?:iter\w*|step|episode) [0-9]+[, ]+[a-z_ ]+-?[0-9]*\.[0-9]|{}",
            Vec::from_iter(words).join("|")
        ))
        .expect("they are plain words")
    });
    WORDS.is_match(line)
}

/// Whether a line has a field such as `name: 0.5` or `name: [0.5, 0.2]`, which may be a result in any language. A percentage may be progress.
pub(super) fn has_named_fraction(line: &[u8]) -> bool {
    static FIELD: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(
            r#"(?-u)[\w.)\]\x80-\xBF] *(?:[:=]|\.\.+)[ \t]*(?:\[[ ']*)?-?\d*\.\d+(?:e-?\d+)?(?:[\s,;|'\]]|$)|['"]: -?\d+\.\d*[1-9]\d\d|[\xE3-\xE9][\x80-\xBF]{2} ?\d+\.\d{3}"#,
        )
        .expect("the tests compile it")
    });
    FIELD.is_match(line)
}

/// Whether a line has a named percentage, or a named fraction before a unit or a sign, as in `name: 0.5°`.
pub(super) fn has_named_quantity(line: &[u8]) -> bool {
    static FIELD: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(
            r"(?i-u)(?:[\w.)\]\x80-\xBF] *[:=]|[a-z][ \t])[ \t]*-?(?:\d+(?:\.\d+)? ?%(?:[^|]|$)|\d+\.\d+(?:[a-z()\x80-\xFF]|\+/?-|\.(?:\s|$)))",
        )
        .expect("the tests compile it")
    });
    FIELD.is_match(line)
}

/// Whether a line without the name of a result has numbers that are worth comparing with those of later lines.
pub(super) fn may_have_unknown_result(line: &[u8]) -> bool {
    static AFTER_WORD: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?i-u)[a-z][ \t]+-?\d+\.\d+(?:e-?\d+)?(?:[\s,;|]|$)|[a-z][ :=]+0,\d\d|[a-z]:? \d+ ?(?:/|of|out of) ?\d+\r?$|^(?:epoch|episode|generation) \d+\b.*[a-z][ :=]+\d")
            .expect("the tests compile it")
    });
    has_named_fraction(line) || has_named_quantity(line) || AFTER_WORD.is_match(line)
}

/// Whether a lower-case word names a part of the data.
pub(super) fn is_split(word: &str) -> bool {
    is_among(
        word,
        "train training val vali valid validation validate validating test testing eval evaluation evaluating dev \
        holdout heldout trainset valset validset testset devset",
    )
}

/// Whether a lower-case word names a part of the data other than that for training.
pub(super) fn is_evaluation(word: &str) -> bool {
    is_split(word) && !word.starts_with("train")
}

/// The part of the data that a field such as `is_test=true` or `is_train=false` names, if it is not that for training.
pub(super) fn split_of_flag<'a>(name: &'a str, value: &str) -> Option<&'a str> {
    let split = name.strip_prefix("is_").filter(|split| is_split(split))?;
    match value {
        "true" | "True" if is_evaluation(split) => Some(split),
        "false" | "False" if !is_evaluation(split) => Some("eval"),
        _ => None,
    }
}

/// The part of the data that a line names in a field, as in `split=val` or `'phase': 'test'`. Training is what a plain name means.
pub(super) fn split_field(line: &str) -> Option<&str> {
    static FIELD: LazyLock<regex::Regex> = LazyLock::new(|| {
        regex::Regex::new(r#"(?-u)\b(split|phase|mode|stage|subset|set|type|kind|event|is_\w+)['"]? *[:=] *['"]?(\w+)"#)
            .expect("the tests compile it")
    });
    let mut fields = FIELD.captures_iter(line).map(|found| found.extract().1);
    let split = fields.find_map(|[name, value]| {
        split_of_flag(name, value).or(is_split(value).then_some(value))
    })?;
    (!split.starts_with("train")).then_some(split)
}

/// Whole names for a warning, and the count of those that do not fit. Plain names come first, since users look at those.
pub(super) fn listed<'a>(names: impl Iterator<Item = &'a str>) -> String {
    const MAX_BYTES: usize = 400;
    let mut names = Vec::from_iter(names);
    names.sort_by_key(|name| name.contains('/'));
    let mut bytes = 0;
    let fits = |name: &&&str| {
        bytes += name.len() + ", ".len();
        bytes <= MAX_BYTES
    };
    let count = names.iter().take_while(fits).count();
    let shown = names[..count].join(", ");
    match names.len() - count {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}
