//! The commands of `wallet` that concern tokens.

use super::access::{act, events, open, show, utc};
use crate::args::Wallet;
use pocketmesh_chain::driver::book::Book;
use pocketmesh_chain::folder::{Folder, FolderError};
use pocketmesh_chain::wallet::Action;
use pocketmesh_chain::wallet::funds::{Cashing, Funds, Unpaid};
use pocketmesh_chain::wallet::history::Movement;
use pocketmesh_cli::{
    context::Context,
    format::table,
    outcome::{Error, Exit, Outcome},
    output, which_peer,
};
use pocketmesh_types::PeerId;
use serde_json::json;
use std::time::Duration;

/// Runs one of the commands.
pub fn dispatch(context: &Context, command: Wallet) -> Outcome {
    let action = match command {
        Wallet::Address => return address(context),
        Wallet::AutoDeposit { switch } => return auto_deposit(context, switch == "on"),
        Wallet::Funds => return show(context, open(context)?.funds(), funds_text),
        Wallet::Cash { dry_run: true } => {
            return show(context, open(context)?.cashing(), cashing_text);
        }
        Wallet::Cash { dry_run: false } => Action::Cash,
        Wallet::Faucet => Action::Faucet,
        Wallet::Deposit { amount } => Action::Deposit { amount },
        Wallet::Reserve { peer, amount } => Action::Reserve {
            peer: named(context, &peer)?,
            amount,
        },
        Wallet::Release { peer } => Action::Release {
            peer: named(context, &peer)?,
        },
        Wallet::Withdraw { amount } => Action::Withdraw { amount },
        Wallet::Send { to, amount } => Action::Send { to, amount },
    };
    act(context, open(context)?, action)
}

fn auto_deposit(context: &Context, is_on: bool) -> Outcome {
    let folder = Folder::of(&context.dir);
    let mut settings = folder.settings().map_err(Error::failed)?;
    settings.auto_deposit = is_on;
    let saved = folder.save_settings(&settings);
    show(
        context,
        saved.map(|()| json!({ "auto_deposit": is_on })),
        |_| {
            if is_on {
                "the daemon deposits all tokens of the wallet, whenever they are worth the gas"
                    .into()
            } else {
                "earnings stay in the wallet until you deposit them".into()
            }
        },
    )
}

fn named(context: &Context, name: &str) -> Result<PeerId, Error> {
    let book = Book::load(&Folder::of(&context.dir)).map_err(Error::failed)?;
    name.parse()
        .or_else(|_| which_peer::among(name, book.peers().map(|(peer, _)| peer)))
}

/// Works before a chain is joined, because deploying needs gas at this address.
fn address(context: &Context) -> Outcome {
    context.home()?;
    let folder = Folder::of(&context.dir);
    let address = folder.key().map_err(Error::failed)?.address().to_string();
    if let Some(site) = folder
        .settings()
        .ok()
        .and_then(|settings| settings.explorer())
    {
        context.note(format!("{site}/address/{address}"));
    }
    show(
        context,
        Ok::<_, FolderError>(json!({ "address": address })),
        |_| address.clone(),
    )
}

fn funds_text(funds: &Funds) -> String {
    let mut text = format!(
        "address    {} on chain {}\nwallet     {} tokens\ndeposited  {} tokens\n",
        funds.address, funds.chain_id, funds.balance, funds.deposited
    );
    if let Some((amount, at)) = funds.withdrawing.zip(funds.withdraw_at) {
        text += &format!("thawing    {amount} of these, until {}\n", utc(at));
    }
    for reserve in &funds.reserves {
        let payee = reserve
            .peer
            .as_ref()
            .map_or(reserve.payee.to_string(), table::peer);
        text += &format!("reserved   {} tokens for {payee}\n", reserve.amount);
        if let Some(at) = reserve.release_at {
            text += &format!("           thawing until {}\n", utc(at));
        }
    }
    text.extend(funds.vouchers.iter().map(voucher_text));
    text + &format!("for gas    {} of the chain's own coin", funds.coins)
}

fn voucher_text(voucher: &Unpaid) -> String {
    format!(
        "voucher    {} tokens, of which {} are reserved\n           from {}\n           to   {}\n",
        voucher.amount, voucher.reserved, voucher.client, voucher.payee
    )
}

fn cashing_text(cashing: &Cashing) -> String {
    if cashing.vouchers.is_empty() {
        return "no voucher can be cashed".into();
    }
    let vouchers: String = cashing.vouchers.iter().map(voucher_text).collect();
    format!("{vouchers}gas        at most {} tokens", cashing.gas)
}

/// Lists the last movements of tokens. The list is partial if events are missing.
pub fn history(context: &Context, last: usize) -> Outcome {
    let wallet = open(context)?;
    let events = events(context, &wallet, Duration::MAX);
    let mut movements = wallet.history(&events);
    movements.drain(..movements.len().saturating_sub(last.max(1)));
    let site = wallet
        .settings()
        .explorer()
        .map(|site| format!("{site}/tx/"))
        .unwrap_or_default();
    show(context, Ok::<_, FolderError>(movements), |movements| {
        if movements.is_empty() {
            return "no movement of tokens is known".into();
        }
        movements
            .iter()
            .map(|movement| movement_text(movement, &site))
            .collect()
    })?;
    let Some(missing) = events.missing() else {
        return Ok(Exit::Complete);
    };
    output::note(format!("this history is incomplete: {missing}"));
    Ok(Exit::Partial)
}

/// Several lines, because two hashes do not fit into the row of a table.
fn movement_text(movement: &Movement, site: &str) -> String {
    let Movement {
        block,
        what,
        amount,
        with,
        transaction,
        ..
    } = movement;
    let mut text = format!("block {block}: {amount} tokens {what}\n");
    let peer = movement.voucher.as_ref().and_then(|voucher| voucher.peer);
    text += &format!(
        "  with        {}\n",
        peer.as_ref().map_or(with.to_string(), table::peer)
    );
    if let Some(voucher) = &movement.voucher {
        text += &format!("  fee         {} of that\n", voucher.fee);
        text += &format!("  receipts    {}\n", voucher.receipts_root);
    }
    text + &format!("  transaction {site}{transaction}\n")
}
