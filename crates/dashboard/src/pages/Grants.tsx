// Who may do what on this device, and a button or a command that revokes each grant.

import { answer, api } from "../api";
import { SELDOM_MS, usePoll } from "../hooks";
import { useNames } from "../names";
import type { Grant } from "../schema";
import { Action } from "../ui/buttons";
import { Card, Empty, Loaded, Page } from "../ui/layout";
import { Foreign } from "../ui/text";
import { offerOf, questionFor } from "./device/offers";
import { Confirmations, DeviceGrants } from "./grants/DeviceGrants";

export function Grants() {
  const grants = usePoll(load, SELDOM_MS);
  return (
    <Page title="Grants" about="Who may do what on this device, whenever your rules allow it.">
      <Loaded from={grants}>
        {({ table, others }) => (
          <>
            <Confirmations grants={table} onChanged={grants.renew} />
            <DeviceGrants grants={table} onChanged={grants.renew} />
            {[...new Set(others.map((it) => it.service))].map((service) => (
              <Card key={service} title={service.replace(/^./, (first) => first.toUpperCase())}>
                <ul class="list">
                  {others
                    .filter((it) => it.service === service)
                    .map((grant) => (
                      <Entry key={grant.revoke} grant={grant} onChanged={grants.renew} />
                    ))}
                </ul>
              </Card>
            ))}
            {table.length + others.length === 0 && (
              <Empty title="This device grants nothing">
                <code>pocketmesh --help</code> lists the ways to share it.
              </Empty>
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}

async function load() {
  const table = await answer(api.GET("/v1/grants/table"));
  const all = await answer(api.GET("/v1/grants"));
  return { table, others: all.filter((it) => !it.is_in_table) };
}

function Entry({ grant, onChanged }: { grant: Grant; onChanged: () => void }) {
  const { who, may, revoke, revoke_setting } = grant;
  const text = useNames().putIn(`${who} may ${may}`);
  return (
    <li>
      <p class="roomy">
        <Foreign text={text} />
        {!revoke_setting && (
          <small>
            Revoke:{" "}
            <code>
              <Foreign text={`pocketmesh ${revoke}`} />
            </code>
          </small>
        )}
      </p>
      {revoke_setting && (
        <Action
          question={questionFor(revoke_setting) ?? `${text}. End this?`}
          action={() => api.POST("/v1/config", { body: revoke_setting }).then(onChanged)}
        >
          {offerOf(revoke_setting.key)?.end ?? "Revoke"}
        </Action>
      )}
    </li>
  );
}
