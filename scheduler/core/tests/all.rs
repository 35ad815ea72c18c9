//! Tests of the core through its public interface. All but `allocations` form a single program, so that everything is
//! linked only once.

mod access;
mod appended;
mod apply;
mod buying;
mod clock;
mod expected;
mod founding;
mod harness;
mod history;
mod ids;
mod ledger;
mod limits;
mod minutes;
mod observing;
mod peers;
mod places;
mod pools;
mod properties;
mod ready;
mod recognisers;
mod recover;
mod script;
mod scripts;
mod shares;
mod sleep;
mod spares;
mod stage;
mod tenants;
mod thrift;
mod unfit;
mod visits;
