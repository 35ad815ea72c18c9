//! A simulated queue that behaves like SQS: messages arrive in any order and at least once. A message that a reader
//! takes is hidden from all readers for a limited time. The reader can extend that time or delete the message.

use std::collections::BTreeMap;

use rebound_intake::machine::{HIDDEN, Message};
use rebound_sim::rng::Rng;

/// Maximum number of visible messages that one call returns.
const BATCH_MAX: usize = 10;

/// The simulated queue. Times in µs.
#[derive(Default)]
pub struct Queue {
    messages: BTreeMap<u64, Waiting>,
    next: u64,
}

struct Waiting {
    body: String,
    shown_at: u64,
    /// How many times readers have taken the message. Each time the reader gets a receipt; only the last receipt is
    /// valid.
    taken: u64,
    /// The reader that holds the message exclusively; `None` if the queue may show the message to another reader, for
    /// example because the first reader was paused.
    reader: Option<u64>,
    /// How many times in a row the reader failed to extend the time for which the message is hidden.
    failed: u32,
}

/// A message that a reader has just taken.
pub struct Delivery {
    /// The message as the reader receives it.
    pub message: Message,
    /// The reader that held the message exclusively until now, if any. If that reader still runs, the message became
    /// visible again too early.
    pub was_with: Option<u64>,
    /// True when the message was taken before.
    pub again: bool,
}

impl Queue {
    /// Adds a message to the queue.
    pub fn send(&mut self, body: String) {
        let waiting = Waiting {
            body,
            shown_at: 0,
            taken: 0,
            reader: None,
            failed: 0,
        };
        self.messages.insert(self.next, waiting);
        self.next += 1;
    }

    /// Number of messages that are not deleted.
    pub fn len(&self) -> usize {
        self.messages.len()
    }

    /// True when the queue has no messages.
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Gives a reader up to ten visible messages in random order. If `again` is true, adds one hidden message, since
    /// SQS may deliver a message twice.
    pub fn receive(&mut self, now: u64, reader: u64, again: bool, rng: &mut Rng) -> Vec<Delivery> {
        let shown = self.messages.iter().filter(|(_, one)| one.shown_at <= now);
        let mut numbers: Vec<u64> = shown.map(|(number, _)| *number).collect();
        let hidden = self.messages.iter().filter(|(_, one)| one.shown_at > now);
        let hidden: Vec<u64> = hidden.map(|(number, _)| *number).collect();
        let mut taken = Vec::new();
        while taken.len() < BATCH_MAX && !numbers.is_empty() {
            let at = rng.within(0, numbers.len() as u64 - 1) as usize;
            taken.push(self.give(numbers.swap_remove(at), now, reader));
        }
        if let Some(number) = rng.pick(&hidden).filter(|_| again) {
            let was_with = None;
            taken.push(Delivery {
                was_with,
                ..self.give(*number, now, reader)
            });
        }
        taken
    }

    fn give(&mut self, number: u64, now: u64, reader: u64) -> Delivery {
        let one = self.messages.get_mut(&number).expect("it is listed");
        one.taken += 1;
        one.shown_at = now + HIDDEN;
        one.failed = 0;
        Delivery {
            message: Message {
                receipt: format!("{number} {}", one.taken),
                body: one.body.clone(),
            },
            was_with: one.reader.replace(reader),
            again: one.taken > 1,
        }
    }

    /// Deletes the message of this receipt, unless a reader has taken the message again since the receipt was issued.
    pub fn delete(&mut self, receipt: &str) {
        if let Some((number, _)) = self.of(receipt) {
            self.messages.remove(&number);
        }
    }

    /// Keeps a hidden message hidden for [`HIDDEN`] µs from now. Does nothing if the message is visible again already.
    pub fn hide(&mut self, now: u64, receipt: &str) {
        if let Some((_, one)) = self.of(receipt)
            && one.shown_at > now
        {
            one.shown_at = now + HIDDEN;
            one.failed = 0;
        }
    }

    /// Notes that a call to keep a message hidden failed. After two failures in a row, another reader may get the
    /// message.
    pub fn fails_to_hide(&mut self, receipt: &str) {
        if let Some((_, one)) = self.of(receipt) {
            one.failed += 1;
            if one.failed > 1 {
                one.reader = None;
            }
        }
    }

    /// Allows the reader to lose this message: it no longer needs it, so it is no fault if another reader gets it.
    pub fn allow_loss(&mut self, receipt: &str) {
        if let Some((_, one)) = self.of(receipt) {
            one.reader = None;
        }
    }

    /// Notes that a reader was paused. From now on, other readers are allowed to get the messages that it holds.
    pub fn allow_loss_of_all(&mut self, reader: u64) {
        let own = |one: &&mut Waiting| one.reader == Some(reader);
        self.messages
            .values_mut()
            .filter(own)
            .for_each(|one| one.reader = None);
    }

    fn of(&mut self, receipt: &str) -> Option<(u64, &mut Waiting)> {
        let (number, taken) = receipt.split_once(' ')?;
        let (number, taken) = (number.parse().ok()?, taken.parse::<u64>().ok()?);
        let one = self.messages.get_mut(&number)?;
        (one.taken == taken).then_some((number, one))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_receipt_counts() {
        let (mut queue, mut rng) = (Queue::default(), Rng::new(1));
        queue.send("a".to_owned());
        let first = queue.receive(0, 1, false, &mut rng).remove(0);
        assert!(queue.receive(HIDDEN - 1, 2, false, &mut rng).is_empty());
        queue.hide(HIDDEN / 2, &first.message.receipt);
        assert!(
            queue.receive(HIDDEN, 2, false, &mut rng).is_empty(),
            "it stays hidden"
        );
        let again = queue.receive(HIDDEN * 2, 2, false, &mut rng).remove(0);
        assert_eq!((again.was_with, again.again), (Some(1), true));
        queue.delete(&first.message.receipt);
        assert_eq!(queue.len(), 1);
        queue.delete(&again.message.receipt);
        assert!(queue.is_empty());
    }
}
