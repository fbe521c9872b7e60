//! What commands need from the operating system: files, signals and the browser.

pub mod browser;
pub mod fresh_folder;
pub mod wait;
pub mod whole_file;
