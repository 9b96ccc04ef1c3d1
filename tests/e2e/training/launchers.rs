//! The variables that torchrun, Lightning and `DeepSpeed` read.

use std::fs;

use super::ran;
use crate::harness::{Lab, cluster_of};

#[test]
fn a_rank_with_several_gpus_lets_its_launcher_start_the_workers() {
    let lab = Lab::new();
    let [a, _b, _c] = cluster_of(["a", "b", "c"].map(|name| {
        let node = lab.machine(name);
        let path = node.data().join("muster.toml");
        let gpus = "gpus = [{ model = 'T4', vram = '16GiB' }, { model = 'T4', vram = '16GiB' }]";
        let settings = fs::read_to_string(&path).unwrap();
        let others: Vec<_> = settings
            .lines()
            .filter(|line| !line.starts_with("gpus"))
            .collect();
        fs::write(
            path,
            others
                .join("\n")
                .replace("[resources]", &format!("[resources]\n{gpus}")),
        )
        .unwrap();
        node
    }));
    let script = "echo $CUDA_VISIBLE_DEVICES $PET_NPROC_PER_NODE ${LOCAL_RANK-unset}";
    assert_eq!(a.logs(&ran(&a, &["--gpus", "2"], script)), "0,1 2 unset\n");
    let gang = a.logs(&ran(&a, &["--gpus", "2", "--nodes", "2"], script));
    assert_eq!(gang.matches("0,1 2 unset\n").count(), 2, "{gang}");
}
