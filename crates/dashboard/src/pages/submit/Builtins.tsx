// The programs that need no upload, to choose from.

import { useState } from "preact/hooks";
import { answer, api } from "../../api";
import { usePoll } from "../../hooks";
import type { BuiltinProgram } from "../../schema";
import { Loaded } from "../../ui/layout";
import { Sentence } from "../../ui/text";

interface Props {
  onChoose: (program: BuiltinProgram) => void;
}

export function Builtins({ onChoose }: Props) {
  const [isOpen, setOpen] = useState(false);
  function choose(program: BuiltinProgram) {
    setOpen(false);
    onChoose(program);
  }
  return (
    <>
      <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {isOpen ? "Hide the built-in programs" : "Add a built-in program"}
      </button>
      {isOpen && <Choices onChoose={choose} />}
    </>
  );
}

/** A script chooses its runtime by itself, and the form has no place for a checking program. */
const isOffered = ({ name, python }: BuiltinProgram) => !python && !name.endsWith("-check");

function Choices({ onChoose }: Props) {
  const programs = usePoll(() => answer(api.GET("/v1/programs")), Infinity);
  return (
    <Loaded from={programs}>
      {(programs) => (
        <ul class="list">
          {programs.filter(isOffered).map((program) => (
            <li>
              <p>
                {program.name}
                <small>
                  <Sentence text={program.summary} />
                </small>
              </p>
              <button
                type="button"
                aria-label={`Add ${program.name}`}
                onClick={() => onChoose(program)}
              >
                Add
              </button>
            </li>
          ))}
        </ul>
      )}
    </Loaded>
  );
}
