//! Packages that are published under several names, and install the same files.

/// Whether installing both would leave a mixture of the two. The names are normalized.
pub(in crate::environment) fn is_other_build(name: &str, other: &str) -> bool {
    name != other && family(name) == family(other)
}

fn family(name: &str) -> &str {
    const BUILDS: [&str; 8] = [
        "binary", "cpu", "gpu", "headless", "macos", "nightly", "rocm", "simd",
    ];
    let is_cuda = |build: &str| {
        let version = build.strip_prefix("cuda").or(build.strip_prefix("cu"));
        version.is_some_and(|version| version.trim_end_matches('x').parse::<u16>().is_ok())
    };
    match name.rsplit_once('-') {
        Some((base, build)) if BUILDS.contains(&build) || is_cuda(build) => family(base),
        Some(("opencv-contrib", "python")) => "opencv-python",
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_is_told_from_an_extension() {
        for (name, other, expected) in [
            ("opencv-python", "opencv-contrib-python-headless", true),
            ("faiss-cpu", "faiss-gpu-cu12", true),
            ("cupy-cuda11x", "cupy", true),
            ("dask-cuda", "dask", false),
            ("keras-contrib", "keras", false),
        ] {
            assert_eq!(is_other_build(name, other), expected, "{name}");
        }
    }
}
