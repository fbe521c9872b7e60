//! A progress bar for a transfer. Shown on a terminal only.

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use pocketmesh_cli::context::Context;
use std::io::{self, IsTerminal};
use std::time::Duration;

/// How often the spinner moves.
const TICK: Duration = Duration::from_millis(100);

/// The progress of one transfer, in bytes.
pub struct Bar(ProgressBar);

impl Bar {
    /// A bar for `bytes` bytes, or 0 if the length is unknown. `what` describes them, as in
    /// "stored".
    pub fn new(context: &Context, what: &'static str, bytes: u64) -> Self {
        if context.quiet || context.json || !io::stderr().is_terminal() {
            return Self(ProgressBar::with_draw_target(
                Some(bytes),
                ProgressDrawTarget::hidden(),
            ));
        }
        let bar = ProgressBar::new(bytes);
        let template = "{spinner} {bar:28.cyan/blue} {bytes} of {total_bytes} {msg}, \
                        {binary_bytes_per_sec}, {eta} left";
        // A template that does not parse is a bug, but no reason to stop a transfer.
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style.progress_chars("━╸─"));
        }
        bar.set_message(what);
        bar.enable_steady_tick(TICK);
        Self(bar)
    }

    /// The bar that counts the bytes.
    pub fn bytes(&self) -> &ProgressBar {
        &self.0
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}
