//! Tests the client and the server over a real socket, with a fake daemon that records requests.

mod bounds;
mod config;
mod fake;
mod fleet;
mod held;
mod hostile;
mod http;
mod metrics;
mod models;
mod openai;
mod openapi;
mod requests;
mod socket;
