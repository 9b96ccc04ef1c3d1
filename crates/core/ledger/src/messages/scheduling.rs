//! Messages about queues, placement and preemption. Append only: see [`crate::messages`].

catalog! {
    changed(old, new) = "from {old} to {new}";
    queue_exists(name, priority, other_priority) = "queue {name} exists already, with priority {priority}; to change it: muster queue set {name} --priority {other_priority}";
    queue_created(name, priority) = "{name}: priority {priority}";
    verb_reorder() = "reorder";
    ordered_first() = "first of its queue";
    ordered_last() = "last of its queue";
    ordered_before(other) = "before {other}";
    order_reset() = "by priority and age";
    cannot_pass_others(user, queue, id, max_member_priority) = "{user} waits in queue {queue} too: an admin can put {id} in front; `muster priority {id} N`, up to {max_member_priority}, puts it before others of yours";
    too_many_to_shift(at, other, max_shifted) = "{at} wait before {other}, more than the {max_shifted} that can be shifted at once: put it first, or before one further in front";
    different_class(other, id) = "{other} is of another class than {id}, and whole classes are served one after the other: `muster priority {id} N` changes it";
    not_in_queue(other, queue) = "{other} does not wait in queue {queue}: `muster ls` lists what does";
    verb_reprioritise() = "reprioritise";
    priority_too_high(priority, max_member_priority) = "priority {priority} takes the places of others: a member gives at most {max_member_priority}, an admin any";
    not_waiting_for_attempt(id, attempt) = "{id} is not waiting for attempt {attempt}";
    attempt_placed(attempt, reason) = "attempt {attempt}: {reason}";
    incomplete_gang(experiment, wanted, nodes, ranks) = "{experiment} is placed on {wanted} different nodes or on none, not on {nodes} of {ranks} ranks";
    node_unsuitable(name, why) = "{name} {why}";
    node_full(name, resource) = "{name} has not enough {resource} left";
    node_left(id) = "{id} is not a member any more";
    node_closed(name) = "{name} takes no new attempts";
    node_is_reserved(name, user) = "{name} is reserved for {user}";
    node_exclusive() = "runs an experiment that asked to be alone there";
    node_not_empty() = "is not empty, and it asks to be alone";
    cannot_preempt_for(id) = "{id} does not wait, or a place is being freed for it already";
    incomplete_preemption(id) = "a place for {id} has one node for each rank";
    victim_not_running(token) = "{token} does not run there any more";
    no_victims() = "nobody is named who makes room";
    attempt_preempted(id, reason) = "makes room for {id}: {reason}";
    queue_paused_with_reason(queue, reason) = "{queue}: paused: {reason}";
    queue_paused(queue) = "{queue}: paused";
    queue_resumed(queue) = "{queue}: goes on";
    empty_queue_change() = "say what to change of the queue: priority, weight or limits";
    queue_changed(name, priority, weight, limits, user_limits) = "{name}: priority {priority}, weight {weight}, at once {limits}; each user {user_limits}";
    user_weight_changed(user, weight) = "{user}: weight {weight}";
    invalid_weight(max_weight) = "a weight is a number from 1 to {max_weight}";
    invalid_user(max_user_bytes) = "a user is named by 1 to {max_user_bytes} bytes without spaces, as before the last @ in `muster ls`";
    unknown_queue(queue) = "there is no queue {queue}: `muster queue ls` lists them";
    experiment_held(word, id) = "held by {word}: `muster release {id}` lets it go on";
    queue_is_paused(name, word) = "queue {name} is paused by {word}: `muster queue resume {name}` lets it go on";
    start_failed() = "its last machine could not start it";
    checkpoint_unreachable() = "no machine that answers has the checkpoint that it was to go on from";
    retry_pending(why, left) = "{why}: tried again in {left}";
}
