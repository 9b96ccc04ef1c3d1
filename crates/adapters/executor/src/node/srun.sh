#!/bin/sh
# Runs one task in the job's own allocation. Options that only choose resources change nothing there.
# The command inherits any variable that the job has exported, so those of this script have a prefix.

# A stop sends one of these to every process. The command may then still print and save, so its output must stay open.
srun_signals='TERM INT HUP USR1 USR2'

refuse() {
    echo "srun: $1" >&2
    exit 1
}

# Prints a file name with its placeholders, such as %j and %3a, filled in.
file_name() {
    srun_rest=$1
    while [ "${srun_rest#*%}" != "$srun_rest" ]; do
        printf %s "${srun_rest%%%*}"
        srun_rest=${srun_rest#*%}
        srun_width=${srun_rest%%[!0-9]*}
        srun_rest=${srun_rest#"$srun_width"}
        case $srun_rest in
        j*) printf "%0${srun_width}d" "$SLURM_JOB_ID" ;;
        J*) printf "%0${srun_width}d.%d" "$SLURM_JOB_ID" "$srun_step" ;;
        A*) printf "%0${srun_width}d" "${SLURM_ARRAY_JOB_ID:-$SLURM_JOB_ID}" ;;
        a*) printf "%0${srun_width}d" "${SLURM_ARRAY_TASK_ID:-4294967294}" ;;
        s*) printf "%0${srun_width}d" "$srun_step" ;;
        [tn]*) printf "%0${srun_width}d" 0 ;;
        x*) printf %s "$SLURM_JOB_NAME" ;;
        u*) printf %s "$SLURM_JOB_USER" ;;
        N*) printf localhost ;;
        %*) printf %% ;;
        *) printf %%%s "$srun_width"; continue ;;
        esac
        srun_rest=${srun_rest#?}
    done
    printf %s "$srun_rest"
}

# Runs a command, and also appends its standard output to the file $1. The job's log keeps it, so that it gives curves.
# Descriptor 9 is the real standard output, and 8 carries the exit status past the pipe.
copying_to() {
    {
        srun_status=$(
            srun_file=$1
            shift
            trap : $srun_signals
            exec 8>&1
            { trap : $srun_signals; "$@" 8>&- 9>&-; echo $? >&8; } | { trap '' $srun_signals; tee -a -- "$srun_file" >&9; }
        )
    } 9>&1
    return "$srun_status"
}
merged() { "$@" 2>&1; }
swapped() { "$@" 7>&1 1>&2 2>&7 7>&-; }

srun_tasks=${SLURM_NTASKS:-${MUSTER_SLURM_TASKS:-1}} srun_output= srun_errors= srun_mode=truncate
while [ $# -gt 0 ]; do
    srun_name=$1 srun_value=
    case $1 in
    --) shift; break ;;
    --*=*) srun_name=${1%%=*} srun_value=${1#*=} ;;
    -[nNcGJptoeiDAqwxCmWdLr] | --*-per-* | --*[-_]bind | --*-freq | --*prolog | --*epilog | --input | --ntasks | --nodes | --gpus | \
        --gres | --gres-flags | --mem | --job-name | --partition | --time | --output | --error | --chdir | --mpi | --export | \
        --account | --nodelist | --exclude | --constraint | --qos | --hint | --distribution | --open-mode | --signal | --wait | \
        --jobid | --reservation | --comment | --dependency | --tmp)
        [ $# -gt 1 ] || refuse "$1 needs a value"
        shift; srun_value=$1 ;;
    -[luvQOsEX]?*)
        srun_rest=${1#-?}
        srun_name=${1%"$srun_rest"}
        shift; set -- "$srun_name" "-$srun_rest" "$@" ;;
    -[nNoeiDtc]?*) srun_value=${1#-?} srun_name=${1%"$srun_value"} ;;
    -*) ;;
    *) break ;;
    esac
    shift
    case $srun_name in
    -n | -N | --ntasks | --nodes | --ntasks-per-node)
        [ "$srun_value" = 1 ] || refuse "muster runs one task, not $srun_name $srun_value: start several with torchrun, or use muster run --nodes"
        case $srun_name in -n | --ntasks*) srun_tasks=1 ;; esac ;;
    -D | --chdir) cd "$srun_value" || exit ;;
    -i | --input)
        case $srun_value in
        all | 0) ;;
        none) exec </dev/null ;;
        *) exec <"$srun_value" ;;
        esac ;;
    -c | --cpus-per-task) export SLURM_CPUS_PER_TASK="$srun_value" ;;
    -o | --output) srun_output=$srun_value ;;
    -e | --error) srun_errors=$srun_value ;;
    --open-mode) srun_mode=$srun_value ;;
    -l | --label | -t | --time | --signal | --*prolog | --*epilog) echo "srun: $srun_name is ignored" >&2 ;;
    --container-*) refuse "$srun_name is not supported: use muster run --container" ;;
    --export)
        case ,$srun_value, in *,[Aa][Ll][Ll],*) ;; *) echo "srun: --export removes no variables" >&2 ;; esac
        # shellcheck disable=SC2163
        IFS=,; for srun_one in $srun_value; do case $srun_one in *=*) export "$srun_one" ;; esac; done; unset IFS ;;
    esac
done
[ $# -gt 0 ] || refuse "no command"
[ "$srun_tasks" = 1 ] || echo "srun: SLURM_NTASKS=$srun_tasks is ignored; muster runs only task 0, so work that is split by SLURM_PROCID is incomplete" >&2
# mkdir is atomic, so concurrent steps get different numbers.
srun_step=0
until mkdir "${0%/*}/step-$srun_step" 2>/dev/null || [ ! -d "${0%/*}/step-$srun_step" ]; do
    while [ -d "${0%/*}/step-$srun_step" ]; do srun_step=$((srun_step + 1)); done
done
export SLURM_STEP_ID=$srun_step SLURM_STEPID=$srun_step SLURM_STEP_NODELIST=localhost SLURM_LAUNCH_NODE_IPADDR=127.0.0.1 \
    SLURM_STEP_NUM_NODES=1 SLURM_STEP_NUM_TASKS=1 SLURM_STEP_TASKS_PER_NODE=1

case $srun_output in all | 0) srun_output= ;; none) srun_output=/dev/null ;; esac
case $srun_errors in all | 0) srun_errors= ;; none) srun_errors=/dev/null ;; esac
[ -n "$srun_output$srun_errors" ] || exec "$@"
srun_output=$(file_name "$srun_output") srun_errors=$(file_name "$srun_errors")
for srun_file in "$srun_output" "$srun_errors"; do
    [ -z "$srun_file" ] || if [ "$srun_mode" = append ]; then : >>"$srun_file"; else : >"$srun_file"; fi || exit 1
done
trap : $srun_signals
if [ "${srun_errors:-$srun_output}" = "$srun_output" ]; then
    set -- merged "$@"
else
    set -- swapped copying_to "$srun_errors" swapped "$@"
fi
[ -z "$srun_output" ] || set -- copying_to "$srun_output" "$@"
"$@"
