//! The folders and tables that users give to jobs and studies. specs/guides/text.md.
//!
//! - [`walk`] decides which files a folder stands for.
//! - [`table`] decides where a table's header and rows are.
//!
//! Backups keep every file, and sites have their own rules, so neither uses this crate.

#![warn(missing_docs)]

pub mod table;
pub mod walk;
