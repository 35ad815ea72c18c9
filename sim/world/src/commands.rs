//! A counter for each command of the log. A new command does not compile until it is listed here, and then a run of many
//! seeds fails until one of them applies it without a refusal.

use std::borrow::Borrow;

use rebound_core::command::Command;
use rebound_core::state::past::PastCommand;
use rebound_core::state::recognisers::RecogniserCommand;
use rebound_core::state::rolls::RollCommand;
use rebound_core::state::uploads::UploadCommand;
use rebound_core::state::visits::VisitCommand;

/// Takes the plain commands, and then those with an enum of their own.
macro_rules! counters {
    ($($plain:ident)*; $($outer:ident($of:ident: $($inner:ident)*))*) => {
        /// The names of all counters.
        pub const COUNTERS: &[&str] = &[
            $(concat!("applied: ", stringify!($plain)),)*
            $($(concat!("applied: ", stringify!($outer), " ", stringify!($inner)),)*)*
        ];

        /// The name of a command's counter.
        pub fn counter(command: &Command) -> &'static str {
            match command {
                $(Command::$plain { .. } => concat!("applied: ", stringify!($plain)),)*
                $(Command::$outer(inner) => match Borrow::<$of>::borrow(inner) {
                    $($of::$inner { .. } => concat!("applied: ", stringify!($outer), " ", stringify!($inner)),)*
                },)*
            }
        }
    };
}

counters! {
    Begin Open Append Close CloseExpired Cancel WorkerJoined WorkerLost WorkerDrain WorkerLeft ApplyPlan
    RecordResults Ping Settings AcceptClock Expire Environment MemberAdd MemberMet MemberPromote MemberRemove
    MembersSettle Overdue Restore FinalizeUpgrade MemberBuild Scale LaunchSettled MachinesObserved Prices
    NeverJoined SetPolicy Freeze Thaw Ban QuarterOver Measured Billed Shadow WorkerResume UserSet UserRevoke
    SecretAdd Enrol SecretUsed AuditCalls AuditFor MemberMove Document DocumentSent Revoke Delegated
    SetSigningKey SignIn SignOut Person Sleep Health SetMemory ResumeJob Bulk;
    Visit(VisitCommand: Open Close Summarise Move Delete)
    Upload(UploadCommand: Delete Configure)
    Past(PastCommand: Retire Recall)
    Roll(RollCommand: Begin Step Generation Load)
    Recogniser(RecogniserCommand: Push Use Delete)
}
