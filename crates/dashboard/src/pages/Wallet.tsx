// The owner's tokens: in the wallet, in the vault, in vouchers, and how they have moved.

import { type Funds, MAIN_CHAIN, type Movement, useChain, useView } from "../chain";
import { Card, Empty, Figure, Loaded } from "../ui/layout";
import { Table } from "../ui/Table";
import { PeerName } from "../ui/text";
import { Act, AmountField } from "./chain/Act";
import { ChainPage, date, Hex } from "./chain/parts";

export function Wallet() {
  const funds = useView("funds");
  const history = useView("history");
  return (
    <ChainPage
      title="Wallet"
      about="Your tokens on the chain. One token pays one credit."
      views={[funds, history]}
    >
      <Loaded from={funds}>
        {(funds) => (
          <>
            <dl class="figures tokens">
              <Figure label="In the wallet" value={funds.balance} note="tokens" />
              <Figure label="Deposited" value={funds.deposited} note="tokens, without reserves" />
              <Figure label="For gas" value={funds.coins} note="of the chain’s own coin" />
            </dl>
            <Address address={funds.address} />
            <div class="columns">
              <Card
                title="Deposit"
                about="Peers in this vault can cash all that you owe them, including older debts."
              >
                <Act
                  label="Deposit"
                  action={(field) => ({ action: "deposit", amount: field("amount") })}
                >
                  <AmountField name="amount" label="Amount to deposit" />
                </Act>
              </Card>
              <Withdrawal {...funds} />
            </div>
            <Reserves {...funds} />
            <Vouchers {...funds} />
          </>
        )}
      </Loaded>
      <Loaded from={history}>{(history) => <History movements={history} />}</Loaded>
    </ChainPage>
  );
}

function Address({ address }: { address: string }) {
  const { chain_id } = useChain().about!;
  return (
    <Card
      title={`Your address on chain ${chain_id}`}
      about={<Hex kind="address" value={address} />}
      aside={
        chain_id !== MAIN_CHAIN && (
          <Act label="Draw test tokens" action={() => ({ action: "faucet" })} />
        )
      }
    />
  );
}

function Withdrawal({ withdrawing, withdraw_at }: Funds) {
  return (
    <Card
      title="Withdraw"
      about="The amount thaws first, so that payees have time to cash. An amount of 0 cancels a request."
    >
      <Act
        label="Request withdrawal"
        action={(field) => ({ action: "withdraw", amount: field("amount") })}
      >
        <AmountField name="amount" label="Amount to withdraw" />
      </Act>
      {withdraw_at !== null && (
        <Act label="Complete withdrawal" action={() => ({ action: "withdraw" })}>
          <p>
            You can take {withdrawing} tokens from {date(withdraw_at)}.
          </p>
        </Act>
      )}
    </Card>
  );
}

function Reserves({ reserves }: Funds) {
  return (
    <Card title="Reserves" about="Parts of your deposit that only one peer can cash.">
      <Table
        rows={reserves}
        empty={
          <p>
            You have none. <code>pocketmesh wallet reserve</code> creates one.
          </p>
        }
        columns={[
          {
            title: "For",
            kind: "wide",
            cell: ({ peer, payee }) => <Party peer={peer} address={payee} />,
          },
          { title: "Thaws until", cell: ({ release_at }) => (release_at ? date(release_at) : "–") },
          { title: "Tokens", cell: ({ amount }) => amount },
        ]}
      />
    </Card>
  );
}

function Vouchers({ vouchers, address }: Funds) {
  return (
    <Card
      title="Vouchers"
      about="Clients sign them for work. The daemon cashes one when it is worth the gas."
      aside={vouchers.length > 0 && <Act label="Cash now" action={() => ({ action: "cash" })} />}
    >
      <Table
        rows={vouchers}
        empty={<p>This device holds no unpaid voucher.</p>}
        columns={[
          {
            title: "From",
            kind: "wide",
            cell: ({ client }) => <Hex kind="address" value={client} />,
          },
          {
            title: "To",
            cell: ({ payee }) =>
              payee === address.toLowerCase() ? "You" : <Hex kind="address" value={payee} />,
          },
          { title: "Before the fee", cell: ({ amount }) => amount },
          { title: "Reserved", cell: ({ reserved }) => reserved },
        ]}
      />
    </Card>
  );
}

function History({ movements }: { movements: Movement[] }) {
  return (
    <Card title="History" about="The newest movements of your tokens come first.">
      <Table
        rows={movements}
        empty={
          <Empty title="No token has moved yet">
            Each payment appears here with its transaction.
          </Empty>
        }
        columns={[
          {
            title: "Movement",
            cell: ({ amount, what, block, voucher }) => (
              <>
                <b>{amount}</b> {what}
                <small>
                  Block {block}
                  {voucher && `, including a fee of ${voucher.fee}`}
                </small>
              </>
            ),
          },
          { title: "Details", kind: "wide", cell: (movement) => <Details {...movement} /> },
        ]}
      />
    </Card>
  );
}

function Details({ with: address, transaction, voucher }: Movement) {
  return (
    <>
      <small>
        With <Party peer={voucher?.peer} address={address} />
      </small>
      <small>
        Transaction <Hex kind="tx" value={transaction} />
      </small>
      {voucher && (
        <small>
          Receipts root <span class="id hex">{voucher.receipts_root}</span>
        </small>
      )}
    </>
  );
}

function Party({ peer, address }: { peer?: string | null; address: string }) {
  return peer ? <PeerName peer={peer} /> : <Hex kind="address" value={address} />;
}
