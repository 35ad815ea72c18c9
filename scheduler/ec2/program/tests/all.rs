//! Tests of EC2 calls at the level of HTTP. They form a single program, so that everything is linked only once.

mod calls;
mod check;
mod gpus;
mod keys;
mod wire;
mod wired;
