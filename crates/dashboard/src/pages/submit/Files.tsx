// The place to drop files or choose a built-in program, and the list of what the job has so far.

import { bytes } from "../../format";
import { Drop } from "../../ui/Drop";
import { useFirst } from "../../ui/Table";
import { Foreign, Sentence } from "../../ui/text";
import { Builtins } from "./Builtins";
import { add, filesFor, ROLES, rolesOf, type Part, type Role } from "./parts";
import { hasPythonName } from "./script";

export function Files({ parts, onChange }: { parts: Part[]; onChange: (parts: Part[]) => void }) {
  const { shown, more } = useFirst(parts);
  const setRole = (part: Part, role: Role) =>
    onChange(parts.map((other) => (other === part ? { ...part, role } : other)));
  return (
    <>
      <Drop
        title="Drop a .py or .wasm program and its input"
        forFolders="drop the files in it, or use `pocketmesh run`"
        onFiles={(files) => onChange(files.reduce(add, parts))}
      />
      <Builtins onChoose={(program) => onChange(add(parts, program))} />
      <ul class="list">
        {shown.map((part) => (
          <li>
            <About {...part} />
            <select
              aria-label={`Role of ${part.source.name}`}
              value={part.role}
              onChange={(event) => setRole(part, event.currentTarget.value as Role)}
            >
              {rolesOf(part.source).map((role) => (
                <option value={role}>{ROLES[role]}</option>
              ))}
            </select>
            <button
              type="button"
              class="quiet"
              aria-label={`Remove ${part.source.name}`}
              onClick={() => onChange(parts.filter((other) => other !== part))}
            >
              ×
            </button>
          </li>
        ))}
      </ul>
      {more}
      {filesFor(parts, "program").some(hasPythonName) && (
        <small>
          This page cannot see the script’s folder, so drop its modules too. For packages in folders
          and for native Python, use <code>pocketmesh run</code>. Each device compiles Python at its
          first use, which can take minutes.
        </small>
      )}
    </>
  );
}

function About({ source, role }: Part) {
  return (
    <p>
      <Foreign text={source.name} />
      <small>
        {source instanceof File ? bytes(source.size) : <Sentence text={source.summary} />}
        {role === "shared" && ", in the folder /in"}
      </small>
    </p>
  );
}
