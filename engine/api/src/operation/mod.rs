//! Declaring and running operations. A service describes its operations in the route [`table`], usually as [`typed`]
//! ones. The [`dispatcher`] finds a request's operation, checks access and limits, and calls it with the [`backend`].

pub mod backend;
pub(crate) mod begin;
pub mod call;
mod declare;
pub(crate) mod dispatcher;
mod members;
pub mod openapi;
pub(crate) mod router;
pub mod show;
pub mod table;
pub mod typed;
