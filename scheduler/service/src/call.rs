//! The table with which a module declares its calls, and the form in which a door makes them: [`Call`].

use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::authz::Rule;
use crate::context::CallContext;
use crate::error::ApiError;
use crate::messages::Messages;

/// Decodes a request, applies the rule, does the work, and encodes the reply.
type Handler = dyn Fn(&CallContext, Messages) -> BoxFuture<'_, Result<Messages, ApiError>> + Send + Sync;

/// One row of a table of calls.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// The service and the method, such as `Jobs/Open`.
    pub name: &'static str,
    pub rule: Rule,
    /// The types of the request and of the reply, as the table writes them. They must be those of the `.proto` file.
    pub types: [&'static str; 2],
}

/// A call of one server, on encoded messages. So a door needs no code for each call.
pub struct Call {
    pub row: Row,
    pub run: Box<Handler>,
}

/// A table of calls to a service of the type `S`.
pub struct Group<S> {
    pub rows: &'static [Row],
    pub calls: fn(&Arc<S>) -> Vec<Call>,
}

/// Declares a group of a service's calls. Each row has a call's name, its [`Rule`], and the module's private
/// `async fn(&Service, &CallContext, Request) -> Result<Reply, ApiError>` that does the work.
///
/// The group becomes a public type with a method for each call, which applies the rule first:
/// `Jobs(&service).open(&call, request)`. Its `GROUP` gives the same methods to doors.
#[macro_export]
macro_rules! calls {
    ($(#[$doc:meta])* $group:ident($service:ty); $($name:literal, $rule:expr => $function:ident($request:ty) -> $reply:ty;)*) => {
        $(#[$doc])*
        #[derive(Clone, Copy)]
        pub struct $group<'a>(pub &'a $service);

        impl $group<'_> {
            pub(crate) const GROUP: $crate::Group<$service> = $crate::Group {
                rows: Self::ROWS,
                calls: Self::calls,
            };

            const ROWS: &'static [$crate::Row] = &[$($crate::Row {
                name: $name,
                rule: $rule,
                types: [stringify!($request), stringify!($reply)],
            }),*];

            fn calls(service: &std::sync::Arc<$service>) -> Vec<$crate::Call> {
                let mut rows = Self::ROWS.iter();
                vec![$({
                    let service = service.clone();
                    $crate::Call {
                        row: *rows.next().expect("each call has a row"),
                        run: Box::new(move |call, request| {
                            let service = service.clone();
                            Box::pin(async move {
                                let request = <$request as $crate::messages::Decode<_>>::decode(request).await?;
                                let reply = $group(&service).$function(call, request).await?;
                                Ok($crate::messages::Encode::encode(reply))
                            })
                        }),
                    }
                }),*]
            }

            $(
                #[doc = concat!("The call `", $name, "`.")]
                pub async fn $function(
                    self,
                    call: &$crate::CallContext,
                    request: $request,
                ) -> Result<$reply, $crate::ApiError> {
                    self.0.check(call, $name, $rule)?;
                    let reply = $function(self.0, call, request).await;
                    reply.map_err(|error| self.0.with_leader(error))
                }
            )*
        }
    };
}
