//! Messages about data sets. Append only: see [`crate::messages`].

catalog! {
    too_many_data_sets(max_data_sets) = "there are {max_data_sets} data sets already: remove some";
    too_many_versions(name, max_versions) = "{name} has {max_versions} versions already: remove some of them";
    data_added(name, number, files, bytes, tree) = "{name}@{number}: {files} files, {bytes} bytes, {tree}";
    data_expired(name, number) = "{name}@{number}: newer ones are kept instead";
    not_owner_to_configure_data(name, owner) = "{name} is {owner}'s: they or an admin say how many copies and versions are kept";
    too_many_copies(copies, max_copies) = "{copies} copies are too many: at most {max_copies}";
    data_version(name, version) = "{name}@{version}";
    unknown_data(label) = "there is no {label}: `muster data ls` lists what there is";
    not_owner_to_change_data(label, owner) = "{label} is {owner}'s: they or an admin can change it";
    data_pinned(label, by) = "{label} is pinned by {by}: unpin it first";
    data_in_use(label, id) = "{label} is read by {id}, which has not ended";
}
