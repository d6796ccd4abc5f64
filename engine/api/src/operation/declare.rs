//! The macro that declares typed operations.

/// Declares [`Typed`](crate::Typed) operations. Each becomes a public unit struct:
///
/// ```text
/// operations! {
///     /// Reads a thing.
///     Get: ThingName => Thing, at "/v1/things/{id}", by get,
///         Operation::read::<Self>("thingsGet", READS, "Read a thing", "The thing."),
///         show: |thing| format!("{}\n", thing.id);
/// }
///
/// async fn get(context: RequestContext<'_>, request: ThingName) -> HandlerResult<Thing> { … }
/// ```
///
/// The first line has the request and reply types, the path and the handler. The entry in the route table follows. `header`,
/// `show` and `fault` are optional, and override the trait's items of these names.
#[macro_export]
macro_rules! operations {
    ($(
        $(#[$attribute:meta])*
        $name:ident: $request:ty => $reply:ty, at $path:expr, by $handler:expr,
        $operation:expr
        $(, header: $header:literal)?
        $(, show: $show:expr)?
        $(, fault: $fault:expr)?;
    )+) => {$(
        $(#[$attribute])*
        #[doc = concat!("\n\nThe operation at `", stringify!($path), "`.")]
        pub struct $name;

        impl $crate::Typed for $name {
            type Request = $request;
            type Reply = $reply;

            const PATH: &'static str = $path;
            const OPERATION: $crate::table::Operation = $operation;
            $(const HEADER: &'static str = $header;)?

            $(fn show(reply: &$reply) -> String {
                let show: fn(&$reply) -> String = $show;
                show(reply)
            })?

            $(fn fault(reply: &$reply) -> Option<String> {
                let fault: fn(&$reply) -> Option<String> = $fault;
                fault(reply)
            })?

            fn handle(context: $crate::RequestContext<'_>, request: $request) -> $crate::HandlerFuture<'_, $reply> {
                $crate::typed::call_handler(context, request, $handler)
            }
        }
    )+};
}
