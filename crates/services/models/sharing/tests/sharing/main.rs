//! Askers and holders in virtual time, and a holder before a server that records its requests. The
//! lab has real daemons, real models and llama.cpp.

mod absence;
mod calls;
mod checks;
mod choices;
mod engine;
mod filter;
mod ollama;
mod rig;
mod routing;
mod servers;
mod vectors;
