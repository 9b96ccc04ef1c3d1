//! How a change is applied to the value of an option.

use types::HostMount;

use crate::view::ResourcesView;

/// Replaces the value if the change has one.
pub(super) fn set<T: From<C>, C>(value: &mut T, change: Option<C>) {
    if let Some(change) = change {
        *value = change.into();
    }
}

/// Replaces the list unless the change is empty.
pub(super) fn list<T>(value: &mut Vec<T>, change: Vec<T>) {
    if !change.is_empty() {
        *value = change;
    }
}

/// Appends the change, without repeating an item of the original.
pub(super) fn add<T: PartialEq>(value: &mut Vec<T>, change: Vec<T>) {
    value.retain(|old| !change.contains(old));
    value.extend(change);
}

/// Replaces the values of known names and appends the others.
pub(super) fn by_name(pairs: &mut Vec<(String, String)>, change: Vec<(String, String)>) {
    for (name, value) in change {
        match pairs.iter_mut().find(|(known, _)| *known == name) {
            Some((_, old)) => *old = value,
            None => pairs.push((name, value)),
        }
    }
}

/// Appends mounts; one with a known destination replaces that mount, so that it can become read-only.
pub(super) fn mounts(value: &mut Vec<String>, change: Vec<String>) {
    // An invalid mount is reported when the request is validated.
    let path = |text: &String| {
        text.parse::<HostMount>()
            .ok()
            .map(|mount| mount.destination().to_owned())
    };
    value.retain(|old| change.iter().all(|new| path(new) != path(old)));
    value.extend(change);
}

/// Replaces the amounts and lists that the change states.
pub(super) fn resources(value: &mut ResourcesView, change: ResourcesView) {
    set(&mut value.cpu_milli, change.cpu_milli);
    set(&mut value.memory_bytes, change.memory_bytes);
    set(&mut value.gpu_milli, change.gpu_milli);
    set(&mut value.vram_bytes, change.vram_bytes);
    set(&mut value.disk_bytes, change.disk_bytes);
    set(&mut value.nodes, change.nodes);
    list(&mut value.gpu_models, change.gpu_models);
    list(&mut value.constraints, change.constraints);
    value.exclusive |= change.exclusive;
}
