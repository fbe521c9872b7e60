// The place to drop files, and the list of those that were dropped.

import { useState } from "preact/hooks";
import { bytes } from "../../format";
import { Icon } from "../../ui/Icon";
import { useFirst } from "../../ui/Table";
import { Foreign } from "../../ui/text";
import { add, ROLES, type Dropped } from "./request";

export function Files({
  files,
  onChange,
}: {
  files: Dropped[];
  onChange: (files: Dropped[]) => void;
}) {
  const [isOver, setOver] = useState(false);
  const { shown, more } = useFirst(files);
  const take = (list?: FileList | null) => onChange([...(list ?? [])].reduce(add, files));
  const setRole = (file: File, role: Dropped["role"]) =>
    onChange(files.map((other) => (other.file === file ? { file, role } : other)));

  function onDrag(event: DragEvent) {
    event.preventDefault();
    setOver(event.type === "dragover");
    if (event.type === "drop") take(event.dataTransfer?.files);
  }

  function onPick({ currentTarget }: { currentTarget: HTMLInputElement }) {
    take(currentTarget.files);
    // Otherwise a file that was removed could not be chosen again.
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
        <strong>Drop a .wasm program and its input</strong>
        <small>or choose files</small>
        <input type="file" multiple onChange={onPick} />
      </label>
      <ul class="list">
        {shown.map(({ file, role }) => (
          <li>
            <p>
              <Foreign text={file.name} />
              <small>
                {bytes(file.size)}
                {role === "shared" && ", in the folder /in"}
              </small>
            </p>
            <select
              aria-label={`Role of ${file.name}`}
              value={role}
              onChange={(event) => setRole(file, event.currentTarget.value as Dropped["role"])}
            >
              {Object.entries(ROLES).map(([value, label]) => (
                <option value={value}>{label}</option>
              ))}
            </select>
            <button
              type="button"
              class="quiet"
              aria-label={`Remove ${file.name}`}
              onClick={() => onChange(files.filter((other) => other.file !== file))}
            >
              ×
            </button>
          </li>
        ))}
      </ul>
      {more}
    </>
  );
}
