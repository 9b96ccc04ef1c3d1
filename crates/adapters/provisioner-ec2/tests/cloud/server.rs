//! moto, a server of EC2's API in Python: installed once, beside what cargo builds, and started for each test.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// The release that the tests were written against.
const MOTO: &str = "moto[ec2,server]==5.2.5";
/// Importing it takes seconds, on a busy machine many.
const PATIENCE: Duration = Duration::from_secs(120);

pub(crate) struct Moto {
    pub(crate) port: u16,
    process: Child,
}

impl Drop for Moto {
    fn drop(&mut self) {
        self.process.kill().expect("it is ours");
        self.process.wait().expect("it was killed");
    }
}

/// Several tests of this program begin at the same time: one installs.
static INSTALLING: Mutex<()> = Mutex::new(());

fn installed() -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("moto");
    let _one = INSTALLING.lock().expect("no test panics while it installs");
    if directory.join("ready").exists() {
        return directory;
    }
    let run = |program: PathBuf, arguments: &[&str]| {
        let done = Command::new(&program).args(arguments).status();
        let done = done.unwrap_or_else(|error| panic!("{}: {error}", program.display()));
        assert!(done.success(), "{} {arguments:?}", program.display());
    };
    let at = directory.to_str().expect("a path in text");
    run("python3".into(), &["-m", "venv", "--clear", at]);
    run(directory.join("bin/pip"), &["install", "--quiet", MOTO]);
    std::fs::write(directory.join("ready"), MOTO).expect("it can be written");
    directory
}

impl Moto {
    pub(crate) fn start() -> Self {
        let program = installed().join("bin/moto_server");
        // Free now: moto itself cannot take any free port and say which.
        let free = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = free.local_addr().expect("it is bound").port();
        drop(free);
        let process = Command::new(program)
            .args(["-H", "127.0.0.1", "-p", &port.to_string()])
            .env("MOTO_AMIS_PATH", "tests/cloud/images.json")
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        let moto = Self {
            port,
            process: process.expect("moto starts"),
        };
        let since = Instant::now();
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            assert!(since.elapsed() < PATIENCE, "moto does not answer");
            std::thread::yield_now();
        }
        moto
    }

    /// Asks as a person would by hand; moto does not check the signature.
    pub(crate) fn ask(&self, action: &str) -> String {
        let body = format!("Version=2016-11-15&Action={action}");
        let request = format!(
            "POST / HTTP/1.1\r\nHost: ec2.us-east-1.amazonaws.com\r\nAuthorization: AWS4-HMAC-SHA256 Credential=x/20260101/us-east-1/ec2/aws4_request, SignedHeaders=host, Signature=x\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
            body.len()
        );
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).expect("moto answers");
        stream.write_all(request.as_bytes()).expect("it listens");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("it answers");
        answer
    }

    pub(crate) fn subnet(&self, zone: &str) -> String {
        let answer = self.ask(&format!(
            "DescribeSubnets&Filter.1.Name=availability-zone&Filter.1.Value.1={zone}"
        ));
        within(&answer, "subnetId")
    }

    pub(crate) fn security_group(&self) -> String {
        within(&self.ask("DescribeSecurityGroups"), "groupId")
    }

    /// An image of its own.
    pub(crate) fn image(&self, name: &str) -> String {
        within(
            &self.ask(&format!("RegisterImage&Name={name}&Architecture=x86_64")),
            "imageId",
        )
    }

    /// Makes the launch template `muster` with these fields.
    pub(crate) fn template(&self, fields: &[&str]) {
        let fields = fields.join("&LaunchTemplateData.");
        let question =
            format!("CreateLaunchTemplate&LaunchTemplateName=muster&LaunchTemplateData.{fields}");
        within(&self.ask(&question), "launchTemplateId");
    }

    pub(crate) fn user_data(&self, instance: &str) -> String {
        let question =
            format!("DescribeInstanceAttribute&Attribute=userData&InstanceId={instance}");
        let answer = self.ask(&question);
        let encoded = within(&answer, "value");
        let decoder = Command::new("base64")
            .arg("-d")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn();
        let mut decoder = decoder.expect("base64 runs");
        let mut stdin = decoder.stdin.take().expect("it is piped");
        stdin
            .write_all(encoded.trim().as_bytes())
            .expect("it reads");
        drop(stdin);
        let output = decoder.wait_with_output().expect("it ends");
        String::from_utf8(output.stdout).expect("the script is text")
    }
}

/// The text of the first element of a name.
fn within(answer: &str, element: &str) -> String {
    let start = answer.split_once(&format!("<{element}>"));
    let text = start.and_then(|(_, rest)| rest.split_once("</"));
    let (text, _) = text.unwrap_or_else(|| panic!("no {element} in {answer}"));
    text.to_owned()
}
