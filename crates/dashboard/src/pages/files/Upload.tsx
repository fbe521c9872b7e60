// Stores dropped files in one folder. The daemon takes them to the keepers by itself.

import { useState } from "preact/hooks";
import { answer, api, rawBody } from "../../api";
import { count, printable } from "../../format";
import { useAction } from "../../hooks";
import { Drop } from "../../ui/Drop";
import { Foreign, Problem } from "../../ui/text";

/** `folder` is empty, or ends with `/`. */
export function Upload({ folder, onStored }: { folder: string; onStored: () => void }) {
  const [progress, setProgress] = useState("");
  const { run, isBusy, error } = useAction();

  async function storeAll(files: File[]) {
    let stored = 0;
    for (const [at, file] of files.entries()) {
      setProgress(`Storing ${file.name} (${at + 1} of ${files.length}). Keep this page open.`);
      const path = folder + file.name;
      if ((await exists(path)) && !confirm(`Replace the stored ${printable(path)}?`)) continue;
      await store(path, file);
      stored += 1;
      onStored();
    }
    const outcome = `Stored ${count(stored, "file")} on this device, to be sent to the keepers.`;
    setProgress(stored > 0 ? outcome : "");
  }

  return (
    <>
      {!isBusy && (
        <Drop
          title="Drop files to store them here"
          forFolders="use `pocketmesh storage put FOLDER`"
          onFiles={(files) => run(() => storeAll(files))}
        />
      )}
      <div class="stack" aria-live="polite">
        {progress && !error && <Foreign text={progress} />}
      </div>
      <Problem text={error?.message} />
    </>
  );
}

/** A path sorts before all others that begin with it. */
async function exists(path: string): Promise<boolean> {
  const [first] = await answer(api.POST("/v1/storage/list", { body: { prefix: path } }));
  return first?.path === path;
}

function store(path: string, file: File) {
  const seconds = Math.floor(file.lastModified / 1000);
  const nanoseconds = Math.floor((file.lastModified - seconds * 1000) * 1e6);
  const query = { path: `/${path}`, len: file.size, modified: `${seconds}:${nanoseconds}` };
  return api.POST("/v1/storage/file", { params: { query }, ...rawBody(file) });
}
