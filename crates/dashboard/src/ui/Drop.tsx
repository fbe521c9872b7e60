// A place to drop files, or to choose them.

import { useState } from "preact/hooks";
import { Icon } from "./Icon";
import { Problem } from "./text";

interface Props {
  title: string;
  /** What to do with a folder instead. */
  forFolders: string;
  onFiles: (files: File[]) => void;
}

export function Drop({ title, forFolders, onFiles }: Props) {
  const [isOver, setOver] = useState(false);
  const [hasFolder, setHasFolder] = useState(false);

  function onDrag(event: DragEvent) {
    event.preventDefault();
    setOver(event.type === "dragover");
    if (event.type !== "drop" || !event.dataTransfer) return;
    // A folder looks like a file until it is read, which then fails like a lost connection.
    const { items, files } = event.dataTransfer;
    const isRefused = [...items].some((item) => item.webkitGetAsEntry()?.isDirectory);
    setHasFolder(isRefused);
    if (!isRefused) onFiles([...files]);
  }

  function onPick({ currentTarget }: { currentTarget: HTMLInputElement }) {
    setHasFolder(false);
    onFiles([...(currentTarget.files ?? [])]);
    // Otherwise the same file could not be chosen again.
    currentTarget.value = "";
  }

  return (
    <>
      <label
        class={isOver ? "drop over" : "drop"}
        onDragOver={onDrag}
        onDragLeave={onDrag}
        onDrop={onDrag}
      >
        <Icon name="submit" />
        <strong>{title}</strong>
        <small>or choose files</small>
        <input type="file" multiple onChange={onPick} />
      </label>
      {hasFolder && <Problem text={`this page takes no folders: ${forFolders}`} />}
    </>
  );
}
