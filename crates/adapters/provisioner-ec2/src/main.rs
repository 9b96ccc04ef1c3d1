//! The provider for Amazon EC2: speaks the provider protocol on its standard input and output, and EC2's API to the cloud.
//! Credentials are found as by every tool of Amazon's: variables, `~/.aws`, the role of the machine.

mod blueprint;
mod bucket;
mod check;
mod client;
mod cloud;
mod error;
mod failures;
mod gpu_models;
mod init;
mod instances;
mod launch;
mod offers;
mod prices;
mod settings;

use std::process::ExitCode;

use tokio::io::{AsyncWriteExt as _, stderr, stdin, stdout};
use tracing_subscriber::EnvFilter;

use cloud::Cloud;
use error::Error;
use settings::Settings;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::new("warn"))
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .init();
    let Err(error) = Box::pin(run()).await else {
        return ExitCode::SUCCESS;
    };
    let mut text = format!("provisioner-ec2: {error}");
    let mut source = std::error::Error::source(&error);
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    // Nobody may be listening; the exit code says it too.
    drop(stderr().write_all(format!("{text}\n").as_bytes()).await);
    ExitCode::FAILURE
}

async fn run() -> Result<(), Error> {
    let mut arguments = std::env::args_os().skip(1).peekable();
    if arguments.len() > 1 && arguments.peek().is_some_and(|first| first == "init") {
        return init::run(&clap::Parser::parse_from(arguments)).await;
    }
    let (Some(file), None) = (arguments.next(), arguments.next()) else {
        return Err(Error::Usage);
    };
    let settings = Settings::read(file.as_ref())?;
    let cloud = Cloud::new(settings).await?;
    let served = provisioner::serve(async |call| cloud.answer(call).await, stdin(), stdout());
    served.await.map_err(Error::Serve)
}
