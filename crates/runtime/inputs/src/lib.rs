//! The folders and tables that users give to jobs, studies, backups and sites. specs/guides/text.md.
//!
//! - [`walk`] decides which files a folder stands for.
//! - [`patterns`] decides which files the owner has left out.
//! - [`table`] decides where a table's header and rows are.
//!
//! Backups keep every file, and sites have their own rules, so both use only the patterns.

#![warn(missing_docs)]

pub mod patterns;
pub mod table;
pub mod walk;
