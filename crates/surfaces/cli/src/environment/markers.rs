//! The environment markers of requirements, as far as they depend only on Linux and the minor version of Python.

use types::python_fits;

/// Whether a marker holds. `None` if that cannot be told here, and is left to the installer.
pub(super) fn holds(marker: &str, python: &str) -> Option<bool> {
    if marker.contains('(') && marker.contains(" or ") && marker.contains(" and ") {
        return None;
    }
    let mut holds = false;
    for alternative in marker.replace(['(', ')'], " ").split(" or ") {
        let mut comparisons = alternative.split(" and ");
        holds |= comparisons.try_fold(true, |all, one| Some(compare(one, python)? && all))?;
    }
    Some(holds)
}

fn compare(comparison: &str, python: &str) -> Option<bool> {
    let (start, value) = comparison.trim().split_once(['"', '\''])?;
    let value = value.strip_suffix(['"', '\''])?;
    let (name, operator) = start.split_at(start.find(['<', '>', '=', '!', '~'])?);
    let own = match name.trim() {
        "python_full_version" if value.starts_with(&format!("{python}.")) => return None,
        "python_version" | "python_full_version" => {
            return python_fits(&format!("{}{value}", operator.trim()), python);
        }
        "sys_platform" => "linux",
        "platform_system" => "Linux",
        "os_name" => "posix",
        _ => return None,
    };
    match operator.trim() {
        "==" => Some(own == value),
        "!=" => Some(own != value),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_marker_is_decided_only_if_all_its_parts_are_known() {
        for (marker, expected) in [
            (" sys_platform==\"linux\"", Some(true)),
            (
                "python_version >= '3.8' and os_name != 'posix'",
                Some(false),
            ),
            (
                "(python_version < '3.9') or platform_system == 'Linux'",
                Some(true),
            ),
            ("python_full_version < '3.11.4'", None),
            ("platform_machine == 'aarch64'", None),
        ] {
            assert_eq!(super::holds(marker, "3.11"), expected, "{marker}");
        }
    }
}
