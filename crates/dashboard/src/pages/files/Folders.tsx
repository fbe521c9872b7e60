// Stored files, one page of one folder at a time. Clients of S3 can put any text into a name.

import { useState } from "preact/hooks";
import { answer, api } from "../../api";
import { ago, bytes, printable } from "../../format";
import { usePoll } from "../../hooks";
import type { StoredFile } from "../../schema";
import { Download } from "../../ui/buttons";
import { Card, Empty, Loaded } from "../../ui/layout";
import { Foreign } from "../../ui/text";
import { Upload } from "./Upload";

const PAGE_ROWS = 20;
/** A download passes through the browser's memory. Guess. */
const DOWNLOAD_BYTES_MAX = 512 << 20;
const S_IFMT = 0o170000;
const S_IFLNK = 0o120000;

interface Place {
  prefix: string;
  /** The last path of each earlier page. */
  ends: string[];
}

async function load({ prefix, ends }: Place) {
  const body = { prefix, after: ends.at(-1) };
  const rows = await answer(api.POST("/v1/storage/list", { body }));
  return { prefix, ends, rows: rows.filter(({ path }) => path !== prefix) };
}

interface Props {
  /** The time of the newest change, on which the list is read again. */
  changed?: number | null;
  onChanged: () => void;
}

export function Folders({ changed, onChanged }: Props) {
  const [place, go] = useState<Place>({ prefix: "", ends: [] });
  const listing = usePoll(() => load(place), Infinity, [place, changed]);
  const folder = (prefix: string, name: string) => (
    <button class="folder" onClick={() => go({ prefix, ends: [] })}>
      <Foreign text={name} />
    </button>
  );
  return (
    <Card
      title="Folders"
      about={
        <>
          For a folder, a link or a large file, use <code>pocketmesh storage put</code> and{" "}
          <code>get</code>.
        </>
      }
    >
      <Loaded from={listing}>
        {({ prefix, ends, rows }) => (
          <>
            <p class="row">
              {folder("", "All files")}
              {[...prefix.matchAll(/[^/]*\//g)].map(({ 0: name, index }) =>
                folder(prefix.slice(0, index) + name, name),
              )}
            </p>
            <Upload folder={prefix} onStored={onChanged} />
            <ul class="list">
              {rows.slice(0, PAGE_ROWS).map((file) => {
                const name = file.path.slice(prefix.length);
                return (
                  <li key={file.path}>
                    {name.endsWith("/") ? (
                      folder(file.path, name)
                    ) : (
                      <File file={file} name={name} />
                    )}
                  </li>
                );
              })}
            </ul>
            {rows.length === 0 && (
              <Empty title="Nothing is here">
                Drop a file above, or use <code>pocketmesh storage s3</code> for restic and rclone.
              </Empty>
            )}
            <p class="row">
              {ends.length > 0 && (
                <button onClick={() => go({ prefix, ends: ends.slice(0, -1) })}>Previous</button>
              )}
              {rows.length > PAGE_ROWS && (
                <button onClick={() => go({ prefix, ends: [...ends, rows[PAGE_ROWS - 1]!.path] })}>
                  Next
                </button>
              )}
            </p>
          </>
        )}
      </Loaded>
    </Card>
  );
}

function File({ file, name }: { file: Omit<StoredFile, "modified">; name: string }) {
  const isLink = ((file.mode ?? 0) & S_IFMT) === S_IFLNK;
  const options = { params: { query: { path: `/${file.path}` } }, parseAs: "blob" } as const;
  return (
    <>
      <p>
        <Foreign text={name} />
        <small>
          {isLink ? "Link" : bytes(file.len)}
          {file.stored && `, stored ${ago(file.stored)}`}
        </small>
      </p>
      {!isLink && file.len <= DOWNLOAD_BYTES_MAX && (
        <Download name={printable(name)} load={() => answer(api.GET("/v1/storage/file", options))}>
          Save
        </Download>
      )}
    </>
  );
}
