//! The units that the names and cells of a foreign trace state.

/// The words of a unit, its usual name first, and its size in the unit of the field.
type Unit = (&'static str, f64);

pub(super) const TIME: [Unit; 7] = [
    ("seconds s sec secs", 1.0),
    ("minutes m min mins minute", 60.0),
    ("hours h hr hrs hour", 3_600.0),
    ("days d", 86_400.0),
    ("milliseconds ms msec millis", 1e-3),
    ("microseconds us usec micros", 1e-6),
    ("nanoseconds ns nanos", 1e-9),
];
/// Schedulers write GB for GiB.
pub(super) const MEMORY: [Unit; 4] = [
    ("MiB mb", 1.0),
    ("GiB gb g", 1_024.0),
    ("KiB kb", 1.0 / 1_024.0),
    ("bytes", 1.0 / 1_048_576.0),
];
pub(super) const COUNT: [Unit; 1] = [("thousandths milli millicores", 1e-3)];

/// The name and size of the unit in a column's name, as in `duration_min`, `Runtime (h)` or `wallHours`.
pub(super) fn of(column: &str, units: &[Unit]) -> Option<(&'static str, f64)> {
    let last_capital = column
        .rfind(char::is_uppercase)
        .filter(|at| column[..*at].ends_with(char::is_lowercase));
    let words = column.rsplit(|letter: char| !letter.is_alphabetic());
    words
        .chain(last_capital.map(|at| &column[at..]))
        .find_map(|word| {
            // There it means the minimum.
            let is_prefix = word == "min" && column.starts_with("min_");
            let has_word =
                |(names, _): &&Unit| names.split(' ').any(|name| name.eq_ignore_ascii_case(word));
            let (names, size) = units.iter().find(has_word).filter(|_| !is_prefix)?;
            Some((names.split(' ').next()?, *size))
        })
}

/// Whether a column has one of these space-separated names, followed only by a unit.
pub(super) fn is_name_with_unit(column: &str, names: &str, units: &[Unit]) -> bool {
    let column = column.to_ascii_lowercase();
    let rests = names
        .split(' ')
        .filter_map(|name| column.strip_prefix(name));
    let mut words = rests.map(|rest| rest.trim_matches(|letter: char| !letter.is_alphabetic()));
    words.any(|word| word.chars().all(char::is_alphabetic) && of(word, units).is_some())
}

/// The seconds of `2h 30m`, of `[D-]HH:MM:SS`, or of `D days HH:MM:SS` as pandas and Python write it.
pub(super) fn clock_seconds(text: &str) -> Option<f64> {
    let separators = [" days, ", " day, ", " days ", "-"];
    let (days, clock) = separators
        .iter()
        .find_map(|separator| text.split_once(separator))
        .unwrap_or(("0", text));
    let parts = [days].into_iter().chain(clock.split(':'));
    match parts
        .map(str::parse)
        .collect::<Result<Vec<f64>, _>>()
        .as_deref()
    {
        Ok([days, hours, minutes, seconds]) => {
            Some(((days * 24.0 + hours) * 60.0 + minutes) * 60.0 + seconds)
        }
        Ok(_) | Err(_) => {
            let duration = types::parse_duration(&text.replace(' ', ""));
            duration
                .into_iter()
                .next()
                .map(|ms| std::time::Duration::from_millis(ms.0).as_secs_f64())
        }
    }
}
