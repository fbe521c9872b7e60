// The results of one's own studies, and what has left one's data for those of others.

import { answer, api } from "../api";
import { ago, count, number } from "../format";
import { SELDOM_MS, usePoll } from "../hooks";
import type { DataSet, JoinedStudy, OwnStudy } from "../schema";
import { Card, Empty, Loaded, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import { Foreign, PeerName, Problem, Sentence } from "../ui/text";
import { RoundsChart } from "./studies/RoundsChart";

const epsilon = (value?: number | null) =>
  value == null ? "unlimited" : `ε\u00a0=\u00a0${number(value)}`;

/** A report writes 1e300 for a range without a bound. */
function figure(value: number): string {
  if (Math.abs(value) >= 1e300) return number(value * Infinity);
  return Math.abs(value) < 1e15 ? number(value) : value.toExponential(2);
}

export function Studies() {
  const studies = usePoll(() => answer(api.GET("/v1/studies")), SELDOM_MS);
  return (
    <Page title="Studies" about="Rows stay on their device, so nobody can verify these results.">
      <Loaded from={studies}>
        {({ own, joined, data }) => (
          <>
            {own.map((study) => (
              <Own key={study.id} study={study} />
            ))}
            {data.map((set) => (
              <Data data={set} joined={joined.filter((it) => it.data === set.name)} />
            ))}
            {own.length + data.length === 0 && (
              <div class="card">
                <Empty title="No study, and no data">
                  Begin with <code>pocketmesh study --help</code>.
                </Empty>
              </div>
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Own({ study: { name, text, trouble, report } }: { study: OwnStudy }) {
  const privacy =
    report.epsilon == null
      ? "There is no noise."
      : `Each holder has spent up to ${epsilon(report.epsilon)}.`;
  return (
    <Card
      title={`Study ${name}`}
      about={
        <>
          <Sentence text={text} /> {privacy} The price so far is {count(report.cost, "nano-credit")}
          .
        </>
      }
    >
      <Problem text={trouble ?? report.rounds.at(-1)?.failure} />
      {report.warnings?.map((warning) => (
        <p>
          <b>Warning:</b> <Foreign text={warning} />
        </p>
      ))}
      {report.score && <RoundsChart report={report} />}
      {report.baseline != null && <p>A constant prediction scores {number(report.baseline)}.</p>}
      <Table
        rows={report.table}
        empty={null}
        columns={[
          {
            title: "Statistic",
            cell: (row) => (
              <>
                <Foreign text={row.statistic} />
                <small>
                  <Foreign text={row.of} />
                </small>
              </>
            ),
          },
          { title: "Value", kind: "number", cell: ({ value }) => figure(value) },
          {
            title: "95 % within",
            kind: "number",
            cell: ({ low, high }) => `${figure(low)} to ${figure(high)}`,
          },
        ]}
      />
    </Card>
  );
}

function Data({ data, joined }: { data: DataSet; joined: JoinedStudy[] }) {
  return (
    <Card
      title={`Data ${data.name}`}
      about={`Spent: ${epsilon(data.spent)}. Budget: ${epsilon(data.budget)}.`}
    >
      {joined.map(({ name, text, trouble }) => (
        <p>
          <b>{name}</b>: <Sentence text={text} />
          {trouble && (
            <small>
              <Foreign text={trouble} />
            </small>
          )}
        </p>
      ))}
      <Table
        rows={data.log}
        empty={<p>Nothing has left.</p>}
        columns={[
          {
            title: "Study",
            cell: (row) => (
              <>
                {row.name}
                <small>
                  <PeerName peer={row.researcher} />
                </small>
              </>
            ),
          },
          {
            title: "What left",
            cell: (row) => (
              <>
                {count(row.answers, "sum")} of {count(row.numbers, "number")}
                <small>{ago(row.last)}</small>
              </>
            ),
          },
          { title: "Cost", kind: "number", cell: (row) => epsilon(row.epsilon) },
        ]}
      />
    </Card>
  );
}
