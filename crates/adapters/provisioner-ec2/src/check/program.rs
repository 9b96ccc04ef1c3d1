//! Whether muster can run on the image.

use aws_sdk_ec2::types::Image;
use provisioner::Requirements;

use crate::cloud::Cloud;

/// Words of an image's name or description, in lower case, and the minor version of its glibc 2.
const SYSTEMS: [(&[&str], u32); 9] = [
    (&["ubuntu", "20.04"], 31),
    (&["ubuntu", "22.04"], 35),
    (&["ubuntu", "24.04"], 39),
    (&["debian-11"], 31),
    (&["debian-12"], 36),
    (&["amazon linux 2023"], 34),
    (&["al2023"], 34),
    (&["amazon linux 2"], 26),
    (&["amzn2"], 26),
];

impl Cloud {
    pub(super) async fn check_program(&self, image: &Image) -> Result<String, String> {
        let needs = match &self.bucket {
            Some(bucket) => Some(Requirements::of(
                &bucket.program_bytes().map_err(|failed| failed.message)?,
            )),
            None => {
                let beside = std::env::current_exe()
                    .unwrap_or_default()
                    .with_file_name("muster");
                self.settings.binary().requirements(&[beside]).await
            }
        };
        match needs {
            Some(needs) => runs_on(needs?, image),
            None => Ok("not checked: the program could not be fetched from here".to_owned()),
        }
    }
}

fn runs_on(needs: Requirements, image: &Image) -> Result<String, String> {
    let architecture = image.architecture().map_or("x86_64", |one| one.as_str());
    if architecture != needs.architecture {
        return Err(format!(
            "the program is for {}, but the image for {architecture}",
            needs.architecture
        ));
    }
    let Some((major, minor)) = needs.glibc else {
        return Ok(architecture.to_owned());
    };
    let text = [image.name(), image.description()]
        .map(Option::unwrap_or_default)
        .join(" ")
        .to_lowercase();
    match SYSTEMS
        .iter()
        .find(|(words, _)| words.iter().all(|word| text.contains(word)))
    {
        Some((_, has)) if (2, *has) < (major, minor) => Err(format!(
            "the program needs glibc {major}.{minor}, but the image has 2.{has}: use a newer image, or a packaged muster (glibc 2.28)"
        )),
        Some(_) => Ok(format!("{architecture}, glibc {major}.{minor}")),
        None => Ok(format!(
            "{architecture}; the image must have glibc {major}.{minor} or later"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_architecture_or_a_newer_glibc_is_reported() {
        let check = |architecture, minor, name| {
            runs_on(
                Requirements {
                    architecture,
                    glibc: Some((2, minor)),
                },
                &Image::builder().name(name).build(),
            )
        };
        assert!(
            check("arm64", 28, "mine")
                .unwrap_err()
                .contains("for arm64")
        );
        assert!(
            check("x86_64", 38, "GPU AMI (Ubuntu 22.04)")
                .unwrap_err()
                .contains("has 2.35")
        );
        assert!(check("x86_64", 28, "GPU AMI (Amazon Linux 2)").is_err());
        assert!(check("x86_64", 34, "GPU AMI (Amazon Linux 2023)").is_ok());
        assert!(
            check("x86_64", 38, "mine")
                .unwrap()
                .contains("must have glibc 2.38")
        );
    }
}
