//! Reports, seen from outside: golden files for every format, and what untrusted text may do to them.

mod escape;
mod golden;
mod html;
mod sample;
mod sarif;
mod shape;
mod unchecked;
mod unread;
