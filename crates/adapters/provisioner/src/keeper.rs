//! A provider process that is started again when it ends.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::Error;
use crate::provider::{MAX_QUEUED, Provider, ProviderConfig, Question, start};

/// Pause before a process that ended is started again: one that ends at once is not started all the time.
const PAUSE: Duration = Duration::from_secs(5);

/// Asks a provider whose process is started anew whenever it ends; who asked it then is told so. The loop ends when all
/// clones of the [`Provider`] are dropped, and kills the process when it is dropped.
pub fn keep(config: ProviderConfig) -> (Provider, impl Future<Output = ()> + Send) {
    let (questions, asked) = mpsc::channel(MAX_QUEUED);
    let provider = Provider::new(questions, config.deadline);
    (provider, run(config, asked))
}

async fn run(config: ProviderConfig, mut asked: mpsc::Receiver<Question>) {
    loop {
        let program = config.program.display().to_string();
        let error = match start(config.clone()) {
            Ok((inner, conversation)) => {
                let passing = async {
                    while let Some(question) = asked.recv().await {
                        // One that the process cannot take any more is answered by being dropped.
                        if inner.pass(question).await.is_err() {
                            std::future::pending::<()>().await;
                        }
                    }
                };
                tokio::select! {
                    () = passing => return,
                    ended = conversation => ended.err().unwrap_or(Error::Ended),
                }
            }
            Err(error) => error,
        };
        let why = error.with_causes();
        tracing::warn!(program, error = why, "provider does not run");
        let again = Instant::now() + PAUSE;
        // Who asks in the pause need not wait for a deadline, and learns what is wrong.
        while let Ok(question) = tokio::time::timeout_at(again, asked.recv()).await {
            let Some(question) = question else { return };
            let (program, why) = (program.clone(), why.clone());
            drop(question.answer.send(Err(Error::Down { program, why }))); // The asker may have given up.
        }
    }
}
