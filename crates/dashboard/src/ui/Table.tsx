// Lists that stay short, however much there is.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { number } from "../format";
import { useDaemon } from "../hooks";

export const ROWS_AT_FIRST = 10;

export interface Column<Row> {
  title: string;
  cell: (row: Row) => ComponentChildren;
  /**
   * Numbers and actions align to the right. On a phone, actions and wide cells get a line each.
   * A price is a number that a mesh without prices hides.
   */
  kind?: "number" | "price" | "wide" | "actions";
}

interface Props<Row> {
  rows: Row[];
  columns: Column<Row>[];
  /** Replaces a table without rows. */
  empty?: ComponentChildren;
}

/** The first rows of a list, and a button that shows more if there are any. */
export function useFirst<Row>(rows: Row[]) {
  const [limit, setLimit] = useState(ROWS_AT_FIRST);
  const more = rows.length > limit && (
    <button type="button" class="quiet" onClick={() => setLimit(limit * 4)}>
      Show more ({number(rows.length - limit)} hidden)
    </button>
  );
  return { shown: rows.slice(0, limit), more };
}

/** On a phone, each row becomes a block whose cells carry the titles of their columns. */
export function Table<Row>({ rows, columns: all, empty }: Props<Row>) {
  const { is_free } = useDaemon().status;
  const columns = all.filter(({ kind }) => !is_free || kind !== "price");
  const { shown, more } = useFirst(rows);
  if (rows.length === 0) return <>{empty}</>;
  return (
    <>
      <table class="table">
        <thead>
          <tr>
            {columns.map(({ title, kind }) => (
              <th class={kind}>{title}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {shown.map((row) => (
            <tr>
              {columns.map(({ title, kind, cell }) => (
                <td class={kind} data-title={title}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {more}
    </>
  );
}
