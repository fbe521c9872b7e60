//! Tests of conversion, description and tasks, natively and on made models.

mod architectures;
mod description;
mod embed;
mod generate;
mod hub;
mod parts;
mod sentences;
mod thoughts;
