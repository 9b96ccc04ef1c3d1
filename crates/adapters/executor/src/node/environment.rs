//! The environment of a job: nothing is inherited but what a program needs to run at all.

use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use types::codec::Since;
use types::{GpuShare, HostMount};

use super::build::Packages;
use crate::os::accounts::open_path;
use crate::os::{login_shell, python};
use crate::sandbox::gpu_devices;
use crate::sandbox::protection::Confinement;
use crate::workspace::start::StartAttempt;

/// Variables of the node that name something on its machine, which a container does not have.
const MACHINE_VARIABLES: [&str; 18] = [
    "PATH",
    "HOME",
    "USER",
    "LOGNAME",
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
    "REQUESTS_CA_BUNDLE",
    "CURL_CA_BUNDLE",
    "GIT_SSL_CAINFO",
    "AWS_CA_BUNDLE",
    "NODE_EXTRA_CA_CERTS",
    "HF_HOME",
    "HF_HUB_CACHE",
    "HF_DATASETS_CACHE",
    "TORCH_HOME",
    "KERAS_HOME",
    "UV_PYTHON_DOWNLOADS",
    "UV_PYTHON_INSTALL_MIRROR",
];
const PROXIES: [&str; 4] = ["http_proxy", "https_proxy", "all_proxy", "no_proxy"];
/// Where programs are if the node was started without `PATH`.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

const VISIBLE_GPUS: &str = "CUDA_VISIBLE_DEVICES";
const GPU_ORDER: &str = "CUDA_DEVICE_ORDER";
const PCI_ORDER: &str = "PCI_BUS_ID";
/// Thousandths of a whole GPU.
const WHOLE_GPU: u64 = 1_000;
/// Where the machine's processes share memory.
const SHARED_MEMORY: &str = "/dev/shm";

/// The node's own variables that jobs inherit.
pub(super) fn host_variables() -> Vec<(String, String)> {
    let mut variables: Vec<(String, String)> = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?))) // not text: not passed on
        .filter(|(name, _value)| {
            MACHINE_VARIABLES.contains(&name.as_str()) || applies_in_images(name)
        })
        .collect();
    if !variables.iter().any(|(name, _value)| name == "PATH") {
        variables.push(("PATH".to_owned(), DEFAULT_PATH.to_owned()));
    }
    if variables.iter().any(|(name, _)| is_proxy(name)) {
        // A job reaches its own node, and its own workers, directly.
        let given = variables
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case("no_proxy"));
        let given = given
            .map(|(_, hosts)| hosts.as_str())
            .filter(|hosts| !hosts.is_empty());
        let hosts = match given {
            Some("*") => "*".to_owned(),
            _ => given
                .into_iter()
                .chain(["localhost,127.0.0.1"])
                .collect::<Vec<_>>()
                .join(","),
        };
        variables.extend(["no_proxy", "NO_PROXY"].map(|name| (name.to_owned(), hosts.clone())));
    }
    variables
}

fn is_proxy(name: &str) -> bool {
    PROXIES.contains(&name.to_ascii_lowercase().as_str())
}

/// The node's locale, proxy, collective communication and model hub settings. Its tokens are never passed on.
pub(super) fn applies_in_images(name: &str) -> bool {
    let is_hub = name.starts_with("HF_HUB_")
        && !name.ends_with("_TOKEN")
        && !MACHINE_VARIABLES.contains(&name);
    let named = [
        "LANG",
        "HF_ENDPOINT",
        "HF_DATASETS_OFFLINE",
        "TRANSFORMERS_OFFLINE",
    ];
    let has_prefix = ["LC_", "NCCL_", "GLOO_"]
        .iter()
        .any(|prefix| name.starts_with(prefix));
    named.contains(&name) || has_prefix || is_proxy(name) || is_hub
}

/// The whole environment of an attempt, later ones first to win: host, defaults, the experiment's, the
/// node's additions, identity.
pub(super) fn variables(
    host: &[(String, String)],
    start: &StartAttempt,
    (temporary, machine_name): (&str, &str),
    confinement: &Confinement,
    mps_directory: &Path,
    packages: Option<&Packages>,
) -> Vec<(String, String)> {
    let wanted = &start.wanted;
    let own = |name: &str, value: String| (name.to_owned(), value);
    let resources = &wanted.resources;
    let mut variables = host.to_vec();
    variables.push(own("TMPDIR", temporary.to_owned()));
    if let (Some(account), None) = (&confinement.account, &confinement.container) {
        for (_, value) in variables.iter_mut().filter(|(name, _)| name == "PATH") {
            *value = open_path(account, value);
        }
        // Otherwise `host` has a temporary one.
        variables.extend(account.own_home().map(|home| own("HOME", home.to_owned())));
        variables.push(own("USER", account.name.clone()));
        variables.push(own("LOGNAME", account.name.clone()));
    }
    // Otherwise Python keeps lines back and nobody sees metrics until the end.
    variables.push(own("PYTHONUNBUFFERED", "1".to_owned()));
    let threads = resources.cpu_milli.div_ceil(1_000).max(1);
    variables.push(own("OMP_NUM_THREADS", threads.to_string()));
    let mut given = wanted.spec.filled_variables();
    if let Some(packages) = packages {
        packages.add_to(&mut variables, &mut given);
        variables.extend(login_shell::variables(Path::new(temporary), &variables));
    }
    let of_gpus = gpu_variables(start, confinement);
    if !wanted.spec.names_other_gpus(resources.gpus.len()) {
        choose_among_own(&mut given, &of_gpus);
    }
    variables.extend(of_gpus);
    variables.extend(mps_variables(&resources.gpus, mps_directory));
    variables.extend(given);
    variables.extend_from_slice(&start.variables);
    let token = &wanted.token;
    variables.push(own("MUSTER_EXPERIMENT_ID", token.experiment.to_string()));
    variables.push(own("MUSTER_ATTEMPT", token.attempt.to_string()));
    variables.push(own("MUSTER_RANK", wanted.rank.to_string()));
    variables.push(own("MUSTER_NODES", wanted.spec.resources.nodes.to_string()));
    // Names the processes of this very attempt, should its holder ever be gone.
    variables.push(own(MACHINE_NAME_VARIABLE, machine_name.to_owned()));
    python::name_in(&mut variables, Path::new(temporary));
    // Names that no environment can hold would make the command fail to start for a reason that nobody sees.
    variables.retain(|(name, value)| {
        !name.is_empty() && !name.contains(['=', '\0']) && !value.contains('\0')
    });
    variables
}

/// Tells CUDA which GPUs to use, and the supervisor which to hide.
fn gpu_variables(start: &StartAttempt, confinement: &Confinement) -> Vec<(String, String)> {
    let own = |name: &str, value: String| (name.to_owned(), value);
    let shares = &start.wanted.resources.gpus;
    let chooses = start.wanted.spec.names_other_gpus(shares.len());
    let minors = start.gpu_device_minors.as_deref().filter(|_| !chooses);
    let devices = minors.and_then(|minors| gpu_devices::allowed(confinement, minors));

    let variables = start.wanted.spec.filled_variables();
    let has_own_order = variables
        .iter()
        .any(|(name, order)| name == GPU_ORDER && order != PCI_ORDER);
    let visible = if !start.gpus.is_empty() && (!start.gpus_by_number || has_own_order) {
        start.gpus.clone()
    } else if devices.is_some() {
        // CUDA numbers only the GPUs that it can open.
        (0..shares.len()).map(|number| number.to_string()).collect()
    } else {
        let numbers = shares.iter().map(|share| share.index.0.to_string());
        numbers.collect()
    };
    let mut variables = vec![own(VISIBLE_GPUS, visible.join(","))];
    variables.extend(devices.map(|files| own(gpu_devices::VARIABLE, files)));
    if !shares.is_empty() {
        variables.push(own(GPU_ORDER, PCI_ORDER.to_owned()));
        // Otherwise torchrun starts one worker, whatever the number of GPUs.
        variables.push(own("PET_NPROC_PER_NODE", shares.len().to_string()));
    }
    variables
}

/// The numbers in a job's own `CUDA_VISIBLE_DEVICES` count its reserved GPUs, also where the machine's others are not hidden.
fn choose_among_own(given: &mut [(String, String)], of_gpus: &[(String, String)]) {
    let reserved = of_gpus.iter().filter(|(name, _)| name == VISIBLE_GPUS);
    let reserved: Vec<&str> = reserved.flat_map(|(_, gpus)| gpus.split(',')).collect();
    for (_, value) in given.iter_mut().filter(|(name, _)| name == VISIBLE_GPUS) {
        let own = value
            .split(',')
            .map(|entry| match entry.trim().parse::<usize>() {
                Ok(number) => reserved.get(number).copied().unwrap_or(entry),
                Err(_) => entry,
            });
        *value = Vec::from_iter(own).join(",");
    }
}

/// For a job that shares a GPU on a machine where MPS runs: through it, with its share of the GPU's threads.
fn mps_variables(gpus: &[GpuShare], directory: &Path) -> Vec<(String, String)> {
    let Some((share, path)) = through_mps(gpus, directory) else {
        return Vec::new();
    };
    let percent = share.milli.div_ceil(WHOLE_GPU / 100).max(1);
    let own = |name: &str, value: String| (name.to_owned(), value);
    vec![
        own("CUDA_MPS_PIPE_DIRECTORY", path.to_owned()),
        own("CUDA_MPS_ACTIVE_THREAD_PERCENTAGE", percent.to_string()),
    ]
}

/// What a container needs of the machine for these variables to lead to the server of MPS: its pipes and its memory.
pub(super) fn mps_mounts(gpus: &[GpuShare], directory: &Path) -> Vec<HostMount> {
    let places = through_mps(gpus, directory).map(|(_, pipes)| [pipes, SHARED_MEMORY]);
    let mount = |path: &str| HostMount {
        path: path.to_owned(),
        read_only: false,
        target: Since::default(),
    };
    places.into_iter().flatten().map(mount).collect()
}

/// The share of a GPU that is used through MPS, and where its pipes are.
fn through_mps<'a>(gpus: &'a [GpuShare], directory: &'a Path) -> Option<(&'a GpuShare, &'a str)> {
    let share = gpus.iter().find(|share| share.milli < WHOLE_GPU)?;
    let path = directory.to_str()?;
    directory.is_dir().then_some((share, path))
}

/// Carries the name of the attempt on this machine.
pub(super) const MACHINE_NAME_VARIABLE: &str = "MUSTER_ATTEMPT_NAME";

/// Lets only this user in: orders hold variables, which may be secrets.
pub(super) fn restrict(directory: &Path) -> io::Result<()> {
    std::fs::set_permissions(directory, std::fs::Permissions::from_mode(0o700))
}

#[cfg(test)]
mod tests {
    use types::GpuIndex;

    use super::*;

    #[test]
    fn a_container_reaches_the_server_of_mps_where_its_variables_name_one() {
        let pipes = tempfile::tempdir().unwrap();
        let given = |milli, directory: &Path| {
            let gpus = [GpuShare {
                index: GpuIndex(0),
                milli,
                vram_bytes: 0,
            }];
            let mounts = mps_mounts(&gpus, directory).into_iter();
            let mounts: Vec<String> = mounts.map(|mount| mount.path).collect();
            (mps_variables(&gpus, directory).len(), mounts)
        };
        let directory = pipes.path().to_str().unwrap();
        let expected = vec![directory.to_owned(), SHARED_MEMORY.to_owned()];
        assert_eq!(given(500, pipes.path()), (2, expected));
        assert_eq!(given(1_000, pipes.path()), (0, Vec::new()));
        assert_eq!(given(500, &pipes.path().join("none")), (0, Vec::new()));
    }
}
