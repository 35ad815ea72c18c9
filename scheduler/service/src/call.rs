//! The table with which a module declares its calls.

/// Declares a group of a service's calls. Each row has a call's name, its [`Rule`](crate::authz::Rule), and the
/// module's private `async fn(&Service, &CallContext, Request) -> Result<Reply, ApiError>` that does the work.
///
/// The group becomes a public type with a method for each call, which applies the rule first: a door writes
/// `Jobs(&service).open(&call, request)`. The group's `RULES` let a door refuse a call before it reads the request.
#[macro_export]
macro_rules! calls {
    ($(#[$doc:meta])* $group:ident($service:ty); $($name:literal, $rule:expr => $function:ident($request:ty) -> $reply:ty;)*) => {
        $(#[$doc])*
        #[derive(Clone, Copy)]
        pub struct $group<'a>(pub &'a $service);

        impl $group<'_> {
            pub(crate) const RULES: &'static [(&'static str, $crate::authz::Rule)] = &[$(($name, $rule)),*];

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
