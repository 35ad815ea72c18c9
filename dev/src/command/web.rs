//! The web address of `rebound dev`: one port that outlives any server, with a link and a token that sign in.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::Failure;
use rebound_proto::v1;
use serde::Serialize;
use tokio::net::{TcpListener, TcpStream};

use crate::local::{LocalCluster, call_failed};

/// The admin whom the link and the token sign in.
const USER: &str = "dev";
/// How long the link is valid. A market's clock may run much faster than real time.
const LINK_LASTS: Duration = Duration::from_secs(7 * 86_400);
/// Pause after `accept` has failed, so that other connections can close.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Where `rebound dev` offers the HTTP API and the pages.
#[derive(Clone, Debug, Args)]
pub struct WebArgs {
    /// Port of the HTTP API and the pages; a free one by default
    #[arg(long, value_name = "PORT")]
    pub web_port: Option<u16>,
    /// Address of the HTTP API and the pages. For a real phone, name this machine's address in your network; nothing is
    /// encrypted there
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    pub web_host: IpAddr,
}

/// How to reach a cluster that keeps running.
#[derive(Debug, Serialize)]
pub struct WebAccess {
    /// The address of the HTTP API and the pages.
    url: String,
    /// Signs a browser in as an admin, once.
    link: String,
    /// An admin's bearer token.
    token: String,
    /// The servers' addresses for gRPC.
    servers: Vec<String>,
}

impl WebArgs {
    /// Takes the port. Call it before anything starts, so that a port in use is reported at once.
    pub async fn bind(&self) -> Result<TcpListener, Failure> {
        if self.web_host.is_unspecified() {
            return Err(
                Failure::usage("name one address of this machine: the link needs it").at("--web-host"),
            );
        }
        let (host, port) = (self.web_host, self.web_port.unwrap_or(0));
        TcpListener::bind((host, port)).await.map_err(|error| {
            let flag = if self.web_port.is_some() {
                "--web-port"
            } else {
                "--web-host"
            };
            Failure::usage(format!("cannot listen on {host}, port {port}: {error}")).at(flag)
        })
    }
}

/// Passes the connections of `listener` on to the cluster, makes the credentials, and prints them.
pub async fn open(
    ctx: &mut Context,
    listener: TcpListener,
    cluster: &LocalCluster,
) -> Result<WebAccess, Failure> {
    let url = format!("http://{}", listener.local_addr()?);
    tokio::spawn(balance(listener, cluster.web_addresses().into()));
    let user = v1::SetUserRequest {
        environment: "default".into(),
        name: USER.into(),
        role: "admin".into(),
        token: true,
        ..Default::default()
    };
    let client = cluster.client();
    let token = client
        .set_user(user)
        .await
        .map_err(call_failed("a token"))?
        .secret;
    let link = v1::CreateLinkRequest {
        name: USER.into(),
        lasts_us: LINK_LASTS.as_micros() as u64,
        ..Default::default()
    };
    let link = client.create_link(link).await.map_err(call_failed("a link"))?;
    let link = format!("{url}/signin#{}", link.secret);
    ctx.out
        .note(&format!("Sign in with this link, which works once: {link}"));
    ctx.out
        .note(&format!("  The live map: {url}/map   The rep's page: {url}/rep"));
    ctx.out
        .note(&format!("  export REBOUND_URL={url} REBOUND_TOKEN={token}"));
    Ok(WebAccess {
        url,
        link,
        token,
        servers: cluster.addresses(),
    })
}

/// Gives each connection to the first server that takes it. A server that is down refuses at once.
async fn balance(listener: TcpListener, servers: Arc<[String]>) {
    loop {
        let Ok((mut client, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let servers = servers.clone();
        tokio::spawn(async move {
            for address in servers.iter() {
                if let Ok(mut server) = TcpStream::connect(address).await {
                    let _ = (client.set_nodelay(true), server.set_nodelay(true));
                    let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
                    return;
                }
            }
        });
    }
}
