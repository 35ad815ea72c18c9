//! Who may use the cluster: users, workers, invitations and tokens.

use rebound_proto::v1;
use serde::Serialize;

use crate::text::{text_opt, time_opt};

/// The JSON form of an invitation or a token.
#[derive(Debug, Serialize)]
pub struct InvitationView {
    /// The whole invitation: what `rebound login`, a worker or a new server reads.
    pub invitation: String,
    /// The secret alone. If it is a token, programs present it with each call.
    pub secret: String,
    pub servers: Vec<String>,
    pub expires_us: u64,
    /// What `token revoke` takes; none for servers and for machines on EC2.
    pub id: Option<String>,
}

impl InvitationView {
    /// `line` is the invitation as `rebound_tls::Invitation` writes it.
    pub fn new(wire: v1::Invitation, line: String) -> Self {
        Self {
            invitation: line,
            secret: wire.secret,
            servers: wire.servers,
            expires_us: wire.expires_us,
            id: Some(wire.id).filter(|id| !id.is_empty()),
        }
    }
}

/// A user who was just created or changed, with the new invitation or token.
#[derive(Debug, Serialize)]
pub struct AddedUserView {
    #[serde(flatten)]
    pub invitation: InvitationView,
    pub environment: String,
    pub name: String,
    pub role: String,
    /// If the user's earlier certificates, tokens and invitations have ended: the role that they had.
    pub previous_role: Option<String>,
}

/// A link that signs a browser in.
#[derive(Debug, Serialize)]
pub struct LinkView {
    pub url: String,
    /// What follows `#` in the link.
    pub secret: String,
    /// What `token revoke` takes.
    pub id: String,
    pub expires_at: Option<String>,
    pub environment: String,
    pub name: String,
    pub role: String,
    /// If the user's earlier access has ended: the role that the user had.
    pub previous_role: Option<String>,
}

impl LinkView {
    /// `base_url` is where browsers reach the cluster.
    pub fn new(wire: v1::LinkReply, base_url: &str) -> Self {
        Self {
            url: format!("{}/signin#{}", base_url.trim_end_matches('/'), wire.secret),
            secret: wire.secret,
            id: wire.id,
            expires_at: time_opt(wire.expires_us),
            environment: wire.environment,
            name: wire.name,
            role: wire.role,
            previous_role: Some(wire.previous_role).filter(|role| !role.is_empty()),
        }
    }
}

/// A user whose access has just ended.
#[derive(Debug, Serialize)]
pub struct RevokedView {
    pub environment: String,
    pub name: String,
    pub state: &'static str,
}

/// A user, a worker with a certificate, an invitation or a token.
#[derive(Debug, Serialize)]
pub struct HolderView {
    pub kind: String,
    pub environment: String,
    pub name: String,
    pub role: String,
    pub state: &'static str,
    /// For a user: when the user was created or got another role. For a worker: when it got its last certificate. For
    /// an invitation or a token: when it was last used.
    pub at: Option<String>,
    /// When the invitation, the token or the newest certificate expires.
    pub expires: Option<String>,
    pub by: String,
    /// Names an invitation or a token for `token revoke`.
    pub id: Option<String>,
    /// How many more times an invitation works.
    pub uses_left: Option<u32>,
    /// Identifies a user for good. Commands take it in the place of her name.
    pub user_id: Option<String>,
    /// What the audit log and certificates call a user or worker.
    pub handle: Option<String>,
}

impl HolderView {
    /// All holders in the reply, then all secrets.
    pub fn all(reply: v1::HoldersReply) -> Vec<Self> {
        let views = reply.holders.into_iter().map(Self::from);
        views.chain(reply.secrets.into_iter().map(Self::from)).collect()
    }
}

impl From<v1::Holder> for HolderView {
    fn from(holder: v1::Holder) -> Self {
        HolderView {
            kind: holder.kind,
            environment: holder.environment,
            name: holder.name,
            role: holder.role,
            state: if holder.revoked { "revoked" } else { "valid" },
            at: time_opt(holder.made_us),
            expires: time_opt(holder.expires_us),
            by: holder.by,
            id: None,
            uses_left: None,
            user_id: text_opt(holder.id),
            handle: text_opt(holder.handle),
        }
    }
}

impl From<v1::SecretInfo> for HolderView {
    fn from(one: v1::SecretInfo) -> Self {
        // An invitation has a limited number of uses. A token can be used until it expires.
        let uses_left = (one.kind != "token").then_some(one.left);
        Self {
            state: if uses_left == Some(0) {
                "used up"
            } else if one.expired {
                "expired"
            } else if one.ended {
                "ended"
            } else {
                "valid"
            },
            kind: match one.kind.as_str() {
                "login" => "invitation".to_owned(),
                "workers" => "invitation for workers".to_owned(),
                _ => one.kind,
            },
            environment: one.environment,
            name: one.name,
            role: String::new(),
            at: time_opt(one.used_us),
            expires: time_opt(one.expires_us),
            by: one.by,
            id: Some(one.id).filter(|id| !id.is_empty()),
            uses_left,
            user_id: None,
            handle: None,
        }
    }
}

/// The caller, as a server sees it.
#[derive(Debug, Serialize)]
pub struct CallerView {
    pub name: String,
    pub role: String,
    /// The environment in which the caller's calls act.
    pub environment: String,
    /// `certificate`, `token`, or `none` if the server asks for no proof.
    pub login: String,
    /// When the certificate or the token expires.
    pub expires_at: Option<String>,
    pub cluster: String,
}

impl From<v1::WhoAmIReply> for CallerView {
    fn from(reply: v1::WhoAmIReply) -> Self {
        Self {
            name: reply.name,
            role: reply.role,
            environment: reply.environment,
            login: reply.login,
            expires_at: time_opt(reply.expires_us),
            cluster: reply.cluster,
        }
    }
}
