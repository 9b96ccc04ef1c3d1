//! The far store: a real server of the S3 interface, moto's, on loopback.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use service::view::StorageView;

use crate::harness::skip::say_skipped;
use crate::harness::{Lab, Node, PATIENCE, wait_until};

/// The program that serves it; `pip install 'moto[s3,server]'` brings it.
const SERVER: &str = "moto_server";

/// The server, with one bucket.
struct Bucket {
    server: Child,
    address: String,
}

impl Bucket {
    fn new() -> Option<Self> {
        let mut server = Command::new(SERVER)
            .args(["--host", "127.0.0.1", "--port", "0"])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .ok()?; // not installed
        let lines = BufReader::new(server.stderr.take()?).lines();
        let mut lines = lines.map_while(Result::ok);
        let address = lines.find_map(|line| {
            let rest = line.split("http://").nth(1)?;
            Some(rest.split_whitespace().next()?.to_owned())
        });
        // Whoever does not read what it says holds it up.
        std::thread::spawn(move || lines.count());
        let bucket = Self {
            server,
            address: address.expect("moto says where it listens"),
        };
        assert!(bucket.ask("PUT", "/lost-and-found").contains(" 200 "));
        Some(bucket)
    }

    fn ask(&self, method: &str, path: &str) -> String {
        let mut stream = TcpStream::connect(&self.address).expect("moto listens");
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: {}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
            self.address
        );
        stream.write_all(request.as_bytes()).unwrap();
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).unwrap();
        String::from_utf8_lossy(&answer).into_owned()
    }
}

impl Drop for Bucket {
    fn drop(&mut self) {
        self.server.kill().unwrap();
        self.server.wait().unwrap();
    }
}

/// The blobs of a store, each as `ab/cdef…`.
fn names(blobs: &Path) -> Vec<String> {
    let mut names = Vec::new();
    for shard in fs::read_dir(blobs).unwrap() {
        let shard = shard.unwrap();
        let directory = shard.file_name().into_string().unwrap();
        for file in fs::read_dir(shard.path()).into_iter().flatten() {
            let file = file.unwrap().file_name().into_string().unwrap();
            // Chunk indexes and unfinished files have other names.
            names.extend((file.len() == 62).then(|| format!("{directory}/{file}")));
        }
    }
    names
}

fn far(node: &Node) -> String {
    let view: StorageView = node.ask(&["data", "gc", "--dry-run"]);
    view.nodes[0].far.clone()
}

#[test]
fn what_the_cluster_has_lost_comes_back_from_the_far_store() {
    let Some(bucket) = Bucket::new() else {
        return say_skipped("moto_server is not installed");
    };
    let lab = Lab::new();
    let mut node = lab.machine("a");
    let settings = node.data().join("muster.toml");
    let text = fs::read_to_string(&settings).unwrap();
    let own = format!(
        "{text}[far_store]\nurl = \"s3://lost-and-found/lab\"\nendpoint = \"http://{}\"\n",
        bucket.address
    );
    fs::write(&settings, own).unwrap();
    for (name, value) in [
        ("AWS_ACCESS_KEY_ID", "anybody"),
        ("AWS_SECRET_ACCESS_KEY", "anything"),
        // Looks come as often.
        ("MUSTER_COPIES_REMADE_AFTER", "6s"),
    ] {
        node.variables.push((name.to_owned(), value.to_owned()));
    }
    node.up(&["--new"]);

    let cells = lab.path().join("cells");
    fs::create_dir(&cells).unwrap();
    // More than one part of a large object.
    let large: Vec<u8> = (0..17_000_000_u32).map(|at| (at % 251) as u8).collect();
    fs::write(cells.join("large.bin"), &large).unwrap();
    fs::write(cells.join("labels.csv"), "1,2\n").unwrap();
    let path = cells.to_str().unwrap();
    node.muster(&["data", "put", path, "--name", "cells"])
        .success();
    node.muster(&["data", "pin", "cells@1"]).success();
    let words = [
        "--output",
        "out.txt",
        "--",
        "sh",
        "-c",
        "echo kept > out.txt",
    ];
    let id = node.submit(&words);
    assert_eq!(node.wait_end(&id).summary.state, "finished");
    wait_until(PATIENCE, "all that is here is in the bucket", || {
        let listed = bucket.ask("GET", "/lost-and-found?list-type=2");
        let here = names(&node.data().join("blobs"));
        let is_there = |name: &String| listed.contains(&format!("lab/blobs/{name}<"));
        here.iter().all(is_there).then_some(())
    });
    println!("{}", node.muster(&["data", "gc", "--dry-run"]).success());

    node.terminate();
    let blobs = node.data().join("blobs");
    for entry in fs::read_dir(&blobs).unwrap() {
        let path = entry.unwrap().path();
        for file in fs::read_dir(&path).into_iter().flatten() {
            fs::remove_file(file.unwrap().path()).unwrap();
        }
    }
    node.up(&[]);
    let back = lab.path().join("back");
    let to = back.to_str().unwrap();
    node.muster(&["data", "get", "cells", to]).success();
    assert!(fs::read(back.join("large.bin")).unwrap() == large);
    let kept = node.muster(&["get", &id, "out.txt", "--to", "-"]).success();
    assert_eq!(kept, "kept\n");
    assert!(node.log().contains("fetched from object storage"));
}

#[test]
fn a_bucket_that_cannot_be_reached_holds_up_nothing_and_says_why() {
    let lab = Lab::new();
    let mut node = lab.machine("a");
    let settings = node.data().join("muster.toml");
    let text = fs::read_to_string(&settings).unwrap();
    // Port 9 of loopback: nobody listens.
    let own = "[far_store]\nurl = \"s3://nobody/x\"\nendpoint = \"http://127.0.0.1:9\"\n";
    fs::write(&settings, text + own).unwrap();
    for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] {
        node.variables.push((name.to_owned(), "x".to_owned()));
    }
    node.up(&["--new"]);
    let id = node.submit(&["--", "true"]);
    assert_eq!(node.wait_end(&id).summary.state, "finished");
    // Its client tries again for a while before it gives up.
    let patience = PATIENCE + Duration::from_secs(60);
    let said = wait_until(
        patience,
        "the node says that the bucket does not answer",
        || Some(far(&node)).filter(|said| said.starts_with("s3://nobody/x: ")),
    );
    println!("{said}");
}
