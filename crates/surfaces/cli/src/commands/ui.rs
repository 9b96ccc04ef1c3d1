//! `muster ui`.

use std::process::{Command, Stdio};

use api::LoginLink;

use super::Session;
use crate::client::{Request, parse};
use crate::error::Error;

/// Options of `muster ui`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Only print the link
    #[arg(long)]
    print: bool,
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    let bytes = session
        .change(|| Request::json("/login-links", &()))
        .await?;
    session.print(&bytes, "a link", |link: &LoginLink, _| link.url.clone())?;
    if arguments.print || session.terminal.json {
        return Ok(());
    }
    let LoginLink { url } = parse(&bytes, "a link")?;
    let browser = session.surroundings.browser.as_ref();
    let open = |program| {
        Command::new(program)
            .arg(&url)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
    };
    if browser.is_none_or(|program| open(program).is_err()) {
        session.terminal.note("open this link in a browser; it works once. From another machine, forward its port first with `ssh -L`");
    }
    Ok(())
}
