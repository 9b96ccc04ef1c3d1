//! Batch scripts.

use service::view::GroupReply;

use super::{checkout, ran};
use crate::harness::{Lab, run};

const SCRIPT: &str = "#!/bin/bash
#SBATCH --mem-per-cpu=100M -c 1 -A lab
#SBATCH -J folds --cpus-per-task=2 --array=1-5:4
set -eu
cd $SLURM_SUBMIT_DIR
test $SLURM_JOB_ACCOUNT@$SLURM_CLUSTER_NAME = lab@muster
srun --unbuffered -n 1 --cpus-per-task=$SLURM_CPUS_PER_TASK cat name.txt
echo $SLURM_ARRAY_TASK_ID of $SLURM_ARRAY_TASK_COUNT by $SLURM_ARRAY_TASK_STEP: $SLURM_CPUS_PER_TASK $SLURM_MEM_PER_NODE $((SLURM_JOB_ID < 1 << 31)) $SLURM_JOB_NAME
test $(srun printenv SLURM_STEP_ID) = 1
! srun -n4 true
";

#[test]
fn a_job_array_is_a_sweep_whose_jobs_have_slurms_variables_and_srun() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("job.sh", SCRIPT), ("name.txt", "fold ")]);
    let sweep: GroupReply =
        node.ask(&["run", "--source", root.to_str().unwrap(), "bash", "job.sh"]);
    node.muster(&["wait", "folds"]).success();
    assert_eq!(sweep.experiments.len(), 2);
    let one = ran(&node, &root, "--param array_task=5 bash job.sh", &[]).log;
    assert!(one.contains("fold 5 of 2"), "{one}");
    for (id, index) in sweep.experiments.iter().zip([1, 5]) {
        let log = node.logs(id);
        assert!(
            log.contains(&format!("fold {index} of 2 by 4: 2 200 1 folds\n")),
            "{log}"
        );
    }
    let compared = node.muster(&["compare", &sweep.experiments[0], &sweep.experiments[1]]);
    let page = compared.success();
    let row = page.lines().find(|line| line.contains("ARRAY_TASK_ID"));
    let cells = Vec::from_iter(row.unwrap().split_whitespace());
    assert_eq!(cells, ["env", "SLURM_ARRAY_TASK_ID", "1", "5"], "{page}");
}

#[test]
fn a_sweep_runs_each_task_of_an_array_or_those_that_it_names() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "#SBATCH --array=1-2\necho $MUSTER_PARAM_NET$SLURM_ARRAY_TASK_ID";
    let root = checkout(&lab, &[("job.sh", script)]);
    for (values, expected) in [
        ("net=a,b", "a1 a2 b1 b2"),
        ("net=a,b array_task=2", "a2 b2"),
    ] {
        let source = root.to_str().unwrap();
        let sweep: GroupReply = node.ask(&[
            "run", "--source", source, "--sweep", values, "bash", "job.sh",
        ]);
        node.muster(&["wait", &sweep.id]).success();
        let logs = String::from_iter(sweep.experiments.iter().map(|id| node.logs(id)));
        assert_eq!(Vec::from_iter(logs.lines()).join(" "), expected);
    }
}

#[test]
fn what_sbatch_would_take_from_a_script_is_applied_or_named() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "#!/bin/bash -e\n#SBATCH -t 5 --export=ALL,FOLD=4,SITE\necho fold=$FOLD lines=$(srun --input=job.sh wc -l)\n";
    let job = ran(
        &node,
        &checkout(&lab, &[("job.sh", script)]),
        "env A=1 bash -o pipefail -u job.sh",
        &[],
    );
    assert!(
        job.said.contains("applied: -t 5") && job.said.contains("`#!/bin/bash -e`"),
        "{}",
        job.said
    );
    assert!(
        job.said.contains("ignored: the variable SITE"),
        "{}",
        job.said
    );
    assert!(job.log.contains("fold=4 lines=3"), "{}", job.log);

    let root = checkout(&lab, &[("job.sh", SCRIPT)]);
    let said = ran(&node, &root, "sbatch job.sh", &[]).said;
    assert!(
        said.contains("needs Slurm") && !said.contains("applied"),
        "{said}"
    );
}

#[test]
fn directives_after_the_first_command_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    for start in ["", "#SBATCH -t 5\n"] {
        let script = format!("{start}set -e\n#SBATCH --gres=gpu:8\n##SBATCH -c 64\n");
        let root = checkout(&lab, &[("job.sh", &script)]);
        let said = ran(&node, &root, "bash job.sh", &[]).said;
        let note = "#SBATCH ignored after the first command, as by sbatch: --gres=gpu:8\n";
        assert!(said.contains(note), "{said}");
    }
}

#[test]
fn a_login_shell_has_srun_and_a_clone_says_that_it_skips_directives() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("job.sh", "#SBATCH -t 5\nsrun echo started\n")]);
    let job = ran(&node, &root, "bash -l job.sh", &[]);
    assert!(job.log.contains("started\n"), "{}", job.log);

    let mut clone = node.client(&["clone", &job.id, "--", "bash", "job.sh"]);
    let said = run(clone.current_dir(&root), "muster clone").err;
    assert!(said.contains("does not apply #SBATCH"), "{said}");
}

#[test]
fn the_memory_in_the_name_of_a_gpu_is_requested() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(
        &lab,
        &[(
            "job.sh",
            "#SBATCH -J big --gres=lscratch:10,gpu:a100_80gb:2\n",
        )],
    );
    let said = node
        .muster(&["run", "--source", root.to_str().unwrap(), "bash", "job.sh"])
        .err;
    assert!(
        said.contains("(as --gpu-model a100 --vram 72GiB)"),
        "{said}"
    );
    let page = node.muster(&["show", "big"]).success();
    assert!(
        page.contains("72 GiB") || page.contains("72.0 GiB"),
        "{page}"
    );
}

#[test]
fn a_replaced_directive_is_named_and_gpu_memory_is_no_gpu() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "#SBATCH --gres=gpu:1\n#SBATCH --gres=gpumem:20\n";
    let root = checkout(&lab, &[("job.sh", script)]);
    let said = node
        .muster(&["run", "--source", root.to_str().unwrap(), "bash", "job.sh"])
        .err;
    let ignored = "ignored: --gres gpu:1 (a later line replaces it), --gres gpumem:20\n";
    assert!(said.contains(ignored), "{said}");
}

#[test]
fn a_malformed_gpu_count_is_not_taken_for_one() {
    let lab = Lab::new();
    let root = checkout(&lab, &[("job.sh", "#SBATCH --gres=gpu:h100:4x\n")]);
    let node = lab.one();
    let job = ran(&node, &root, "bash job.sh", &[]);
    assert!(job.said.contains("ignored"), "{}", job.said);
    assert!(job.said.contains("gpu:h100:4x"), "{}", job.said);
}

#[test]
fn idle_cost_agrees_with_utilization_where_no_job_uses_a_gpu() {
    let lab = Lab::new();
    let trace = lab.path().join("jobs.csv");
    std::fs::write(&trace, "submit,duration,cpus\n0,86400,32\n86400,86400,32\n").unwrap();
    let plan: serde_json::Value = lab.one().ask(&[
        "simulate",
        "--trace",
        trace.to_str().unwrap(),
        "--add",
        "8xH100",
    ]);
    let [idle, cost, used] = ["idle_dollars", "cost_dollars", "utilization"]
        .map(|name| plan["options"][0][name].as_f64().unwrap());
    assert!(
        used > 0.1 && (idle / cost + used - 1.0).abs() < 0.01,
        "{plan}"
    );
}

#[test]
fn options_that_would_change_what_runs_are_named() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "#SBATCH -J a\nexec 2>&1\nsrun -l --time=1 --export=NONE true\nSLURM_NTASKS=2 srun true\nSLURM_NTASKS=3 srun -n1 true";
    let job = ran(
        &node,
        &checkout(&lab, &[("job.sh", script)]),
        "sh job.sh",
        &[("SBATCH_ARRAY_INX", "1-3")],
    );
    assert!(job.said.contains("SBATCH_ARRAY_INX"), "{}", job.said);
    for text in [
        "-l is ignored",
        "--time is ignored",
        "--export removes no",
        "SLURM_NTASKS=2",
    ] {
        assert!(
            job.log.contains(text) && !job.log.contains("=3"),
            "{}",
            job.log
        );
    }
}

#[test]
fn ignored_directives_that_change_the_result_say_how() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "#SBATCH --ntasks=4 --chdir=work -o out.txt -d afterok:7\nexec 2>&1\nsrun -n1 true\nsrun true";
    let job = ran(
        &node,
        &checkout(&lab, &[("job.sh", script)]),
        "sh job.sh",
        &[],
    );
    for text in [
        "--ntasks 4 (srun runs only task 0",
        "--chdir work (the script starts",
        "-o out.txt (no such file",
        "-d afterok:7 (the job does not wait",
    ] {
        assert!(job.said.contains(text), "{}", job.said);
    }
    assert_eq!(
        job.log
            .matches("SLURM_NTASKS=4 is ignored; muster runs only task 0")
            .count(),
        1,
        "{}",
        job.log
    );
}

#[test]
fn srun_counts_the_tasks_of_all_nodes_that_it_leaves_out() {
    let lab = Lab::new();
    let node = lab.one();
    for (directives, tasks) in [
        ("--nodes=2", 2),
        ("-N 3 --ntasks-per-node=1", 3),
        ("-N 2-4 --ntasks-per-node=4", 8),
        ("-N 2 -n 6", 6),
    ] {
        let script = format!("#SBATCH {directives}\nsrun true 2>&1");
        let root = checkout(&lab, &[("job.sh", &script)]);
        let job = ran(&node, &root, "sh job.sh", &[]);
        assert!(job.said.contains("(srun runs only task 0"), "{}", job.said);
        let expected = format!("SLURM_NTASKS={tasks} is ignored");
        assert!(job.log.contains(&expected), "{directives}: {}", job.log);
    }
}

/// Slurm 22.05 gives these files and values.
#[test]
fn steps_write_the_files_and_get_the_variables_that_they_do_under_slurm() {
    let lab = Lab::new();
    let node = lab.one();
    let script = r#"#SBATCH -J x -c 2 --mem-per-cpu=100 --array=1,3-7:2,3
set -eu
both='echo out; echo err >&2'
srun -o 'o-%x-%3a-%s-%t-%%.txt' sh -c "$both" >/dev/null
srun -o out.txt -e err.txt sh -c "$both" >/dev/null 2>&1
srun --open-mode append -uoout.txt sh -c 'echo more; exit 3' >/dev/null || status=$?
echo files $(cat o-x-003-0-0-%.txt) / $(cat out.txt) / $(cat err.txt) / $status
echo array $SLURM_ARRAY_TASK_COUNT $SLURM_ARRAY_TASK_STEP $SLURM_MEM_PER_CPU $SLURM_GTIDS
test $SLURMD_NODENAME = $(srun --hint nomultithread -m block printenv SLURM_STEP_NODELIST)
srun -un1 -c1 -o step.txt sh -c 'echo step $SLURM_CPUS_PER_TASK $SLURM_STEP_NUM_TASKS $SLURM_LAUNCH_NODE_IPADDR'
test -n "$SLURM_JOB_USER"
test "$(scontrol show hostnames $SLURM_JOB_NODELIST) $(scontrol show hostname)" = "localhost localhost"
test -z "$(scontrol show hostnames 'n[1-2]')"
name=a value=b step=c mode=d srun -n 1 sh -c 'echo own $name $value $step $mode'
! srun -un4 true
"#;
    let root = checkout(&lab, &[("job.sh", script)]);
    let log = ran(&node, &root, "--param array_task=3 bash job.sh", &[]).log;
    for line in [
        "files out err / out more / err / 3\n",
        "array 4 2 100 0\n",
        "own a b c d\n",
        "step 1 1 127.0.0.1\n",
    ] {
        assert!(log.contains(line), "{log}");
    }
}

#[test]
fn a_script_that_ends_before_its_background_work_is_told_to_wait() {
    let lab = Lab::new();
    let node = lab.one();
    let root = checkout(&lab, &[("t.sh", "nohup sleep 600 >train.log 2>&1 &")]);
    let id = ran(&node, &root, "sh t.sh", &[]).id;
    let page = node.muster(&["show", &id]).success();
    assert!(page.contains("end the script with `wait`"), "{page}");
}
