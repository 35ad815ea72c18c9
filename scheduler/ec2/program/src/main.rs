//! The program `rebound-ec2`, which makes a server's calls to EC2. The server starts this program and talks to it over
//! pipes (see [`rebound_ec2::driver`]). The program ends when the server does.

use std::io::IsTerminal as _;
use std::process::ExitCode;

use rebound_ec2::driver::{Setup, VERSION};
use rebound_ec2_program::serve::serve;
use tokio::io::{AsyncBufReadExt as _, BufReader};

#[tokio::main]
async fn main() -> ExitCode {
    if std::env::args().nth(1).is_some_and(|arg| arg == "--version") {
        println!("rebound-ec2 {}", VERSION);
        return ExitCode::SUCCESS;
    }
    if std::io::stdin().is_terminal() || std::env::args().len() > 1 {
        eprintln!(
            "rebound-ec2 makes a server's calls of EC2. `rebound server` starts it when its configuration says driver = \"ec2\"; \
             `rebound cloud check FILE` checks whether an account is ready."
        );
        return ExitCode::from(2);
    }
    match run().await {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("rebound-ec2: {why}");
            ExitCode::FAILURE
        }
    }
}

async fn run() -> Result<(), String> {
    let mut questions = BufReader::new(tokio::io::stdin());
    let mut line = String::new();
    let read = questions.read_line(&mut line).await;
    if read.map_err(|error| error.to_string())? == 0 {
        return Ok(());
    }
    let setup: Setup = serde_json::from_str(&line)
        .map_err(|error| format!("the first line is not a valid setup: {error}"))?;
    if setup.version != VERSION {
        return Err(format!(
            "the server's build is {}, and this program's is {VERSION}: restart the server, or install both from one package",
            setup.version
        ));
    }
    let filter = tracing_subscriber::EnvFilter::try_new(&setup.log_filter);
    let filter = filter.unwrap_or_else(|_| tracing_subscriber::EnvFilter::new("info"));
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr);
    if setup.log_json {
        log.json().init();
    } else {
        log.with_ansi(false).init();
    }
    serve(setup, questions, tokio::io::stdout()).await
}
