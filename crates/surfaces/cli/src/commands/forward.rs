//! `muster forward`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use api::{SessionRequest, SessionView, WhyView};
use hyper::Method;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};

use super::{INTERRUPTED, READ_WINDOW, Session};
use crate::client::{Client, Payload, Request, encode, parse};
use crate::error::Error;
use crate::inside::{enter, open};
use crate::output::amounts::plain;
use crate::retry::while_unavailable;

/// Connections at once: what one attempt takes.
const MAX_CONNECTIONS: usize = 128;
/// Between two looks whether the experiment still runs.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// Options of `muster forward`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// A running experiment: its id, an id prefix or its name
    experiment: String,
    /// The local port (0: any free one), and the job's port if it differs
    #[arg(value_name = "[LOCAL:]REMOTE", value_parser = ports)]
    ports: Ports,
    /// Rank of a multi-node experiment (default 0)
    #[arg(long, value_name = "NUMBER")]
    rank: Option<u32>,
    /// Local address to listen on; one beyond loopback admits other machines
    #[arg(long, value_name = "IP", default_value_t = IpAddr::V4(Ipv4Addr::LOCALHOST))]
    address: IpAddr,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Ports {
    local: u16,
    remote: u16,
}

fn ports(text: &str) -> Result<Ports, String> {
    let port = |text: &str| {
        let port = text.parse::<u16>();
        port.map_err(|_other| format!("{text:?} is not a port: write 8888, or 8080:8888"))
    };
    let (local, remote) = text.split_once(':').unwrap_or((text, text));
    let ports = Ports {
        local: port(local)?,
        remote: port(remote)?,
    };
    match ports.remote {
        0 => Err("give the port on which the experiment listens: 8888, or 0:8888".to_owned()),
        _ => Ok(ports),
    }
}

/// Listens until the experiment is over or Ctrl-C.
pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<ExitCode, Error> {
    let terminal = &session.terminal;
    let remote = arguments.ports.remote;
    let request = SessionRequest {
        rank: arguments.rank,
        port: Some(remote),
        ..SessionRequest::default()
    };
    let ask = async || open(&session.client, &arguments.experiment, &request).await;
    let opened = while_unavailable(READ_WINDOW, terminal, ask).await?;
    let wanted = SocketAddr::new(arguments.address, arguments.ports.local);
    let listen = async {
        let listener = TcpListener::bind(wanted).await?;
        let address = listener.local_addr()?;
        Ok((listener, address))
    };
    let (listener, address) = listen.await.map_err(|source| Error::Listen {
        address: wanted.to_string(),
        source,
    })?;
    let (id, node) = (plain(&opened.experiment), plain(&opened.node));
    terminal.print(&format!("http://{address}"))?;
    terminal.note(&format!(
        "leads to port {remote} of {id} on {node}, until it ends or you press Ctrl-C"
    ));
    tokio::select! {
        failed = accept(&listener, &opened, session) => failed,
        over = watch(&opened, session) => {
            let over = over?;
            terminal.note(&format!("{id} is {}: {}", plain(&over.state), plain(&over.summary)));
            Ok(ExitCode::SUCCESS)
        }
        interrupted = tokio::signal::ctrl_c() => {
            interrupted.map_err(Error::Signal)?;
            Ok(ExitCode::from(INTERRUPTED))
        }
    }
}

async fn accept(
    listener: &TcpListener,
    opened: &SessionView,
    session: &Session,
) -> Result<ExitCode, Error> {
    let places = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let (failures, mut failed) = mpsc::channel::<Option<Error>>(MAX_CONNECTIONS);
    let mut said = String::new();
    loop {
        let next = async {
            let place = Arc::clone(&places).acquire_owned().await;
            (listener.accept().await, place)
        };
        let (accepted, place) = tokio::select! {
            next = next => next,
            outcome = failed.recv() => {
                // A browser asks again and again: the same is said once, until it went well.
                match outcome.flatten() {
                    Some(error) if error.to_string() != said => {
                        session.terminal.error(&error);
                        said = error.to_string();
                    }
                    Some(_) => {}
                    None => said.clear(),
                }
                continue;
            }
        };
        let (stream, _) = accepted.map_err(|source| Error::Listen {
            address: "the port any more".to_owned(),
            source,
        })?;
        let (client, ticket) = (session.client.clone(), opened.ticket.clone());
        let failures = failures.clone();
        tokio::spawn(async move {
            carry(stream, &client, &ticket, &failures).await;
            drop(place);
        });
    }
}

async fn carry(
    mut stream: TcpStream,
    client: &Client,
    ticket: &str,
    outcomes: &mpsc::Sender<Option<Error>>,
) {
    let entered = async {
        stream.set_nodelay(true).map_err(Error::Output)?;
        enter(client, ticket).await
    };
    let (inside, outcome) = match entered.await {
        Ok(inside) => (Some(inside), None),
        Err(error) => (None, Some(error)),
    };
    // Full: the same was said by others.
    drop(outcomes.try_send(outcome));
    if let Some(mut inside) = inside
        && copy_bidirectional(&mut stream, &mut inside).await.is_err()
    {
        // One end broke off: the other sees it now.
    }
}

/// Until its attempt is over; why.
async fn watch(opened: &SessionView, session: &Session) -> Result<WhyView, Error> {
    let path = format!("/experiments/{}/why", encode(&opened.experiment));
    loop {
        tokio::time::sleep(LOOK_INTERVAL).await;
        let request = Request::new(Method::GET, path.clone(), Payload::empty());
        let view: WhyView = match session.client.ask(request).await {
            Ok(answer) => parse(&answer, "a reason")?,
            Err(error) if error.may_pass() => continue,
            Err(error) => return Err(error),
        };
        if !matches!(view.state.as_str(), "running" | "stopping") {
            return Ok(view);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_one_or_two_and_the_far_one_is_known() {
        let pair = |local, remote| Ok(Ports { local, remote });
        assert_eq!(ports("8888"), pair(8_888, 8_888));
        assert_eq!(ports("80:8888"), pair(80, 8_888));
        assert_eq!(ports("0:8888"), pair(0, 8_888));
        for bad in ["", "0", "x", "1:2:3", "70000", "80:0", "host:80"] {
            assert!(ports(bad).is_err(), "{bad}");
        }
    }
}
