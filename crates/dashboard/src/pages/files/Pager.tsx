// Moves through a list that the daemon continues after a path.

export const PAGE_ROWS = 20;

interface Props {
  /** The last path of each earlier page. */
  ends: string[];
  /** Those of this page, and some of the next if there is one. */
  rows: { path: string }[];
  onTurn: (ends: string[]) => void;
}

export function Pager({ ends, rows, onTurn }: Props) {
  return (
    <p class="row">
      {ends.length > 0 && <button onClick={() => onTurn(ends.slice(0, -1))}>Previous</button>}
      {rows.length > PAGE_ROWS && (
        <button onClick={() => onTurn([...ends, rows[PAGE_ROWS - 1]!.path])}>Next</button>
      )}
    </p>
  );
}
