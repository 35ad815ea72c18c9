//! The `Access` service: who may connect. It creates users and secrets, and signs certificates.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rebound_core::codec::audit;
use rebound_core::command::Command;
use rebound_core::replica::{Answer, Read, Request as Asked};
use rebound_core::reply::{Rejected, Reply};
use rebound_core::state::access::{Purpose, Subject};
use rebound_proto::v1;
use rebound_proto::v1::access_server::Access;
use rebound_tls::{Authority, EC2, Name, Proof, Role, Who, fingerprint};
use tonic::{Code, Request, Response, Status};

use super::{Api, From, draw_trace, unexpected};
use crate::access::{core_role, hash, role_of, subject};
use crate::entrance::Place;
use crate::gate::Principal;
use crate::node::Answered;
use crate::secure::{self, Secure};
use crate::store::photos::Fetched;

type Answers<A> = Result<Response<A>, Status>;

/// How long a worker's certificate is valid if the worker has sent the document that EC2 signed for its machine. With
/// the document it can get a new certificate at any time.
const EC2_WORKER_LASTS: Duration = Duration::from_secs(3600);
/// How long a worker's certificate is valid if the worker has no EC2 identity document. The worker renews the
/// certificate after half of that time. The other half is enough for a weekend during which the machine is off or no
/// server leads.
const WORKER_LASTS: Duration = Duration::from_secs(7 * 86_400);
/// How long a user's certificate is valid. `rebound` renews it when the user runs a command after half of that time.
const USER_LASTS: Duration = Duration::from_secs(30 * 86_400);
/// How long a login code, a joining token or an added server's invitation is valid by default, in µs.
const SECRET_LASTS: u64 = 3_600_000_000;
/// How long a token that a program presents with each call is valid by default, in µs: 90 days.
const TOKEN_LASTS: u64 = 90 * 86_400 * 1_000_000;
/// Number of random bytes in a secret.
const SECRET_BYTES: usize = 20;

impl Api {
    /// Makes the services sign certificates with these credentials.
    #[must_use]
    pub fn signing(self, secure: Secure) -> Api {
        Api { secure, ..self }
    }

    fn authority(&self) -> Result<Arc<Authority>, Status> {
        self.secure.authority().ok_or_else(|| {
            let why = "this server has no authority to sign with: TLS is off, or another authority signs everything";
            self.rejected(Rejected::Invalid {
                field: "tls",
                why: why.to_owned(),
            })
        })
    }

    /// The addresses at which clients reach the servers.
    fn servers(&self) -> Vec<String> {
        let members = self.roster.members().into_values();
        members.map(|member| member.client).collect()
    }

    /// What the new holder of a secret needs for a first connection.
    fn invitation(&self, secret: String, expires_us: u64) -> Result<v1::Invitation, Status> {
        Ok(v1::Invitation {
            servers: self.servers(),
            fingerprint: fingerprint(self.authority()?.certificate()),
            secret,
            expires_us,
        })
    }

    /// Signs a certificate. The reply also has what else its holder needs: the cluster's authorities, the servers'
    /// addresses and, for a server, the private key of the authority.
    fn signed(
        &self,
        request: &[u8],
        who: Who,
        serial: u64,
        lasts: Duration,
    ) -> Result<v1::EnrolReply, Status> {
        let authority = self.authority()?;
        let is_server = matches!(who, Who::Server(_));
        let name = Name {
            cluster: self.roster.cluster().to_owned(),
            who,
        };
        let own = authority
            .sign(request, &name, serial, SystemTime::now(), lasts)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let trusted = self.secure.live().map(|live| live.credentials().authorities);
        let issuer = authority.certificate().to_vec();
        tracing::info!(%name, serial, "certificate signed");
        Ok(v1::EnrolReply {
            chain: vec![own.to_vec().into(), issuer.clone().into()],
            authorities: trusted
                .unwrap_or_default()
                .iter()
                .map(|one| one.to_vec().into())
                .collect(),
            name: name.to_string(),
            issuer: if is_server {
                issuer.into()
            } else {
                Default::default()
            },
            issuer_key: match is_server {
                true => authority.key().secret_der().to_vec().into(),
                false => Default::default(),
            },
            servers: self.servers(),
        })
    }

    /// Signs the certificate of a joining server. That server's invitation needs no log entry, because the first
    /// servers of a cluster join before there is a leader. This server accepts the invitation only until the invited
    /// server has connected to it.
    fn enrol_server(&self, request: &[u8], id: u64) -> Result<v1::EnrolReply, Status> {
        if secure::has_joined(&self.config.tls.folder(&self.config.data_dir), id) {
            let why = format!("server {id} has its certificate already; an invitation works once");
            return Err(Status::permission_denied(why));
        }
        self.signed(request, Who::Server(id), 0, secure::LASTS)
    }

    /// Identifies a caller who asks for a certificate without a login code or joining token. The caller must have a
    /// valid certificate, or an identity document that EC2 signed for its machine.
    fn proven(&self, principal: Option<Principal>, wire: &v1::EnrolRequest) -> Result<Subject, Status> {
        if let Some(Principal::Holder(who)) = principal
            && let Some(subject) = subject(&who)
        {
            return Ok(subject);
        }
        let (Some(identity), Some(identities)) = (&wire.identity, &self.identities) else {
            return Err(Status::unauthenticated(
                "a certificate needs a login code, a joining token, or a valid certificate",
            ));
        };
        let machine = identities
            .machine_of(identity)
            .map_err(Status::permission_denied)?;
        Ok(Subject::Worker { machine })
    }
}

#[tonic::async_trait]
impl Access for Api {
    async fn who_am_i(&self, _: Request<v1::WhoAmIRequest>) -> Answers<v1::WhoAmIReply> {
        Err(Status::unimplemented("this server has no such call"))
    }

    async fn enrol(&self, request: Request<v1::EnrolRequest>) -> Answers<v1::EnrolReply> {
        let from = From::of(&request);
        let enrolled = self.enrolled(&from, request).await;
        if let Err(refusal) = &enrolled
            && matches!(
                refusal.code(),
                Code::InvalidArgument | Code::PermissionDenied | Code::Unauthenticated
            )
        {
            self.note_call(&from, "Access/Enrol".to_owned(), refusal.message());
        }
        enrolled
    }

    async fn holders(&self, request: Request<v1::HoldersRequest>) -> Answers<v1::HoldersReply> {
        let from = From::of(&request);
        let timeout = request.into_inner().timeout_us;
        let asked = Asked::Read(Read::Access);
        let (holders, secrets) = match self.ask(&from, draw_trace(), timeout, asked).await? {
            Answered::Core(Answer::Access { holders, secrets }) => (holders, secrets),
            other => return Err(unexpected(&other)),
        };
        let named = |subject: &Subject| match subject {
            Subject::User { environment, name } => ("user", environment.clone(), name.clone()),
            Subject::Worker { machine } => ("worker", String::new(), machine.clone()),
        };
        let holder = |(subject, holder): (Subject, rebound_core::state::access::Holder)| {
            let (kind, environment, name) = named(&subject);
            v1::Holder {
                kind: kind.to_owned(),
                environment,
                name,
                role: holder
                    .role
                    .map(|role| role_of(role).name().to_owned())
                    .unwrap_or_default(),
                revoked: holder.revoked,
                made_us: holder.made.0,
                by: holder.by,
            }
        };
        let secret = |(_, secret): ([u8; 32], rebound_core::state::access::Secret)| {
            let (kind, of) = match &secret.purpose {
                Purpose::Login(of) => ("login", Some(of)),
                Purpose::Bearer(of) => ("token", Some(of)),
                Purpose::Workers => ("workers", None),
            };
            let (_, environment, name) = of.map(named).unwrap_or_default();
            v1::SecretInfo {
                kind: kind.to_owned(),
                environment,
                name,
                expires_us: secret.expires.0,
                left: secret.left,
                used_us: secret.used.map_or(0, |time| time.0),
                by: secret.by,
            }
        };
        Ok(Response::new(v1::HoldersReply {
            holders: holders.into_iter().map(holder).collect(),
            secrets: secrets.into_iter().map(secret).collect(),
        }))
    }

    async fn set_user(&self, request: Request<v1::SetUserRequest>) -> Answers<v1::SetUserReply> {
        let from = From::of(&request);
        let v1::SetUserRequest {
            timeout_us,
            environment,
            name,
            role,
            lasts_us,
            token,
        } = request.into_inner();
        self.authority()?;
        let wrong = |why: rebound_tls::NameError| {
            self.rejected(Rejected::Invalid {
                field: "role",
                why: why.to_string(),
            })
        };
        let role = core_role(role.parse::<Role>().map_err(wrong)?);
        let user = Subject::User {
            environment: environment.clone(),
            name: name.clone(),
        };
        let set = Command::UserSet {
            environment,
            name,
            role,
        };
        self.apply(&from, draw_trace(), timeout_us, Asked::Access(Box::new(set)))
            .await?;
        let (purpose, default) = match token {
            true => (Purpose::Bearer(user), TOKEN_LASTS),
            false => (Purpose::Login(user), SECRET_LASTS),
        };
        let lasts = if lasts_us == 0 { default } else { lasts_us };
        let invitation = self.add_secret(&from, timeout_us, purpose, lasts, 1).await?;
        Ok(Response::new(v1::SetUserReply {
            invitation: Some(invitation),
        }))
    }

    async fn revoke_user(&self, request: Request<v1::RevokeUserRequest>) -> Answers<v1::RevokeUserReply> {
        let from = From::of(&request);
        let v1::RevokeUserRequest {
            timeout_us,
            environment,
            name,
        } = request.into_inner();
        if (name.as_str(), environment.as_str()) == secure::FIRST_ADMIN {
            // The first admin got a certificate before the cluster had a log, so the state may not know this user. Only
            // known users can be revoked, so create the user first.
            let set = Command::UserSet {
                environment: environment.clone(),
                name: name.clone(),
                role: core_role(Role::Admin),
            };
            self.apply(&from, draw_trace(), timeout_us, Asked::Access(Box::new(set)))
                .await?;
        }
        let asked = Asked::Access(Box::new(Command::UserRevoke { environment, name }));
        self.apply(&from, draw_trace(), timeout_us, asked).await?;
        Ok(Response::new(v1::RevokeUserReply {}))
    }

    async fn add_token(&self, request: Request<v1::AddTokenRequest>) -> Answers<v1::AddTokenReply> {
        let from = From::of(&request);
        let v1::AddTokenRequest {
            timeout_us,
            server,
            lasts_us,
            uses,
            ec2,
        } = request.into_inner();
        if ec2 {
            let invitation = Some(self.invitation(EC2.to_owned(), 0)?);
            return Ok(Response::new(v1::AddTokenReply { invitation }));
        }
        let lasts = if lasts_us == 0 { SECRET_LASTS } else { lasts_us };
        let invitation = match server {
            0 => {
                self.add_secret(&from, timeout_us, Purpose::Workers, lasts, uses.max(1))
                    .await?
            }
            id => {
                // Whoever redeems this secret gets the authority's private key, so the audit log must show this call.
                self.note_call(&from, format!("Access/AddToken for server {id}"), "");
                let (now, lasts) = (SystemTime::now(), Duration::from_micros(lasts));
                let secret = self.authority()?.server_secret(id, now, lasts);
                self.invitation(
                    secret,
                    crate::node::wall_us().saturating_add(lasts.as_micros() as u64),
                )?
            }
        };
        Ok(Response::new(v1::AddTokenReply {
            invitation: Some(invitation),
        }))
    }

    async fn audit(&self, request: Request<v1::AuditRequest>) -> Answers<v1::AuditReply> {
        let from = From::of(&request);
        let v1::AuditRequest {
            timeout_us,
            first,
            limit,
        } = request.into_inner();
        let reply = |answered| match answered {
            Answered::Fetched(Fetched::Audit { records, span }) => Ok(audit::reply(records, &span)),
            other => Err(unexpected(&other)),
        };
        self.look(&from, timeout_us, Read::Audit { first, limit }, reply)
            .await
    }

    async fn keep_audit(&self, request: Request<v1::KeepAuditRequest>) -> Answers<v1::KeepAuditReply> {
        let from = From::of(&request);
        let v1::KeepAuditRequest { timeout_us, days } = request.into_inner();
        let asked = Asked::Access(Box::new(Command::AuditFor { days }));
        self.apply(&from, draw_trace(), timeout_us, asked).await?;
        Ok(Response::new(v1::KeepAuditReply {}))
    }
}

impl Api {
    async fn enrolled(&self, from: &From, request: Request<v1::EnrolRequest>) -> Answers<v1::EnrolReply> {
        // Use the caller's identity only if a certificate proved it. A bearer token must not be exchanged for a
        // certificate, which could still be renewed after the token has expired.
        let place = request.extensions().get::<Place>().map(Place::remote);
        let is_certified = place.is_some_and(|remote| matches!(*remote.proof, Proof::Certificate(_)));
        let principal = request.extensions().get::<Principal>();
        let principal = principal.filter(|_| is_certified).cloned();
        let wire = request.into_inner();
        match self.authority()?.server_of(&wire.secret, SystemTime::now()) {
            Some(Ok(id)) => {
                let enrolled = self.enrol_server(&wire.request, id)?;
                self.note_call(from, format!("Access/Enrol of server {id}"), "");
                return Ok(Response::new(enrolled));
            }
            Some(Err(why)) => return Err(Status::permission_denied(why)),
            None => {}
        }
        let (hash, subject) = match wire.secret.is_empty() {
            true => (None, Some(self.proven(principal, &wire)?)),
            false => {
                let machine = wire.machine.clone();
                let worker = (!machine.is_empty()).then_some(Subject::Worker { machine });
                (Some(hash(&wire.secret)), worker)
            }
        };
        let from = &self.redeemer(from, hash.as_ref(), subject.as_ref());
        let order = Command::Enrol { hash, subject };
        let Reply::Enrolled {
            serial,
            subject,
            role,
        } = self.write(from, wire.timeout_us, order).await?
        else {
            return Err(Status::internal("a certificate was answered with something else"));
        };
        let (who, lasts) = match subject {
            Subject::Worker { machine } if wire.identity.is_some() => {
                (Who::Worker(machine), EC2_WORKER_LASTS)
            }
            Subject::Worker { machine } => (Who::Worker(machine), WORKER_LASTS),
            Subject::User { environment, name } => {
                let role = role.map_or(Role::Reader, role_of);
                let who = Who::Client {
                    environment,
                    role,
                    name,
                };
                (who, USER_LASTS)
            }
        };
        self.signed(&wire.request, who, serial, lasts).map(Response::new)
    }

    /// The caller that the audit log names for a certificate request. A caller who redeems a login code or joining
    /// token has no name yet, so the log names the user or the machine that the certificate is for.
    fn redeemer(&self, from: &From, hash: Option<&[u8; 32]>, subject: Option<&Subject>) -> From {
        let mut caller = from.caller.clone();
        let invited = hash.and_then(|hash| self.known.invited(hash));
        match hash.and(invited.as_ref().or(subject)) {
            Some(Subject::User { environment, name }) => {
                caller.environment.clone_from(environment);
                caller.actor.clone_from(name);
            }
            Some(Subject::Worker { machine }) => caller.actor.clone_from(machine),
            None => {}
        }
        From { caller, ..*from }
    }

    /// Creates a random secret, stores its hash in the cluster's state, and returns an invitation with the secret.
    async fn add_secret(
        &self,
        from: &From,
        timeout: u64,
        purpose: Purpose,
        lasts: u64,
        uses: u32,
    ) -> Result<v1::Invitation, Status> {
        self.authority()?;
        let secret = hex::encode(rand::random::<[u8; SECRET_BYTES]>());
        let add = Command::SecretAdd {
            hash: hash(&secret),
            purpose,
            lasts,
            uses,
        };
        self.apply(from, draw_trace(), timeout, Asked::Access(Box::new(add)))
            .await?;
        self.invitation(secret, crate::node::wall_us().saturating_add(lasts))
    }
}
