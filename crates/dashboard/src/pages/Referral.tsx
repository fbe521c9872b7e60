// The owner's positions in the invitation tree.

import { type Position, useView } from "../chain";
import { count } from "../format";
import { Card, Empty, Loaded } from "../ui/layout";
import { useFirst } from "../ui/Table";
import { Act } from "./chain/Act";
import { ChainPage, Facts } from "./chain/parts";

export function Referral() {
  const referral = useView("referral");
  return (
    <ChainPage
      title="Referral"
      about="A position is a place in the invitation tree that may receive a share of fees. Most positions receive nothing."
      views={[referral]}
    >
      <Loaded from={referral}>
        {({ positions, linked, owed }) => (
          <>
            <Owned positions={positions} linked={linked} />
            <div class="columns">
              <Register />
              {(positions.length > 0 || owed !== "0") && <Claim owed={owed} />}
            </div>
          </>
        )}
      </Loaded>
    </ChainPage>
  );
}

function Owned({ positions, linked }: { positions: Position[]; linked: number | null }) {
  const { shown, more } = useFirst(positions);
  if (positions.length === 0) {
    return (
      <div class="card">
        <Empty title="You have no position">You need none to work or to be paid.</Empty>
      </div>
    );
  }
  return (
    <>
      {shown.map((position) => (
        <Place key={position.id} position={position} isLinked={position.id === linked} />
      ))}
      {more}
    </>
  );
}

function Place({ position, isLinked }: { position: Position; isLinked: boolean }) {
  const { id, parent, is_active, headroom, income_90_days, claimable, below } = position;
  const inviter = parent === null ? "nobody" : `position ${parent}`;
  const levels = below.map((size, at) => [`Level ${at + 1} below`, count(size, "position")]);
  return (
    <Card
      title={`Position ${id}`}
      about={`Invited by ${inviter}. Your work ${isLinked ? "counts" : "does not count"} here.`}
      aside={
        <Act
          label={isLinked ? "Unlink" : "Link"}
          action={() => ({ action: "link", position: isLinked ? undefined : id })}
        />
      }
    >
      {!is_active && <p>It receives nothing, because no work was settled under it in 90 days.</p>}
      <Facts
        of={{
          "May still receive, by your own work": `${is_active ? headroom : 0} tokens`,
          "Received in the last 90 days": `${income_90_days} tokens`,
          Claimable: `${claimable} tokens`,
          ...(levels.length > 0 ? Object.fromEntries(levels) : { "Positions below": "None" }),
        }}
      />
    </Card>
  );
}

function Register() {
  return (
    <Card
      title="Register a position"
      about="It costs only gas. You cannot change the inviting position later."
    >
      <Act
        label="Register"
        action={(field) => ({
          action: "register",
          parent: field("parent") ? Number(field("parent")) : undefined,
        })}
      >
        <label>
          <small>Inviting position</small>
          <input name="parent" type="number" min={1} placeholder="none" />
        </label>
      </Act>
    </Card>
  );
}

function Claim({ owed }: { owed: string }) {
  return (
    <Card
      title="Claim your share of fees"
      about="It may be zero. A claim skips shares that are worth less than their gas."
    >
      {owed !== "0" && <p>You can claim {owed} tokens from former positions.</p>}
      <Act label="Claim" action={() => ({ action: "claim_referral", all: false })} />
    </Card>
  );
}
