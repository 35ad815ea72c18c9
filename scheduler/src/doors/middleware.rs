//! Puts a check in front of a gRPC service. Start with [`Middleware`].

use std::task::{Context, Poll};

use http::{Request, Response};
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service};
use tonic::server::NamedService;

/// The coming response to a call. A refusal is a response too.
pub type Answer = BoxFuture<Response<Body>, !>;

/// Sees each call of a service before its body is read.
pub trait Middleware {
    /// Answers the call itself, or passes it to the service with `next`.
    fn handle(&self, request: Request<Body>, next: impl FnOnce(Request<Body>) -> Answer) -> Answer;
}

/// A [`Middleware`], and the gRPC service behind it.
#[derive(Clone)]
pub struct Wrapped<M, S>(pub M, pub S);

impl<M, S: NamedService> NamedService for Wrapped<M, S> {
    const NAME: &'static str = S::NAME;
}

impl<M: Middleware, S> Service<Request<Body>> for Wrapped<M, S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = !>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = !;
    type Future = Answer;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), !>> {
        self.1.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Answer {
        let Wrapped(middleware, service) = self;
        middleware.handle(request, |request| -> Answer { Box::pin(service.call(request)) })
    }
}
