//! Messages about submissions. Append only: see [`crate::messages`].

catalog! {
    empty_command() = "the command is empty: write it after --";
    invalid_name() = "a name has 1 to 128 characters, no control characters";
    resources_too_large(resources) = "no machine has that much: {resources}";
    invalid_node_count(most, nodes) = "an experiment runs on 1 to {most} nodes, not on {nodes}: say so with --nodes";
    fractional_gpus() = "above one, GPUs are whole: --gpus 2";
    grace_too_long(stop_grace_ms, max_stop_grace) = "{stop_grace_ms} is too long a time to end in after it was asked to: at most {max_stop_grace}, since so long others wait for its place";
    spec_too_large(bytes, max_spec_bytes) = "command, variables, parameters and outputs take {bytes} bytes, more than {max_spec_bytes}: put them into a file of the source tree";
    filled_spec_too_large(bytes, max_filled_bytes) = "with the parameters in their places command and variables take {bytes} bytes, more than {max_filled_bytes}: put long values into a file of the source tree";
    group_submitted(id, name, specs, sweep) = "{id}: {name}, {specs} experiments: {sweep}";
    invalid_group_size(max_group_members, count) = "a group has 1 to {max_group_members} experiments, not {count}";
    missing_sweep_value() = "each experiment of a group needs one value for each parameter";
    sweep_too_long(max_sweep_bytes, sweep) = "the text of a sweep has at most {max_sweep_bytes} bytes, not {sweep}";
    group_too_large(count, bytes, max_group_bytes) = "{count} experiments with this command and these variables take {bytes} bytes, more than {max_group_bytes}: put long texts into a file of the source tree";
}
