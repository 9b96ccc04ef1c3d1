//! What the real EC2 does and moto does not: one machine for one client token, small pages, and faults on order.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

/// moto lacks the quotas of EC2.
pub(crate) const QUOTA: &str = "GetServiceQuota";

/// What happens to the next request of a kind.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// Refused with this status and code.
    Refuse(u16, &'static str),
    /// Carried out, and nobody hears of it.
    LoseAnswer,
    /// Answered as if nothing was there.
    SeeNothing,
}

#[derive(Default)]
struct Memory {
    faults: BTreeMap<String, Vec<Fault>>,
    /// Bodies of the requests, by action; decoded.
    seen: BTreeMap<String, Vec<String>>,
    /// Client token → what was asked and what was answered.
    launched: BTreeMap<String, (String, Vec<u8>)>,
}

pub(crate) struct Proxy {
    pub(crate) port: u16,
    memory: Arc<Mutex<Memory>>,
}

impl Proxy {
    /// Before the server at a port; ends with the test's process.
    pub(crate) fn start(server: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = listener.local_addr().expect("it is bound").port();
        let memory = Arc::new(Mutex::new(Memory::default()));
        let shared = Arc::clone(&memory);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let shared = Arc::clone(&shared);
                // A caller that went away needs no answer.
                std::thread::spawn(move || drop(serve(stream, server, &shared)));
            }
        });
        Self { port, memory }
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().expect("the proxy lives")
    }

    /// From now on: these, one request each.
    pub(crate) fn plan(&self, action: &str, faults: &[Fault]) {
        let mut faults = faults.to_vec();
        faults.reverse();
        self.memory().faults.insert(action.to_owned(), faults);
    }

    pub(crate) fn count(&self, action: &str) -> usize {
        self.memory().seen.get(action).map_or(0, Vec::len)
    }

    /// The body of the newest request of a kind.
    pub(crate) fn newest(&self, action: &str) -> String {
        let memory = self.memory();
        let seen = memory.seen.get(action).and_then(|seen| seen.last());
        seen.expect("there was one").clone()
    }
}

fn serve(mut caller: TcpStream, server: u16, memory: &Mutex<Memory>) -> std::io::Result<()> {
    let (head, body) = read(&mut caller)?;
    let action = match head.contains(QUOTA) {
        true => QUOTA.to_owned(),
        false => parameter(&body, "Action"),
    };
    let (fault, known) = {
        let mut memory = memory.lock().expect("no thread panics with it");
        let seen = memory.seen.entry(action.clone()).or_default();
        seen.push(decoded(&body));
        let fault = memory.faults.get_mut(&action).and_then(Vec::pop);
        let token = parameter(&body, "ClientToken");
        (fault, memory.launched.get(&token).cloned())
    };
    if let Some(Fault::Refuse(status, code)) = fault {
        return caller.write_all(&refusal(status, code));
    }
    if action == QUOTA {
        let vcpus = if fault.is_some() { 0 } else { 8 };
        return caller.write_all(&answer(200, &format!(r#"{{"Quota":{{"Value":{vcpus}}}}}"#)));
    }
    let beside = ["&SubnetId=", "&SecurityGroupId."]
        .iter()
        .any(|name| body.contains(name));
    if beside && body.contains("&NetworkInterface.") {
        return caller.write_all(&refusal(400, "InvalidParameterCombination"));
    }
    if let Some((asked, answer)) = known.filter(|_| action == "RunInstances") {
        return if asked == body {
            caller.write_all(&answer)
        } else {
            caller.write_all(&refusal(400, "IdempotentParameterMismatch"))
        };
    }
    if let Some(Fault::SeeNothing) = fault {
        let nothing = "<DescribeInstancesResponse xmlns=\"http://ec2.amazonaws.com/doc/2016-11-15/\"><reservationSet/></DescribeInstancesResponse>";
        return caller.write_all(&answer(200, nothing));
    }
    // The smallest page that EC2 gives.
    let body_there = body.replace("MaxResults=1000", "MaxResults=5");
    let answered = forward(server, &head, &body_there)?;
    let is_dry = parameter(&body, "DryRun") == "true";
    if action == "RunInstances" && !is_dry && answered.starts_with(b"HTTP/1.1 200") {
        let token = parameter(&body, "ClientToken");
        let mut memory = memory.lock().expect("no thread panics with it");
        memory.launched.insert(token, (body, answered.clone()));
    }
    if let Some(Fault::LoseAnswer) = fault {
        return Ok(());
    }
    caller.write_all(&answered)
}

/// Head and body of a request.
fn read(stream: &mut impl Read) -> std::io::Result<(String, String)> {
    let mut bytes = Vec::new();
    let mut part = [0; 4_096];
    loop {
        let text = String::from_utf8_lossy(&bytes).into_owned();
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let length = head.lines().find_map(|line| {
                let (name, value) = line.split_once(':')?;
                let is_length = name.eq_ignore_ascii_case("content-length");
                is_length.then(|| value.trim().parse::<usize>().expect("a number"))
            });
            if body.len() >= length.unwrap_or_default() {
                return Ok((head.to_owned(), body.to_owned()));
            }
        }
        match stream.read(&mut part)? {
            0 => return Err(std::io::ErrorKind::UnexpectedEof.into()),
            count => bytes.extend_from_slice(&part[..count]),
        }
    }
}

fn forward(server: u16, head: &str, body: &str) -> std::io::Result<Vec<u8>> {
    let kept = head.lines().filter(|line| {
        let name = line.split(':').next().unwrap_or_default();
        !["content-length", "connection", "expect"].contains(&name.to_lowercase().as_str())
    });
    let head = kept.collect::<Vec<_>>().join("\r\n");
    let length = body.len();
    let mut stream = TcpStream::connect(("127.0.0.1", server))?;
    let request = format!("{head}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}");
    stream.write_all(request.as_bytes())?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer)?;
    Ok(answer)
}

fn parameter(body: &str, name: &str) -> String {
    let pairs = body.split('&').filter_map(|pair| pair.split_once('='));
    let found = pairs.into_iter().find(|(key, _)| *key == name);
    found.map(|(_, value)| value.to_owned()).unwrap_or_default()
}

/// Percent signs undone, as far as the tests look.
fn decoded(body: &str) -> String {
    body.replace("%2D", "-")
        .replace("%2F", "/")
        .replace("%3A", ":")
}

fn answer(status: u16, body: &str) -> Vec<u8> {
    let length = body.len();
    format!(
        "HTTP/1.1 {status} X\r\nContent-Type: text/xml\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )
    .into_bytes()
}

fn refusal(status: u16, code: &str) -> Vec<u8> {
    let body = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?><Response><Errors><Error><Code>{code}</Code><Message>as the test wants it</Message></Error></Errors><RequestID>r</RequestID></Response>"
    );
    answer(status, &body)
}
