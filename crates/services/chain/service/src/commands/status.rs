//! The lines of `status` about the chain.

use crate::api::ChainStatus;
use pocketmesh_cli::format::terminal::one_line;
use pocketmesh_types::text::count;

/// Each line ends with a newline.
pub fn lines(chain: &ChainStatus) -> String {
    let mut lines = Vec::new();
    if let Some((id, vault)) = chain.chain_id.zip(chain.vault.as_ref()) {
        lines.push(format!("{id}, vault {vault}"));
        let read = match chain.block.zip(chain.deposited.as_ref()) {
            Some((block, deposited)) => format!("at block {block}: {deposited} tokens deposited"),
            None => "not read yet".into(),
        };
        lines.push(format!(
            "{read}, {} to cash",
            count(chain.vouchers, "voucher")
        ));
    }
    if let Some(problem) = &chain.problem {
        lines.push(format!("SETTLEMENT IS HELD UP: {problem}"));
    }
    let lines: Vec<_> = lines.iter().map(|line| one_line(line)).collect();
    format!("chain      {}\n", lines.join("\n           "))
}
