// What a row of a listing says about its file.

import type { StoredFile } from "../../schema";

const S_IFMT = 0o170000;
const S_IFLNK = 0o120000;

/** The client's answers have arrays where the schema has tuples. */
export type Row = Omit<StoredFile, "attributes" | "modified" | "position"> & {
  modified?: number[] | null;
};

export const isFolder = (row: Row) => row.path.endsWith("/");
export const isLink = (row: Row) => ((row.mode ?? 0) & S_IFMT) === S_IFLNK;
export const isMissing = (row: Row) => row.problem != null || Boolean(row.is_lost);

/** The path up to its last `/`. That of a folder stays as it is. */
export const folderOf = (path: string) => path.slice(0, path.lastIndexOf("/") + 1);
