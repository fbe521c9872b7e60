// What follows from denying one peer, above all for files. specs/protocol/admission.md §2 to §4.

import { answer, api } from "../../api";
import { bytes, day } from "../../format";
import type { Locker, Rental, Status } from "../../schema";

/** The warnings of `pocketmesh deny add`. */
export async function consequences(peer: string, status: Status): Promise<string[]> {
  const fleet = await answer(api.GET("/v1/fleet"));
  if (fleet.members.some((member) => member.peer === peer))
    return ["It belongs to your fleet, so it is served and hired until it has left the fleet."];
  const { own, in_custody } = await answer(api.GET("/v1/storage"));
  const { rentals } = await answer(api.GET("/v1/keep"));
  return [
    ...(own ? [own, ...in_custody] : in_custody).flatMap((locker) => asKeeper(locker, peer)),
    ...rentals.filter(({ client }) => client === peer).map(asClient),
    ...(status.chain ? ["If this device is its tower, it still cashes its vouchers."] : []),
  ];
}

function asKeeper({ keepers, health, custodian, writer }: Locker, peer: string): string[] {
  const keeper = keepers.find((keeper) => keeper.peer === peer);
  if (!keeper || !health) return [];
  const isCounted = keeper.state === "whole" || keeper.state === "leaving";
  const warning =
    health.whole - Number(isCounted) < health.needed
      ? "Your files are NOT READABLE without this keeper, and it may delete them 30 days after " +
        "its last payment. Add keepers or save a copy first."
      : "It keeps files of yours. The other keepers have enough to rebuild its part at a new one.";
  return custodian === writer
    ? [warning]
    : [warning, "Deny it on both the device that writes these files and their custodian."];
}

function asClient({ used, kept_until }: Rental): string {
  const end = kept_until ? `${day(kept_until)} or later` : "you drop them";
  return `It can no longer read the ${bytes(used)} that you keep for it. Its files stay until ${end}.`;
}
