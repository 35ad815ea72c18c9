//! The main loop of `rebound-ec2`: reads questions, calls EC2, and writes each reply as soon as it is ready. Several
//! calls run at once.

use std::sync::Arc;

use rebound_aws::Access;
use rebound_ec2::driver::{DriverReply, DriverRequest, ReplyBody, RequestBody, Setup};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::sync::mpsc;

use crate::Ec2;

/// Maximum number of replies that may wait to be written. Usually there are few, because the server reads them
/// immediately.
const REPLIES_MAX: usize = 256;

/// Answers questions until the input ends, which means that the server has stopped.
///
/// # Errors
///
/// An error message, if setting up the EC2 client, reading a question or writing a reply fails.
pub async fn serve(
    setup: Setup,
    questions: BufReader<impl AsyncRead + Unpin>,
    mut replies: impl AsyncWrite + Unpin,
) -> Result<(), String> {
    let access = Access::or_local(setup.address);
    let ec2 = Ec2::new(&setup.cluster, &setup.regions, &access).await;
    let ec2 = Arc::new(ec2.map_err(|error| error.to_string())?);
    let (tell, mut told) = mpsc::channel::<DriverReply>(REPLIES_MAX);
    let write = async {
        while let Some(reply) = told.recv().await {
            let line = serde_json::to_string(&reply).map_err(|error| error.to_string())? + "\n";
            let written = replies.write_all(line.as_bytes()).await;
            written.map_err(|error| error.to_string())?;
            replies.flush().await.map_err(|error| error.to_string())?;
        }
        Ok(())
    };
    let mut lines = questions.lines();
    let read = async {
        while let Some(line) = lines.next_line().await.map_err(|error| error.to_string())? {
            let request: DriverRequest =
                serde_json::from_str(&line).map_err(|error| format!("invalid question: {error}"))?;
            let (ec2, tell) = (ec2.clone(), tell.clone());
            tokio::spawn(async move {
                let answer = answer(&ec2, request.ask).await;
                let id = request.id;
                // Sending fails only after `serve` has returned. Then this program is about to end.
                let _ = tell.send(DriverReply { id, answer }).await;
            });
        }
        Ok(())
    };
    // When the input or the output ends, calls in progress are abandoned. That is safe: the leader retries unfinished
    // launches with the same idempotency token.
    tokio::select! {
        done = read => done,
        done = write => done,
    }
}

async fn answer(ec2: &Ec2, body: RequestBody) -> ReplyBody {
    match body {
        RequestBody::Call(call) => ReplyBody::Done(ec2.call(&call).await),
        RequestBody::Roll { home, call } => ReplyBody::Roll(ec2.roll(&home, &call).await),
        RequestBody::Prices { since } => ReplyBody::Prices(ec2.prices(since).await),
        RequestBody::DryRun { region } => ReplyBody::DryRun(ec2.dry_run(&region).await),
        RequestBody::Quotas => ReplyBody::Quotas(ec2.read_quotas().await),
        RequestBody::Console { region, machine } => ReplyBody::Console(ec2.console(&region, &machine).await),
        RequestBody::Inventory(images) => ReplyBody::Inventory(ec2.inventory(&images).await),
        RequestBody::Quote(sizes) => ReplyBody::Quote(Box::new(crate::plans::quote(&sizes).await)),
        RequestBody::Purchase(purchase) => ReplyBody::Receipt(ec2.purchase(&purchase).await),
        RequestBody::Check { region, needs } => {
            ReplyBody::Checked(ec2.check(region.as_deref(), &needs).await)
        }
    }
}
