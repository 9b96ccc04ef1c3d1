//! Other schedulers count a job's GPUs over all its nodes, and may spread them unevenly. muster gives each node the same number.

use crate::study::text::count;

#[derive(Default)]
pub(super) struct Spread {
    rounded_jobs: u64,
}

impl Spread {
    pub(super) fn gpus_per_node(&mut self, gpus: u64, nodes: u64) -> u64 {
        self.rounded_jobs += u64::from(!gpus.is_multiple_of(nodes));
        gpus.div_ceil(nodes)
    }

    pub(super) fn warning(&self) -> Option<String> {
        let jobs = count(self.rounded_jobs, "job");
        (self.rounded_jobs > 0)
            .then(|| format!("Rounded up the GPUs of {jobs} to the same number on each node."))
    }
}

#[cfg(test)]
mod tests {
    use crate::workload::{foreign, sacct};

    #[test]
    fn gpus_that_do_not_divide_among_their_nodes_get_a_warning() {
        for gpus in [3, 4] {
            let records =
                format!("Submit|Start|Elapsed|AllocTRES\n1|2|01:00|gres/gpu={gpus},node=2\n");
            let table = format!("submit,duration,gpus,nodes\n1,60,{gpus},2\n");
            for (_, warnings) in [
                sacct::read(&records).unwrap(),
                foreign::read_table(&table, &[]).unwrap(),
            ] {
                assert_eq!(warnings.concat().contains("GPUs of 1 job"), gpus == 3);
            }
        }
    }
}
