//! What commands need from the operating system: files and signals.

pub mod fresh_folder;
pub mod wait;
pub mod whole_file;
