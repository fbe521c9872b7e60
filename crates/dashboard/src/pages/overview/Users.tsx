// Who uses my PC?

import { answer, api } from "../../api";
import { bytes, clock, count } from "../../format";
import { SELDOM_MS, useDaemon, usePoll } from "../../hooks";
import { Card } from "../../ui/layout";
import { useFirst } from "../../ui/Table";
import { Foreign, PeerName, type Verdict, VerdictLine } from "../../ui/text";

export function Users() {
  const { provide, work, working = [] } = useDaemon().status;
  const rentals = usePoll(() => answer(api.GET("/v1/keep")), SELDOM_MS).data?.rentals ?? [];
  const uses = [
    ...working.map(({ client, what, since }) => ({
      client,
      what: `${what}, since ${clock(since)}`,
    })),
    ...rentals.map(({ client, used }) => ({ client, what: `stores ${bytes(used)} here` })),
  ];
  const users = new Set(uses.map((it) => it.client)).size;
  const verdict: Verdict = {
    tone: working.length > 0 ? "busy" : "plain",
    text: users > 0 ? count(users, "other device") : "nobody at the moment",
  };
  const { shown, more } = useFirst(uses);
  return (
    <Card title="Who uses this device" aside={<a href="#/grants">Who may</a>}>
      <div>
        <VerdictLine {...verdict} />
        <small>
          {provide.active
            ? `${Math.min(provide.running, provide.cores)} of ${count(provide.cores, "core")} at work`
            : "It takes no tasks now"}
          {work.executed > 0 && `; ${count(work.executed, "task")} run since the start`}
        </small>
      </div>
      <ul class="list">
        {shown.map(({ client, what }) => (
          <li>
            <p>
              <PeerName peer={client} />
              <small>
                <Foreign text={what} />
              </small>
            </p>
          </li>
        ))}
      </ul>
      {more}
    </Card>
  );
}
