//! Counters that are printed under the name of their variable.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use crate::curves::names::{is_result, parts};
use crate::curves::text::{COUNTER, compiled};

/// `train_step 5`, `cur_epoch: 5`, `epoch_idx=5`, `epoch loaded: 5`, `iters: 5` and `epoch(5)`.
static OWN: LazyLock<Regex> = LazyLock::new(|| {
    compiled(concat!(
        r"(?-u)(^|[ \t|,;(\[])(?:(?:(?:i|cur|curr|current)_(epoch|step|iter|iteration|episode)|(?:train|grad|update|optim)_(step|iter)|(iter)s",
        r"|(epoch|step|iter|episode)[_ ](?:idx|id|no\.?|num|number|loaded|restored|selected|evaluated|tested|used|chosen|picked|kept|reloaded))[ :=]+(\d+)|(epoch|step|iter)\((\d+)\))([ \t|,;:/)\]])",
    ))
});
/// `n_episode` or `num_updates`, which are settings beside another counter or without a result.
static COUNT: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)(^|[ \t|,;(\[])(?:nb?_(epoch|iter|episode)|num_(update)s|(?:total_(?:time)?|num_time)(step)s)[ :=]+(\d+)([ \t|,;:/)\]])",
    )
});
/// `steps: 2k` or `steps: 1e+06`. Without the suffix, it may be the length of an episode.
static THOUSANDS: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)(^|[,;|] *|\d +)steps ?[:=] *([\d.]+(?:k|e\+?\d+))\b"));
/// `steps: 19800`. After the results or beside an episode's number, it is mostly the length of an episode.
static STEPS: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)(^|[,;|] *)(?:time)?steps ?[:=] *(\d+)([,;| ])"));
/// `it 10/20` and `itrs 10/20`. Without a total, they may be a unit or a setting.
static SHORT: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)(^|[ \t|,;(\[])(?:it|itrs)[ :=]+(\d+ */ *\d)"));

/// `batch_id: 5`, `minibatch 5`, `3rd epoch` and `start 3 epoch`.
static RENAMED: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(?:(?:train_)?(batch)[_ ](?:idx?|index)[ :=]+(\d+)|mini(batch)[ :]+(\d+)|(\d+)(?:st|nd|rd|th) (epoch|step|iteration|batch)|(start )(\d+) (epoch))\b",
    )
});

/// `batch(5/9)`, and `5/9` after a bar with its percentage.
static FRACTION: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)\b(batch|epoch|step|iter)\((\d+/\d+)\)|\] *[\d.]+% +(\d+/\d+)")
});

/// `epochs: 5`, `i=5` or only `5` at the start of a line, and the last words of the first field, which has a fraction.
static LEADING: LazyLock<Regex> = LazyLock::new(|| {
    compiled(concat!(
        r"(?-u)^(?:(?:(epoch|iteration|step|episode)s|i) ?[:=] *)?(\d+)",
        r"(:?[ \t,|]+\[?(?:(?:train|training|avg|mean|d|g) )?([a-z][\w@/]*) ?[:= ] *(?:tensor\()?-?\d*\.\d)",
    ))
});

/// `3 | …` and `10/600`, which are counters as they stand.
static UNNAMED: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)^\d+ \||\d */ *\d"));

/// `fold [3/5]`, which names a training and counts no batches.
static OUTER: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(fold|trial|seed|run|split|task|client|rank|repeat|model|experiment|stage|phase)[ :]*[\[(] *(\d+) */ *\d+[\])]",
    )
});
/// `(10/100 clients)`.
static OF_OTHERS: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)[\[(]\d+ */ *\d+ (?:client|user|worker|node|site|device|gpu|fold|run|trial|model|task|classe)s[\])]",
    )
});
/// `[1] epoch 3`, where the first number is a rank or a process.
static RANK: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)^\[ *\d+\]:? *(\[?epoch\b)"));

/// `epoch: -1`, before the training.
static BEFORE_FIRST: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)^\[?(?:epoch|step|iter|iteration) ?[:= ] *-1\b\]?[,:;|]?"));
/// `epoch 2 it 100`.
static IT_AFTER_EPOCH: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)(\bepoch[ :=]+\d+[ ,|]+)it[ :=]+(\d+[ ,|:])"));

/// `epochs: 10 iterations: 240 loss: 0.5`, which counts what is done so far.
static PLURALS: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)^epochs ?: *(\d+)[ ,|]+iterations ?: *(\d+[ ,|]+\w*loss ?: *-?\d*\.\d)")
});

/// The optimizer's updates at the end of a line of fairseq, which count through all epochs.
static UPDATES: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)(\bepoch \d+(?u:.)*loss[ =](?u:.)*[,|] )num_updates([ =]\d)"));

/// `ep:20 epch:0.40`, where the first counts episodes.
static EPISODES: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\bep( ?[:=] *\d+[km]?[ ,|]+)epo?ch\b"));

/// `early stopping at epoch 17, best epoch 7`, whose results are those of the second epoch.
static STOPPED: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)^(?<start>(?u:.)*?\b(?:stop\w*|training (?:finished|complete\w*|ended))\b(?u:.)*?)\b(?:best|restored)(?: was)?(?<rest> (?:(?u:.)*\b)?epoch[ :=]+\d)",
    )
});

/// `train 3, loss: 0.5` and `test 3, loss: 0.5`.
static AFTER_SPLIT: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)^(train|val|valid|validation|test) (\d+), (loss ?:)"));

/// `ESPnet`'s `3epoch results:` and `3epoch:train:1-50batch:`.
static OF_ESPNET: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)(^| )(\d+)epoch(?: results)?:(?:([a-z]+):\d+-(\d+)(batch):)?")
});
/// Marian's `ep. 1 : up. 500 :`.
static OF_MARIAN: LazyLock<Regex> = LazyLock::new(|| compiled(r"(?-u)\bep\. (\d+) : up\. (\d+) :"));

/// A string as R prints it.
static OF_R: LazyLock<Regex> = LazyLock::new(|| compiled(r#"^\[1\] "(.*)"$"#));

/// The Chinese for "the 5th epoch".
static CHINESE: LazyLock<Regex> = LazyLock::new(|| compiled("第 ?([0-9]+) ?(?:轮|个? ?epoch)"));

/// Writes them as `step 5`.
pub(super) fn plain(line: &str) -> String {
    let line = CHINESE
        .replace(&OF_R.replace(line, "$1"), "|epoch $1|")
        .replace("epoche ", "epoch ");
    let line = STOPPED.replace(&line, |found: &Captures<'_>| {
        match parts(&found["start"]).any(is_result) {
            true => found[0].to_owned(),
            false => format!("best{}", &found["rest"]),
        }
    });
    let line = match line.contains("epoch") {
        true => OUTER.replace_all(&line, "$1 $2 "),
        false => line.as_ref().into(),
    };
    let line = OF_ESPNET.replace(&line, "${1}epoch $2 $5 $4 | $3");
    let line = OF_MARIAN.replace(&line, "epoch $1 global step $2 |");
    let line = OF_OTHERS.replace_all(&line, "|");
    let line = BEFORE_FIRST.replace(&line, "[initial]");
    let line = IT_AFTER_EPOCH.replace(&line, "${1}iter $2");
    let line = PLURALS.replace(&line, "epoch $1 global step $2");
    let line = UPDATES.replace(&line, "${1}global_step$2");
    let line = EPISODES.replace(&line, "episodes${1}epoch");
    let line = AFTER_SPLIT.replace(&line, "epoch $2 $1 $3");
    let line = RANK.replace(&line, "$1");
    let line = FRACTION.replace_all(&line, "$1 [$2$3]");
    let line = RENAMED.replace_all(&line, "$1$3$6$7$9 $2$4$5$8");
    let line = &*SHORT.replace(&line, "${1}iter $2");
    let line = OWN.replace_all(line, |found: &Captures<'_>| {
        let mut plain = String::new();
        // After the results, `iters` counts those of a solver.
        let is_other = found
            .get(4)
            .is_some_and(|iters| parts(&line[..iters.start()]).any(is_result));
        found.expand(
            if is_other {
                "$0"
            } else {
                "$1$2$3$4$5$7 $6$8$9"
            },
            &mut plain,
        );
        plain
    });
    if THOUSANDS.is_match(&line) && !COUNTER.is_match(&line) && parts(&line).any(is_result) {
        return THOUSANDS.replace(&line, "${1}step $2").into_owned();
    }
    if let Some(found) = STEPS.find(&line)
        && !COUNTER.is_match(&line)
        && !UNNAMED.is_match(&line)
        && !parts(&line[..found.start()]).any(is_result)
        && parts(&line[found.end()..]).any(is_result)
    {
        return STEPS.replace(&line, "${1}step $2$3").into_owned();
    }
    if COUNT.is_match(&line) && !COUNTER.is_match(&line) && parts(&line).any(is_result) {
        return COUNT.replace(&line, "$1$2$3$4 $5$6").into_owned();
    }
    if let Some(found) = LEADING.captures(&line)
        && is_result(&found[4])
        // Before another result, a number may be that of a class.
        && (found.get(1).is_some() || found[4].ends_with("loss"))
        && !COUNTER.is_match(&line)
        && !UNNAMED.is_match(&line)
    {
        let name = found.get(1).map_or("step", |name| name.as_str());
        return LEADING.replace(&line, format!("{name} $2$3")).into_owned();
    }
    line.into_owned()
}
