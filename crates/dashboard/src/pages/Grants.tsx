// Who may do what on this device, with the command that revokes each grant.

import { answer, api } from "../api";
import { SELDOM_MS, usePoll } from "../hooks";
import { useNames } from "../names";
import type { Grant } from "../schema";
import { Card, Empty, Loaded, Page } from "../ui/layout";
import { Foreign } from "../ui/text";

export function Grants() {
  const grants = usePoll(() => answer(api.GET("/v1/grants")), SELDOM_MS);
  return (
    <Page title="Grants" about="Who may do what on this device, whenever your rules allow it.">
      <Loaded from={grants}>
        {(grants) =>
          grants.length > 0 ? (
            <>
              {[...new Set(grants.map((it) => it.service))].map((service) => (
                <Card key={service} title={service.replace(/^./, (first) => first.toUpperCase())}>
                  <ul class="list">
                    {grants
                      .filter((it) => it.service === service)
                      .map((grant) => (
                        <Entry grant={grant} />
                      ))}
                  </ul>
                </Card>
              ))}
            </>
          ) : (
            <Empty title="This device grants nothing">
              <code>pocketmesh --help</code> lists the ways to share it.
            </Empty>
          )
        }
      </Loaded>
    </Page>
  );
}

function Entry({ grant: { who, may, revoke } }: { grant: Grant }) {
  return (
    <li>
      <p>
        <Foreign text={useNames().putIn(`${who} may ${may}`)} />
        <small>
          Revoke:{" "}
          <code>
            <Foreign text={`pocketmesh ${revoke}`} />
          </code>
        </small>
      </p>
    </li>
  );
}
