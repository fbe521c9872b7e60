// Makes and accepts the codes with which two homes meet if neither can be dialled.

import { useState } from "preact/hooks";
import { answer, api } from "../../api";
import { useAction } from "../../hooks";
import type { MeshReply } from "../../schema";
import { Copy } from "../../ui/buttons";
import { Card } from "../../ui/layout";
import { Problem, Warning } from "../../ui/text";

export function Replies() {
  const [theirs, setTheirs] = useState("");
  const [reply, setReply] = useState<MeshReply & { isAnswer: boolean }>();
  const { run, isBusy, error } = useAction();

  function onSubmit(event: Event & { currentTarget: HTMLFormElement }) {
    event.preventDefault();
    const address = new FormData(event.currentTarget).get("address")?.toString().trim() || null;
    // People paste the whole command too.
    const code = theirs.trim().split(/\s+/).at(-1) || null;
    run(async () => {
      const own = await answer(api.POST("/v1/mesh/replies", { body: { code, address } }));
      setReply({ ...own, isAnswer: code != null });
    });
  }

  return (
    <Card
      title="Reach a member that is cut off"
      about="If a device is on and does not connect, send each other a reply code by any messenger. It is no secret."
    >
      <form class="fields" onSubmit={onSubmit}>
        <label class="grow">
          <small>Their reply code, if you have one</small>
          <input
            value={theirs}
            onInput={(event) => setTheirs(event.currentTarget.value)}
            autocomplete="off"
            autocapitalize="off"
          />
        </label>
        {reply && !reply.code && (
          <label class="grow">
            <small>Your router’s address</small>
            <input name="address" placeholder="203.0.113.7" autocomplete="off" />
          </label>
        )}
        <button aria-disabled={isBusy}>
          {theirs.trim() ? "Accept the reply" : "Make a reply"}
        </button>
        <Problem text={error?.message} />
      </form>
      <div class="stack" aria-live="polite">
        {reply && <Reply {...reply} />}
      </div>
    </Card>
  );
}

function Reply({ code, isAnswer }: MeshReply & { isAnswer: boolean }) {
  return (
    <>
      {isAnswer && <p>This device dials the other one for an hour.</p>}
      {code ? (
        <>
          <p>
            {isAnswer ? "If they do not connect, send this code back." : "Send this code."} The
            other person pastes it on this page, or runs <code>pocketmesh join CODE</code>.
          </p>
          <code class="address">{code}</code>
          <Copy text={code} />
        </>
      ) : (
        <Warning text="your own reply needs your router’s public IPv4 address, which the router does not tell: its status page shows it" />
      )}
    </>
  );
}
