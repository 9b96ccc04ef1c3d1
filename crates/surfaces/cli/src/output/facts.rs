//! What an attempt ran on and with, in lines; its variables are for the caller.

use api::{FactsView, GpuFactView};

/// Name and value of each line; what is not known has an empty value.
pub(crate) fn lines(facts: &FactsView) -> Vec<(&'static str, String)> {
    vec![
        ("processor", facts.cpu.clone()),
        ("gpus", gpus(&facts.gpus)),
        ("driver", driver(facts)),
        ("system", system(facts)),
        ("python", facts.python.clone()),
        ("locale", facts.locale.clone()),
        ("image", facts.image.clone()),
    ]
}

/// `H200 (GPU-1), H200 (GPU-2)`.
fn gpus(gpus: &[GpuFactView]) -> String {
    let named = gpus.iter().map(|gpu| match gpu.uuid.as_str() {
        "" => gpu.model.clone(),
        uuid => format!("{} ({uuid})", gpu.model),
    });
    named.collect::<Vec<_>>().join(", ")
}

/// `570.172.08, CUDA 12.8`; CUDA is that of the driver, a program may bring an older one.
fn driver(facts: &FactsView) -> String {
    match facts.cuda.as_str() {
        "" => facts.driver.clone(),
        cuda => format!("{}, CUDA up to {cuda}", facts.driver),
    }
}

fn system(facts: &FactsView) -> String {
    match facts.kernel.as_str() {
        "" => facts.os.clone(),
        kernel => format!("{}, kernel {kernel}", facts.os),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_known_is_an_empty_value() {
        assert!(
            lines(&FactsView::default())
                .iter()
                .all(|(_, value)| value.is_empty())
        );
        let facts = FactsView {
            os: "Debian GNU/Linux 12".to_owned(),
            kernel: "6.1.0".to_owned(),
            driver: "570.1".to_owned(),
            cuda: "12.8".to_owned(),
            gpus: vec![GpuFactView {
                uuid: "GPU-1".to_owned(),
                model: "H200".to_owned(),
            }],
            ..FactsView::default()
        };
        let lines = lines(&facts);
        let value = |name| {
            lines
                .iter()
                .find(|(known, _)| *known == name)
                .unwrap()
                .1
                .as_str()
        };
        assert_eq!(value("system"), "Debian GNU/Linux 12, kernel 6.1.0");
        assert_eq!(value("driver"), "570.1, CUDA up to 12.8");
        assert_eq!(value("gpus"), "H200 (GPU-1)");
    }
}
