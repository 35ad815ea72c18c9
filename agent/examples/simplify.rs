//! `simplify MODEL OUT` simplifies a model of `shelf-text`, as the agent does when loading it, and writes it to OUT.
//!
//! `make int8` needs this, because the agent cannot simplify a model that already computes with 8-bit integers.

use std::error::Error;

use rebound_agent::recognise::shelf_text::simplify::simplified;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [model, out] = &arguments[..] else {
        return Err("give a model's file and the file to write".into());
    };
    std::fs::write(out, simplified(&std::fs::read(model)?))?;
    Ok(())
}
