//! Reads EC2's notices about machines (such as interruptions) from the SQS queues of the regions that have one.
//! Normally a machine's agent reads such notices from the machine's metadata service and reports them; the queues are
//! for machines that can no longer report.

use std::time::Duration;

use rebound_alarms::Reminder;
use rebound_aws::Access;
use rebound_core::replica::Input;
use rebound_ec2::notices;
use rebound_ec2::region::Region;
use rebound_sqs::queue::Queue;
use tokio::sync::mpsc;

use crate::node::{Control, Handle, leads};

/// Pause after a failed attempt to read a queue.
const RETRY: Duration = Duration::from_secs(5);
/// How often the machines of all regions are listed, even where the cluster knows of none.
const LIST_EVERY: Duration = Duration::from_secs(600);

/// Reads a region's queue whenever this server leads, until the server stops.
pub async fn read(region: Region, access: Access, handle: Handle, tell: mpsc::UnboundedSender<Control>) {
    let queue = Queue::new(&region.notices, None, &region.name, &access).await;
    let mut standing = handle.watch();
    while standing.wait_for(leads).await.is_ok() {
        tokio::select! {
            () = listen(&queue, &tell) => return,
            // An error means that this server has stopped; its last published status may still say that it leads.
            heard = standing.wait_for(|now| !leads(now)) => if heard.is_err() { return },
        }
    }
}

/// Lists the machines of all regions when this server begins to lead, and regularly after that: machines may run that
/// the cluster does not know, for example after a restore from an older backup.
pub async fn list_regions(regions: Vec<String>, handle: Handle, tell: mpsc::UnboundedSender<Control>) {
    let mut standing = handle.watch();
    while standing.wait_for(leads).await.is_ok() {
        for region in &regions {
            if tell.send(Input::ListRegion(region.clone()).into()).is_err() {
                return;
            }
        }
        tokio::select! {
            () = tokio::time::sleep(LIST_EVERY) => {}
            heard = standing.wait_for(|now| !leads(now)) => if heard.is_err() { return },
        }
    }
}

/// Passes the queue's notices about machines to the replica until the replica stops.
async fn listen(queue: &Queue, tell: &mpsc::UnboundedSender<Control>) {
    let mut fails = Reminder::default();
    loop {
        let messages = match queue.receive().await {
            Ok(messages) => messages,
            Err(why) => {
                if fails.is_due() {
                    tracing::warn!(
                        why,
                        "the queue of notices about machines cannot be read; trying again"
                    );
                }
                tokio::time::sleep(RETRY).await;
                continue;
            }
        };
        if fails.end() {
            tracing::info!("notices of machines are read again");
        }
        let mut read = Vec::new();
        for message in messages {
            match notices::read(&message.body) {
                Ok(None) => {}
                Ok(Some(news)) => {
                    if tell.send(Input::MachineNotice(news).into()).is_err() {
                        return;
                    }
                }
                Err(why) => tracing::warn!(why, "a notice is not understood, and passed over"),
            }
            read.push(message.receipt);
        }
        // It is safe to delete notices before the replica has committed them. If this leader crashes now, the next one
        // learns the same from the machines' own reports and from listing the machines.
        if !read.is_empty()
            && let Err(why) = queue.delete(&read).await
        {
            tracing::debug!(why, "notices that were read are not deleted, and come again");
        }
    }
}
