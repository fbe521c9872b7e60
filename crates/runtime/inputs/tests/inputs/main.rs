//! Folders and tables as users have them.

mod table;
mod walk;
