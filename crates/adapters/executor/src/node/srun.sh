#!/bin/sh
# Runs one task in the job's own allocation. Options that only choose resources change nothing there.
refuse() {
    echo "srun: $1" >&2
    exit 1
}
tasks=${SLURM_NTASKS:-1}
while [ $# -gt 0 ]; do
    name=$1 value=
    case $1 in
    --) shift; break ;;
    --*=*) name=${1%%=*} value=${1#*=} ;;
    -[nNcGJptoeiDAqwxC] | --input | --ntasks | --nodes | --ntasks-per-node | --cpus-per-task | --gpus | --gpus-per-task | --gpus-per-node | \
        --gres | --mem | --mem-per-cpu | --job-name | --partition | --time | --output | --error | --chdir | --mpi | --export | \
        --cpu-bind | --gpu-bind | --account | --nodelist)
        [ $# -gt 1 ] || refuse "$1 needs a value"
        shift; value=$1 ;;
    -[nNoeiDt]?*) value=${1#-?} name=${1%"$value"} ;;
    -*) ;;
    *) break ;;
    esac
    shift
    case $name in
    -n | -N | --ntasks | --nodes | --ntasks-per-node)
        [ "$value" = 1 ] || refuse "muster runs one task, not $name $value: start several with torchrun, or use muster run --nodes"
        case $name in -n | --ntasks*) tasks=1 ;; esac ;;
    -D | --chdir) cd "$value" || exit ;;
    -i | --input)
        case $value in
        all | 0) ;;
        none) exec </dev/null ;;
        *) exec <"$value" ;;
        esac ;;
    -o | -e | --output | --error) echo "srun: $name is ignored; the output goes to the job's log" >&2 ;;
    -l | --label | -t | --time | --signal | --*prolog | --*epilog) echo "srun: $name is ignored" >&2 ;;
    --container-*) refuse "$name is not supported: use muster run --container" ;;
    --export)
        case ,$value, in *,[Aa][Ll][Ll],*) ;; *) echo "srun: --export removes no variables" >&2 ;; esac
        # shellcheck disable=SC2163
        IFS=,; for one in $value; do case $one in *=*) export "$one" ;; esac; done; unset IFS ;;
    esac
done
[ $# -gt 0 ] || refuse "no command"
[ "$tasks" = 1 ] || echo "srun: SLURM_NTASKS=$tasks is ignored; muster runs one task" >&2
# mkdir is atomic, so concurrent steps get different numbers.
step=0
until mkdir "${0%/*}/step-$step" 2>/dev/null || [ ! -d "${0%/*}/step-$step" ]; do
    while [ -d "${0%/*}/step-$step" ]; do step=$((step + 1)); done
done
export SLURM_STEP_ID=$step SLURM_STEPID=$step
exec "$@"
