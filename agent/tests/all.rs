//! Tests of the agent and its recognisers as processes. They form one test program, so that the agent is linked only
//! once.

mod agent;
mod bench;
mod fake;
mod recognise_child;
mod recognise_detector;
mod recognise_reference;
mod recognise_shelf;
mod support;
