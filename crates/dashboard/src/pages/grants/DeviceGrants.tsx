// The table of grants and denials for single devices. specs/protocol/grants.md.

import { api } from "../../api";
import type { DeviceGrant, GrantChange } from "../../schema";
import { Action } from "../../ui/buttons";
import { Card } from "../../ui/layout";
import { useFirst } from "../../ui/Table";
import { Badge, Foreign } from "../../ui/text";

interface Props {
  grants: DeviceGrant[];
  onChanged: () => void;
}

/** The page "My device" can give these again. */
const OF_PAGES = ["allow", "deny", "support"];

const change = (body: GrantChange) => api.POST("/v1/grants/table", { body });

/** The consents that have ended with a removal, and that the same person can get again. */
export function Confirmations({ grants, onChanged }: Props) {
  const waiting = grants.filter((it) => it.state === "awaits_confirmation");
  if (waiting.length === 0) return null;
  return (
    <Card
      title="Give these permissions again?"
      about="They ended when a device was removed. Ask its owner whether the new device is theirs."
    >
      <ul class="list">
        {waiting.map(({ key, name, may, earlier_device }) => (
          <li key={JSON.stringify(key)}>
            <p class="roomy">
              <Foreign text={`${name} may ${may}`} />
              <small>
                <Foreign text={`You had given this to ${earlier_device}.`} />{" "}
                {key.kind === "native" && (
                  <>
                    Once it is in your fleet, run <code>pocketmesh native allow {key.peer}</code>
                  </>
                )}
              </small>
            </p>
            <span class="row">
              {key.kind !== "native" && (
                <Action action={() => change({ confirm: key }).then(onChanged)}>Confirm</Action>
              )}
              <Action action={() => change({ revoke: key }).then(onChanged)}>Decline</Action>
            </span>
          </li>
        ))}
      </ul>
    </Card>
  );
}

export function DeviceGrants({ grants, onChanged }: Props) {
  const given = grants.filter((it) => it.state !== "awaits_confirmation");
  const { shown, more } = useFirst(given);
  if (given.length === 0) return null;
  const isLastAllowed = ({ key }: DeviceGrant) =>
    key.kind === "allow" && given.filter((it) => it.key.kind === "allow").length === 1;
  const question = (grant: DeviceGrant) =>
    `${grant.name} may ${grant.may}. End this?` +
    (isLastAllowed(grant) ? " Without an allow list, this device works for everybody." : "") +
    (OF_PAGES.includes(grant.key.kind)
      ? " You can undo it on My device."
      : " Only a command in a terminal can give it again.");
  return (
    <Card title="Single devices">
      <ul class="list">
        {shown.map((grant) => (
          <li key={JSON.stringify(grant.key)}>
            <p class="roomy">
              <strong>
                <Foreign text={grant.name} />
              </strong>{" "}
              <Foreign text={`may ${grant.may}`} />
            </p>
            {grant.state === "device_removed" && <Badge tone="plain">device removed</Badge>}
            <Action
              question={question(grant)}
              action={() => change({ revoke: grant.key }).then(onChanged)}
            >
              {grant.key.kind === "deny" ? "End the denial" : "Revoke"}
            </Action>
          </li>
        ))}
      </ul>
      {more}
    </Card>
  );
}
