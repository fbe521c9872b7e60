//! Tests of conversion, description and tasks, natively and on made models.

mod description;
mod embed;
mod generate;
mod hub;
mod sentences;
