// One task: who ran it, what each of them said, and when.

import { useEffect, useRef } from "preact/hooks";
import { answer, api } from "../../api";
import { clock, number, shortId } from "../../format";
import { OFTEN_MS, usePoll } from "../../hooks";
import type { SeatVerdict } from "../../schema";
import { Card, Loaded } from "../../ui/layout";
import { Table } from "../../ui/Table";
import { Badge, PeerName, type Tone } from "../../ui/text";
import { Preview } from "./Preview";
import { MEANINGS } from "./stages";

const TONES: Record<SeatVerdict, Tone> = {
  running: "busy",
  left: "plain",
  pending: "warn",
  agreed: "good",
  refuted: "bad",
  void: "bad",
};

const when = (time?: number | null) => (time ? clock(time, 3) : "–");

export function Seats({ id, index }: { id: string; index: number }) {
  const params = { path: { id, index } };
  const task = usePoll(
    () => answer(api.GET("/v1/jobs/{id}/tasks/{index}/seats", { params })),
    OFTEN_MS,
  );
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    box.current!.scrollIntoView({ block: "nearest" });
  }, [task.data === undefined]);
  return (
    <div ref={box}>
      <Card title={`Task ${number(index)}`} about={task.data && MEANINGS[task.data.stage]}>
        <Loaded from={task}>
          {({ seats }) => (
            <Table
              rows={seats}
              columns={[
                {
                  title: "Run by",
                  cell: ({ worker, audit }) => (
                    <>
                      <PeerName peer={worker} /> {audit && <Badge tone="plain">audit</Badge>}
                    </>
                  ),
                },
                { title: "Assigned", cell: ({ assigned }) => when(assigned) },
                { title: "Committed", cell: ({ committed }) => when(committed) },
                { title: "Claimed", cell: ({ claimed }) => when(claimed) },
                {
                  title: "Outcome",
                  cell: ({ digest }) => <span class="id">{digest ? shortId(digest) : "–"}</span>,
                },
                {
                  title: "Verdict",
                  cell: ({ verdict }) => <Badge tone={TONES[verdict]}>{verdict}</Badge>,
                },
              ]}
            />
          )}
        </Loaded>
        {task.data?.stage === "final" && (
          <Preview
            open={() =>
              answer(
                api.GET("/v1/jobs/{id}/tasks/{index}/{stream}", {
                  params: { path: { id, index, stream: "stdout" } },
                  parseAs: "stream",
                }),
              )
            }
          />
        )}
      </Card>
    </div>
  );
}
