// Stored files, one page of one folder at a time. Clients of S3 can put any text into a name.

import type { ComponentChildren } from "preact";
import { answer, api } from "../../api";
import { ago, bytes, moment } from "../../format";
import { useHistoryState, usePoll } from "../../hooks";
import { Loaded } from "../../ui/layout";
import { Badge, Foreign, Problem } from "../../ui/text";
import { PAGE_ROWS, Pager } from "./Pager";
import { isFolder, isLink, type Row } from "./rows";
import { SaveFile } from "./Save";

interface Place {
  prefix: string;
  ends: string[];
}

async function load({ prefix, ends }: Place, snapshot?: string) {
  const body = { prefix, after: ends.at(-1), snapshot };
  const rows = await answer(api.POST("/v1/storage/list", { body }));
  const problem = rows.find(({ path }) => path === prefix)?.problem;
  return { prefix, ends, problem, rows: rows.filter(({ path }) => path !== prefix) };
}

interface Props {
  /** The id of a snapshot to show in place of the present files. */
  snapshot?: string;
  /** The folder to begin with. */
  start?: string;
  /** The time of the newest change, on which the list is read again. */
  changed?: number | null;
  /** What a person can do with the open folder. */
  tools: (folder: string) => ComponentChildren;
  empty: ComponentChildren;
}

export function Browser({ snapshot, start = "", changed, tools, empty }: Props) {
  const [place, go] = useHistoryState<Place>(`folder ${snapshot ?? "now"}`, {
    prefix: start,
    ends: [],
  });
  const listing = usePoll(() => load(place, snapshot), Infinity, [place, snapshot, changed]);
  const folder = (prefix: string, name: string) => (
    <button class="folder" onClick={() => go({ prefix, ends: [] })}>
      <Foreign text={name} />
    </button>
  );
  return (
    <Loaded from={listing}>
      {({ prefix, ends, problem, rows }) => (
        <>
          <p class="row">
            {folder("", "All files")}
            {[...prefix.matchAll(/[^/]*\//g)].map(({ 0: name, index }) =>
              folder(prefix.slice(0, index) + name, name),
            )}
          </p>
          <Problem text={listing.error?.message} />
          <Problem text={problem && `the backup could not read this folder: ${problem}`} />
          {tools(prefix)}
          <ul class="list">
            {rows.slice(0, PAGE_ROWS).map((row) => {
              const name = row.path.slice(prefix.length);
              return (
                <li key={row.path}>
                  {isFolder(row) ? folder(row.path, name) : <File row={row} name={name} />}
                  {row.problem != null && <Badge tone="warn">unread</Badge>}
                  {row.is_lost && <Badge tone="bad">lost</Badge>}
                  <SaveFile row={row} snapshot={snapshot}>
                    Save
                  </SaveFile>
                </li>
              );
            })}
          </ul>
          {rows.length === 0 && !problem && empty}
          <Pager ends={ends} rows={rows} onTurn={(ends) => go({ prefix, ends })} />
        </>
      )}
    </Loaded>
  );
}

function File({ row, name }: { row: Row; name: string }) {
  return (
    <p>
      <Foreign text={name} />
      <small>
        <Foreign text={row.problem ?? facts(row)} />
      </small>
    </p>
  );
}

function facts(row: Row) {
  const size = isLink(row) ? "Link" : bytes(row.len);
  if (row.stored) return `${size}, stored ${ago(row.stored)}`;
  return row.modified ? `${size}, changed ${moment(row.modified[0]! * 1000)}` : size;
}
