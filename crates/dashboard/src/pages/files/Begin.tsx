// The beginning of a storage, and the twelve words that bring it back.

import { answer, api } from "../../api";
import { Action } from "../../ui/buttons";
import { Card } from "../../ui/layout";

export function Begin({ onBegun }: { onBegun: (words: string) => void }) {
  async function begin() {
    const { words } = await answer(api.POST("/v1/storage/init", { body: {} }));
    onBegun(words);
  }
  return (
    <Card
      title="This device has no storage"
      about={
        <>
          It needs three peers that give space. If you already have a storage recovery phrase, run{" "}
          <code>pocketmesh storage recover</code> instead.
        </>
      }
      aside={
        <Action isPrimary action={begin}>
          Begin a storage
        </Action>
      }
    />
  );
}

export function Words({ words, onNoted }: { words: string; onNoted: () => void }) {
  return (
    <Card
      title="Your storage recovery phrase"
      about="Write these twelve words on paper, and keep it away from this device. You need them to restore your files. Anyone with them can read and delete your files."
    >
      <ol class="words" translate={false}>
        {words.split(" ").map((word) => (
          <li>{word}</li>
        ))}
      </ol>
      <p class="row">
        <button class="primary" onClick={onNoted}>
          I have written them down
        </button>
        <small>
          <code>pocketmesh storage words</code> shows them again.
        </small>
      </p>
    </Card>
  );
}
