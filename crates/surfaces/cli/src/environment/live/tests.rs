use super::*;

fn line(json: &str) -> String {
    match way(&serde_json::from_str(json).unwrap()) {
        Way::Requirement(line) => line,
        Way::Local(directory) => format!("in {directory}"),
    }
}

#[test]
fn packages_made_for_a_gpu_come_from_the_index_that_has_them() {
    let index = |end: &str| Some(format!("--extra-index-url {PYTORCH}/{end}\n"));
    for (version, found) in [
        ("2.4.0+cu121", index("cu121")),
        ("2.4.0+cpu", index("cpu")),
        ("2.4.0+rocm6.1", index("rocm6.1")),
        ("2.4.0", None),
        ("1.0+g12ab", None),
        ("1.0+cu12torch2.3", None),
        ("1.0+cu", None),
    ] {
        assert_eq!(pytorch_index(version), found, "{version}");
    }
}

#[test]
fn each_package_is_named_by_how_it_came() {
    let package = |rest: &str| {
        line(&format!(
            r#"{{"name": "x", "version": "1.2+cu121", {rest}}}"#
        ))
    };
    assert_eq!(package(r#""direct": null, "place": null"#), "x==1.2+cu121");
    assert_eq!(
        package(r#""direct": null, "place": "/home/ann/x""#),
        "in /home/ann/x"
    );
    let direct = |json: &str| package(&format!(r#""place": null, "direct": {json}"#));
    let own = tempfile::tempdir().unwrap();
    let own = own.path().join("my é x");
    std::fs::create_dir(&own).unwrap();
    let url = own
        .display()
        .to_string()
        .replace(' ', "%20")
        .replace('é', "%C3%A9");
    let in_place = r#""dir_info": {"editable": true}"#;
    assert_eq!(
        direct(&format!(r#"{{"url": "file://{url}", {in_place}}}"#)),
        format!("in {}", own.display())
    );
    let of_conda = r#"{"url": "file:///croot/x/work", "dir_info": {}}"#;
    assert_eq!(direct(of_conda), "x==1.2+cu121");
    assert_eq!(
        direct(
            r#"{"url": "https://t@host/x.git", "vcs_info": {"vcs": "git", "commit_id": "01ab"}, "subdirectory": "py"}"#
        ),
        "x @ git+https://host/x.git@01ab#subdirectory=py"
    );
    assert_eq!(
        direct(r#"{"url": "https://host/x.whl", "archive_info": {}}"#),
        "x @ https://host/x.whl"
    );
}
