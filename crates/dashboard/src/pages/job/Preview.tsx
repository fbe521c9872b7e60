// The beginning of what a program wrote. The rest may be gigabytes, and is never read.

import { printable } from "../../format";
import { usePoll } from "../../hooks";
import { Loaded } from "../../ui/layout";

const CHARACTERS_MAX = 2000;

type Output = ReadableStream<BufferSource> | null | undefined;

async function head(output: Output): Promise<string> {
  if (!output) return "";
  const reader = output.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  while (text.length <= CHARACTERS_MAX) {
    const { done, value } = await reader.read();
    if (done) return text;
    text += value;
  }
  await reader.cancel();
  return `${text.slice(0, CHARACTERS_MAX)}…`;
}

export function Preview({ open }: { open: () => Promise<Output> }) {
  const output = usePoll(() => open().then(head), Infinity);
  return (
    <Loaded from={output}>
      {(text) => {
        if (text === "") return <small>The program printed nothing.</small>;
        if (text.includes("\0")) return <small>The output is not text.</small>;
        return <pre tabIndex={0}>{printable(text)}</pre>;
      }}
    </Loaded>
  );
}
