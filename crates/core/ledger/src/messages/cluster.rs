//! Messages about nodes and the cluster. Append only: see [`crate::messages`].

catalog! {
    with_reason(subject, reason) = "{subject}: {reason}";
    node_identity(name, node) = "{name} ({node})";
    with_evacuation(node) = "{node}, what runs there is moved";
    backup_taken(node) = "through {node}";
    backup_taken_with_blobs(node) = "through {node} with blobs";
    level_raised(old, new) = "from level {old} to level {new}";
    node_outdated(node, version, level) = "{node} runs muster {version}, which does not support data level {level}: upgrade it first";
    last_node(name) = "{name} is the only machine of the cluster: without it there is none";
    with_revoked_tokens(detail, dead) = "{detail}; {dead} join tokens made there are ended";
    already_founded(cluster) = "this is cluster {cluster} already";
    cluster_founded(name, founder) = "by {name} ({founder})";
    node_labelled(name, all) = "{name}: {all}";
    invalid_labels(max_labels, max_label_bytes) = "a machine has at most {max_labels} labels NAME=VALUE of at most {max_label_bytes} bytes, without control characters";
    reservation_in_past() = "a reservation is for a time to come: --time 4h";
    node_reserved(name, user, duration) = "{name} for {user} for {duration}";
    node_unreserved(name) = "{name} for everybody";
    node_terminating(name, why) = "{name} is given back to its provider ({why}), and takes no work any more";
    cannot_vote(name, why) = "{name} cannot be made a voter: {why}";
    pinned_voter(name) = "{name} votes before others";
    pinned_worker(name) = "{name} does not vote";
    role_unpinned(name) = "{name} votes by the rule again";
    voting_disabled() = "its settings say that it may not vote (may_vote, --no-work)";
    voter_draining() = "it is being drained: `muster node undrain` it first";
    voter_ephemeral(label) = "by its label {label} it may go at any time, and would take its vote along";
    identity_removed(name, by) = "this identity ({name}) was removed from the cluster by {by} and never comes back: `muster up --rejoin <token>` joins this machine under a new one";
    unknown_join_token(token) = "no token {token}: ask for a new one (`muster token new`)";
    join_token_expired(token) = "token {token} has expired: ask for a new one (`muster token new`)";
    join_token_used_up(token) = "token {token} is used up: ask for a new one (`muster token new --uses N`)";
    node_admitted(name, node, token) = "{name} ({node}) by token {token}";
    node_busy(name, attempts) = "{name} still runs {attempts} attempts: `muster node drain` it first, or remove it with --now; with --is-dead if the machine will never run again";
    unknown_node(node) = "{node} is not a member: `muster nodes` lists them";
    wrong_incarnation(incarnation, other_incarnation) = "this is history {incarnation}, not {other_incarnation}";
    placements_released(length) = "after {length}: no lease of the history before is left";
    history_begun(incarnation, old, reason) = "{incarnation} after {old}: {reason}";
    node_left_behind(name, node, reason) = "{name} ({node}): {reason}";
    held_by_history(incarnation, length) = "history {incarnation} of the cluster has begun: in the one before it may have been started on a lease of up to {length}, which must be over first";
}
