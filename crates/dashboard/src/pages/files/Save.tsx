// Downloads of stored files. The browser saves nothing until the last byte has come.

import type { ComponentChildren } from "preact";
import { answer, api } from "../../api";
import { bytes, count, printable } from "../../format";
import { Action, Download, save } from "../../ui/buttons";
import { Icon } from "../../ui/Icon";
import { folderOf, isFolder, isLink, isMissing, type Row } from "./rows";

/** A download passes through the browser's memory. Guess. */
const DOWNLOAD_BYTES_MAX = 512 << 20;
/** What an archive adds to each file: a header, and about as much for padding and a long name. */
const TAR_ROW_BYTES = 1024;
const NAMED_MAX = 10;

/** The daemon cuts the connection if it fails in the middle of an answer. */
async function whole(request: Promise<{ response: Response }>) {
  const { response } = await request;
  return response.blob().catch(() => {
    throw new Error("the download broke off, and nothing was saved: check the keepers, then retry");
  });
}

interface FileProps {
  row: Row;
  snapshot?: string;
  children: ComponentChildren;
}

/** A button, if the browser can save this row. */
export function SaveFile({ row, snapshot, children }: FileProps) {
  if (isFolder(row) || isLink(row) || isMissing(row) || row.len > DOWNLOAD_BYTES_MAX) return null;
  const params = { query: { path: `/${row.path}`, snapshot } };
  return (
    <Download
      name={printable(row.path.slice(folderOf(row.path).length))}
      load={() => whole(api.GET("/v1/storage/file", { params, parseAs: "stream" }))}
    >
      {children}
    </Download>
  );
}

export function SaveFolder({ folder, snapshot }: { folder: string; snapshot: string }) {
  async function saveArchive() {
    const missing = await survey(folder, snapshot);
    if (missing.length > 0 && !confirm(question(missing))) return;
    const params = { query: { snapshot, path: `/${folder}`, missing: missing.length } };
    const request = api.GET("/v1/storage/snapshots/archive", { params, parseAs: "stream" });
    const name = printable(folder.split("/").at(-2) ?? "files");
    save(`${name}-${snapshot}${missing.length > 0 ? "-incomplete" : ""}.tar`, await whole(request));
  }
  return (
    <div class="row">
      <Action action={saveArchive}>
        <Icon name="download" />
        Save this folder
      </Action>
    </div>
  );
}

/** Returns the rows that a folder's archive would lack. Throws if it would be too large. */
async function survey(prefix: string, snapshot: string) {
  const body = { prefix, snapshot, recursive: true, after: "" };
  const missing: Row[] = [];
  let size = 0;
  while (size <= DOWNLOAD_BYTES_MAX) {
    const rows = await answer(api.POST("/v1/storage/list", { body }));
    if (rows.length === 0) return missing;
    for (const row of rows) {
      if (isMissing(row)) missing.push(row);
      else size += TAR_ROW_BYTES + row.len;
    }
    body.after = rows.at(-1)!.path;
  }
  throw new Error(
    `the page saves at most ${bytes(DOWNLOAD_BYTES_MAX)}: open a smaller folder, or run ` +
      `\`pocketmesh storage get FOLDER TARGET --snapshot ${snapshot}\``,
  );
}

function question(missing: Row[]) {
  const lines = missing
    .slice(0, NAMED_MAX)
    .map(({ path, problem }) => `${path}: ${problem ?? "the keepers have lost it"}`)
    .map((line) => printable(line).replace(/\s/g, " "));
  if (missing.length > NAMED_MAX) lines.push("…");
  const lack = `The archive will lack ${count(missing.length, "path")}. Save the rest?`;
  return [lack, "", ...lines].join("\n");
}
