//! Warnings about GPUs. The scheduler recognizes them by their first word, and repeats them in its explanations.

/// One line for each model and text: `GPU 3 (model): text`, or `GPUs 0, 1 (model): text`.
pub(crate) fn grouped<'a>(notes: Vec<(usize, &'a str, &'a str)>) -> Vec<String> {
    let mut groups: Vec<((&str, &str), Vec<String>)> = Vec::new();
    for (number, model, text) in notes {
        match groups.iter_mut().find(|(key, _)| *key == (model, text)) {
            Some((_, numbers)) => numbers.push(number.to_string()),
            None => groups.push(((model, text), vec![number.to_string()])),
        }
    }
    let line = |((model, text), numbers): ((&str, &str), Vec<String>)| {
        let plural = if numbers.len() == 1 { "" } else { "s" };
        format!("GPU{plural} {} ({model}): {text}", numbers.join(", "))
    };
    groups.into_iter().map(line).collect()
}
